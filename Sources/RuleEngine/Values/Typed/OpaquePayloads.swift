package import Buffers

/// An opaque payload may have a binary format, and nothing tells which: its declaration is broken, its topic was refused, or
/// a rule's state has kept it without its topic. The language reads it like any text. Redaction has to withhold it.
extension Arena {
    /// Makes each string within the value an opaque payload, until the next reset.
    func declare(opaque value: Value, depth: Int = 0) {
        // A deeper value cannot be written.
        guard depth <= 2 * JSON.maximumDepth else { return }
        if !value.bytes.isEmpty { declare(opaqueHash: Self.opaqueHash(of: value.bytes)) }
        for element in value.elements { declare(opaque: element, depth: depth + 1) }
        for member in value.members { declare(opaque: member.value, depth: depth + 1) }
    }

    func declare(opaqueHash hash: UInt64) {
        if !typedPayload.hasOpaque { typedPayload.opaque.removeAll(keepingCapacity: true) }
        typedPayload.hasOpaque = true
        typedPayload.opaque.insert(hash)
    }

    package func isOpaque(_ text: Bytes) -> Bool {
        typedPayload.hasOpaque && typedPayload.opaque.contains(Self.opaqueHash(of: text))
    }

    /// Queued rows store it. A collision only withholds more. [FNV-1a]
    static func opaqueHash(of text: Bytes) -> UInt64 { FNV1a.hash(text) }
}
