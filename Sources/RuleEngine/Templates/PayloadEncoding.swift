package import Buffers

/// How the payload's bytes enter JSON. Differs from EMQX, which has the way of `utf8` alone.
///
/// A payload of a binary format is never text, although a short one may happen to be UTF-8: `utf8` and `auto` give base64.
package enum PayloadEncoding: String, Sendable, CaseIterable {
    /// Text where it is UTF-8, and marked Base64 where it is not.
    case auto
    /// Text; what is not UTF-8 becomes U+FFFD, in any column.
    case utf8
    case base64
    case hex
    /// The value that it stands for, in its declared format or as JSON; as `auto` where it is malformed.
    case decoded

    /// For the events of `on_error`. Their payload is the evidence, and is often binary or malformed.
    package var forErrors: PayloadEncoding { self == .utf8 || self == .decoded ? .auto : self }

    package static func isUTF8(_ bytes: Bytes) -> Bool { ByteEncodings.isUTF8(bytes) }

    /// The payload as it enters JSON.
    ///
    /// - Returns: the value and the encoding's name, or nil when the value stays as it is.
    fileprivate func encoded(
        _ payload: Value, in arena: Arena
    ) throws(EvaluationError) -> (value: Value, name: StaticString)? {
        guard payload.kind == .string else { return nil }
        if self == .decoded {
            do throws(EvaluationError) { return (try arena.decode(payload.bytes), "decoded") } catch {
                guard error.isMalformedPayload || error == .depthLimit else { throw error }
            }
        }
        // Without `keepsBytes`, text that is not UTF-8 is encoded and marked where it is written.
        if self != .base64, self != .hex, arena.codec(of: payload.bytes) == nil,
            !arena.keepsBytes || Self.isUTF8(payload.bytes)
        {
            return nil
        }
        let output = arena.scratch
        output.removeAll()
        if self == .hex {
            HexText.append(payload.bytes, to: output)
        } else {
            Base64.append(payload.bytes, to: output)
        }
        return (try arena.string(copying: output.bytes), self == .hex ? "hex" : "base64")
    }
}

extension TemplateContext {
    /// Whether a payload may be encoded even if it is UTF-8.
    @inline(__always)
    package var encodesPayloads: Bool {
        payloadEncoding == .utf8 || payloadEncoding == .auto ? arena.keepsBytes && !marksBytes : true
    }

    /// Whether the value is text that enters JSON as marked Base64.
    func needsMark(_ value: Value) -> Bool {
        value.isText && !value.isBinary && payloadEncoding != .utf8 && !ByteEncodings.isUTF8(value.bytes)
    }

    @inline(__always)
    func appendJSON(_ value: Value, to output: OutputBuffer, undefinedAs: JSON.UndefinedEncoding)
        throws(EvaluationError)
    {
        let isExact = try JSON.append(
            value, to: output, undefinedAs: undefinedAs, keepsBytes: arena.keepsBytes,
            marksText: payloadEncoding != .utf8, limit: arena.limit)
        if !isExact { hasAlteredText = true }
    }

    /// Appends the whole row as JSON. A payload that is encoded has its encoding's name beside it, in the member
    /// `payload_encoding`.
    package func appendRow(_ row: Value, to output: OutputBuffer) throws(EvaluationError) {
        try appendJSON(try encoded(row: row), to: output, undefinedAs: undefinedAs)
    }

    /// The row with its payloads as they enter JSON.
    @inline(__always)
    func encoded(row: Value) throws(EvaluationError) -> Value {
        encodesPayloads ? try encodedSlowly(row: row) : row
    }

    @inline(never)
    private func encodedSlowly(row: Value) throws(EvaluationError) -> Value {
        guard row.kind == .object else { return row }
        var encoded = row
        for member in row.members {
            let isColumn = compareBytes(member.key, Value.string("payload").bytes) == 0
            guard isColumn || isTypedPayload(member.value),
                let change = try payloadEncoding.encoded(member.value, in: arena)
            else { continue }
            encoded = try encoded.setting(member.key, to: change.value, in: arena)
            guard isColumn else { continue }
            encoded = try encoded.setting(Value.string("payload_encoding").bytes, to: .string(change.name), in: arena)
        }
        return encoded
    }

    /// A placeholder's value, as it enters JSON.
    /// - Parameter isColumn: whether it is the row's member `payload`.
    @inline(__always)
    func encoded(_ value: Value, isColumn: @autoclosure () -> Bool) throws(EvaluationError) -> Value {
        guard encodesPayloads, isColumn() || isTypedPayload(value) else { return value }
        return try payloadEncoding.encoded(value, in: arena)?.value ?? value
    }

    /// For a payload under another name. An empty payload cannot be told from other empty strings.
    private func isTypedPayload(_ value: Value) -> Bool { value.count > 0 && arena.isPayload(value) }
}
