package import Buffers
package import RuleEngine

/// Finds the binary format of an archived row's payload, for queries and for display. Confined to one thread.
package final class StoredFormats {
    private let payloads: PayloadCatalog
    private let scratch = OutputBuffer()
    private lazy var details = Arena()
    /// Of the latest redacted row.
    private var redacted: (names: [String], paths: MemberPaths)?

    /// Nil if no topic has a binary format.
    package init?(_ payloads: PayloadCatalog) {
        guard payloads.hasBinaryFormats else { return nil }
        self.payloads = payloads
    }

    /// Nil for a row of another topic, and for an event that has no payload.
    package func declaration(of row: ArchiveRow) -> PayloadDeclaration? {
        guard !row.topic.isEmpty, !row.isAboutClient,
            !row.payload.isEmpty || row.event.equals("message.publish") || row.isRedacted,
            let declaration = payloads.declaration(for: unescaped(row.topic)), declaration.codec != nil
        else { return nil }
        return declaration
    }

    /// Has the arena decode the row's payload in its format, without what redaction has removed.
    /// - Parameter payload: the original bytes, which outlive the declaration.
    package func declare(_ payload: Bytes, of row: ArchiveRow, as declaration: PayloadDeclaration, in arena: Arena) {
        var codec = declaration.codec
        if row.isRedacted { codec = codec.map { RedactedCodec($0, without: redactedPaths(of: row)) } }
        // The definitions point into the text, so the arena gets a copy.
        let detail = declaration.format == .sparkplug ? try? arena.string(copying: unescaped(row.detail)) : nil
        let definitions = detail.map { SparkplugResolution.definitions(inDetail: $0.bytes, arena) }
        arena.declare(payload: payload, codec: codec, definitions: definitions ?? .undefined)
    }

    /// Valid until the next call.
    private func unescaped(_ text: Bytes) -> Bytes {
        scratch.removeAll()
        JSONEscapes.appendUnescaped(text, to: scratch)
        return scratch.bytes
    }

    private func redactedPaths(of row: ArchiveRow) -> MemberPaths? {
        details.reset()
        details.admit(inputBytes: row.detail.count)
        // Without its detail, the row is still marked as redacted.
        guard let detail = try? JSON.decode(unescaped(row.detail), in: details) else { return nil }
        let names = detail["redacted_members"].elements.map { String(decoding: $0.bytes, as: UTF8.self) }
        guard !names.isEmpty else { return nil }
        if redacted?.names != names { redacted = (names, MemberPaths(names)) }
        return redacted?.paths
    }
}
