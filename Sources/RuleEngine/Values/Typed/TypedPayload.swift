package import Buffers

/// The payload under evaluation, where its topic has a binary format.
///
/// Wherever the language reads text as JSON, text that equals this payload is read by its codec. So aliases, conditions
/// and templates see what `payload.x` sees, while the value itself stays the bytes.
struct TypedPayload {
    /// Negative while there is none.
    var count = -1
    var start: UnsafeRawPointer?
    /// Stays after a reset, so that the next payload of the same format counts no reference.
    var codec: (any PayloadCodec)?
    /// The codec's identity, which is compared without counting a reference.
    var codecID: ObjectIdentifier?
    /// The ``PayloadDeclaration/serial`` that ``codec`` and ``name`` are from, if it is known.
    var serial: Int?
    var definitions = Value.undefined
    var decoded = Value.undefined
    /// See ``PayloadDeclaration/formatID``.
    var name = ""
    /// Further payloads of the same format, which a rule's state has kept. Meaningless while there is no first one.
    var others: [Bytes] = []
    /// See ``Arena/keepsBytes``.
    var keepsBytes = false
    var hasOpaque = false
    /// The hashes of the opaque payloads. Meaningless without ``hasOpaque``.
    var opaque: Set<UInt64> = []
}

extension Arena {
    /// Gives a payload its format, until the next reset or the next such call.
    /// - Parameters:
    ///   - codec: nil for JSON.
    ///   - name: the declaration's ``PayloadDeclaration/formatID``. Keep it for every payload whose rows may be queued.
    ///   - definitions: the message's column `sparkplug_metrics`, if it has one.
    package func declare(payload: Bytes, codec: (any PayloadCodec)?, name: String = "", definitions: Value = .undefined)
    {
        typedPayload.count = -1
        guard let codec else { return }
        if typedPayload.codecID != ObjectIdentifier(codec) {
            typedPayload.codec = codec
            typedPayload.codecID = ObjectIdentifier(codec)
        }
        if typedPayload.name != name { typedPayload.name = name }
        typedPayload.serial = nil
        declare(next: payload, definitions: definitions)
    }

    /// Gives a payload the format that was declared last.
    @inline(__always)
    func declare(next payload: Bytes, definitions: Value) {
        typedPayload.count = payload.count
        typedPayload.start = payload.baseAddress
        typedPayload.definitions = definitions
        typedPayload.decoded = .undefined
        if !typedPayload.others.isEmpty { typedPayload.others.removeAll(keepingCapacity: true) }
    }

    /// Declares a value that was stored, if it is text. The payloads of this codec that are declared already stay so.
    /// - Parameter definitions: of the row's one payload. Payloads of different messages have none.
    func declare(stored value: Value, codec: any PayloadCodec, name: String, definitions: Value = .undefined) {
        guard value.kind == .string else { return }
        if typedPayload.count < 0 || typedPayload.codec !== codec {
            declare(payload: value.bytes, codec: codec, name: name, definitions: definitions)
        } else if value.count > 0 || self.codec(of: value.bytes) == nil {
            if !Self.equal(value.bytes, firstPayload) { typedPayload.definitions = .undefined }
            typedPayload.others.append(value.bytes)
        }
    }

    /// Ends the declarations before their bytes go away.
    package func forgetPayloads() {
        typedPayload.count = -1
        typedPayload.hasOpaque = false
    }

    /// Whether values may hold binary data of a typed topic or of a codec's function. JSON then has Base64 in place of a
    /// string that is not UTF-8, without a mark.
    @inline(__always)
    package var keepsBytes: Bool { typedPayload.count >= 0 || typedPayload.keepsBytes || typedPayload.hasOpaque }

    /// The codec of the declared payload; nil while there is none.
    package var declaredCodec: (any PayloadCodec)? { typedPayload.count >= 0 ? typedPayload.codec : nil }

    /// Appends a value of an evaluation as JSON.
    @inline(__always)
    package func appendJSON(_ value: Value, to output: OutputBuffer, undefinedAs: JSON.UndefinedEncoding = .text)
        throws(EvaluationError)
    {
        try JSON.append(
            value, to: output, undefinedAs: undefinedAs, keepsBytes: keepsBytes, marksText: true, limit: limit)
    }

    /// The codec of a text that is a declared payload; nil for any other.
    @inline(__always)
    package func codec(of text: Bytes) -> (any PayloadCodec)? {
        isTyped(text) ? typedPayload.codec : nil
    }

    /// Whether the text is a declared payload.
    @inline(__always)
    func isTyped(_ text: Bytes) -> Bool {
        guard typedPayload.count >= 0 else { return false }
        return text.baseAddress == typedPayload.start && text.count == typedPayload.count || isDeclared(text)
    }

    /// Undefined for a text that is not the declared payload.
    func definitions(of text: Bytes) -> Value { codec(of: text) == nil ? .undefined : typedPayload.definitions }

    @inline(never)
    private func isDeclared(_ text: Bytes) -> Bool {
        Self.equal(text, firstPayload) || typedPayload.others.contains { Self.equal(text, $0) }
    }

    /// Whether a value of a row is a declared payload. Printable text may equal one by chance: "1" is -18 in CBOR.
    func isPayload(_ value: Value) -> Bool {
        guard value.kind == .string, case let text = value.bytes, codec(of: text) != nil else { return false }
        return text.isEmpty || text.baseAddress == typedPayload.start || text.contains { $0 < 0x20 || $0 > 0x7E }
            || typedPayload.others.contains { $0.baseAddress == text.baseAddress }
    }

    private var firstPayload: Bytes { Bytes(start: typedPayload.start, count: typedPayload.count) }

    private static func equal(_ text: Bytes, _ payload: Bytes) -> Bool {
        text.count == payload.count && (text.baseAddress == payload.baseAddress || compareBytes(text, payload) == 0)
    }

    /// The value that a text stands for: the declared payload in its format, any other text as JSON.
    /// - Throws: as ``JSON/decode(_:in:)`` and ``PayloadCodec/decode(_:in:)``.
    package func decode(_ text: Bytes) throws(EvaluationError) -> Value {
        guard let codec = codec(of: text) else { return try JSON.decode(text, in: self) }
        guard Self.equal(text, firstPayload) else { return try codec.decode(text, in: self) }
        if typedPayload.decoded.isUndefined {
            let value = try codec.decode(text, in: self)
            typedPayload.decoded = value
        }
        return typedPayload.decoded
    }

    /// As ``decode(_:)``, but other text that is not JSON is undefined. A malformed payload of a declared format raises
    /// an error.
    package func decodeIfJSON(_ text: Bytes) throws(EvaluationError) -> Value {
        codec(of: text) == nil ? try JSON.decodeIfValid(text, in: self) : try decode(text)
    }

    /// For an action, whose version need not be that of the rule that has declared the payload.
    func decodeIfJSON(_ text: Bytes, version: RuleVersion) throws(EvaluationError) -> Value {
        guard let own = codec(of: text)?.inVersion(version), own !== typedPayload.codec else {
            return try decodeIfJSON(text)
        }
        return try own.decode(text, in: self)
    }
}
