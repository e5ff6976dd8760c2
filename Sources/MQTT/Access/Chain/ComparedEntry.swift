import ConfigSchema
import JSONTree

/// The running entries of a node's chains, in their order.
package struct ComparedChains: Sendable {
    package let authentication: [ComparedEntry]
    /// By listener id, for those that have their own.
    package let listeners: [String: [ComparedEntry]]
    package let sources: [ComparedEntry]
}

/// A running authenticator or source as a text, which is equal on two nodes if it decides alike there.
package struct ComparedEntry: Sendable {
    /// Keys that decide nothing, and may well differ between machines.
    private static let localKeys = ["enable", "ssl", "pool_size", "bootstrap_file", "bootstrap_type"]
    /// Keys that hold the content or name its file. The content counts, wherever it is.
    private static let contentKeys = ["path", "rules", "public_key", "endpoint"]

    package let id: String
    /// Nil for an entry that this node cannot run.
    private let effective: JSONValue?
    private let options: (any EntryType)?
    private let loadedHash: @Sendable () -> UInt64?

    init(_ link: ChainLink<some Sendable>, _ effective: JSONValue?, _ options: (any EntryType)?) {
        id = link.id
        self.effective = link.member is BrokenEntry ? nil : effective
        self.options = options
        loadedHash = { link.contentHash }
    }

    /// With the active content.
    package var text: String { text(content: loadedHash()) }

    /// With the content that a reload would leave active.
    package func text(readFile: (String) -> [UInt8]?) -> String {
        text(content: loadedHash().map { options?.contentHash(readFile: readFile) ?? $0 })
    }

    private func text(content: UInt64?) -> String {
        guard var entry = effective else { return "" }
        for key in Self.localKeys + (content == nil ? [] : Self.contentKeys) { entry[key] = nil }
        return "\(entry.text) \(content ?? 0)"
    }
}

extension JSONValue {
    /// See ``EntrySettings/effective``.
    init(effective values: ConfigValues, of fields: FieldSet) {
        var entry = ConfigReport(values).json().flatMap { JSONValue($0.bytes) } ?? [:]
        for field in fields.fields {
            var context = ReadContext()
            if field.noEffect != nil {
                entry[field.name] = nil
            } else if let value = entry[field.name], let node = try? YAMLNode(definition: value),
                let duration = field.read(node, &context) as? Duration
            {
                entry[field.name] = .string("\(duration)")
            }
        }
        self = entry
    }
}
