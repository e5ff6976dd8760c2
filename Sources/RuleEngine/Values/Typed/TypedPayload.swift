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
    var decoded = Value.undefined
}

extension Arena {
    /// Gives a payload its format, until the next reset or the next such call.
    /// - Parameter codec: nil for JSON.
    package func declare(payload: Bytes, codec: (any PayloadCodec)?) {
        typedPayload.count = codec == nil ? -1 : payload.count
        guard let codec else { return }
        typedPayload.start = payload.baseAddress
        typedPayload.decoded = .undefined
        if typedPayload.codec !== codec { typedPayload.codec = codec }
    }

    /// The codec of a text that is the declared payload; nil for any other.
    @inline(__always)
    func codec(of text: Bytes) -> (any PayloadCodec)? {
        text.count == typedPayload.count ? codec(ofSameSize: text) : nil
    }

    @inline(never)
    private func codec(ofSameSize text: Bytes) -> (any PayloadCodec)? {
        let payload = Bytes(start: typedPayload.start, count: typedPayload.count)
        return text.baseAddress == payload.baseAddress || compareBytes(text, payload) == 0 ? typedPayload.codec : nil
    }

    /// The value that a text stands for: the declared payload in its format, any other text as JSON.
    /// - Throws: as ``JSON/decode(_:in:)`` and ``PayloadCodec/decode(_:in:)``.
    package func decode(_ text: Bytes) throws(EvaluationError) -> Value {
        guard let codec = codec(of: text) else { return try JSON.decode(text, in: self) }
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
}
