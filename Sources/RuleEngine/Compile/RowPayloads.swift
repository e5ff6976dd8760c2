package import Buffers
import Topics

/// Where the rows of a rule hold payloads of a binary format. It lets a row that has been through the rule's state be read as
/// it would be during its event.
package struct RowPayloads: Sendable {
    /// Set if all of the rule's topics have this binary format, so that a payload can be decoded without its topic.
    package let commonFormat: PayloadDeclaration?
    private let catalog: PayloadCatalog
    private let paths: [[[UInt8]]]
    private let hasWindow: Bool
    private let callsCodecs: Bool

    /// Nil for a rule that has nothing to do with binary formats.
    init?(_ rule: CompiledRule) {
        guard rule.mayBeTyped || rule.callsCodecs else { return nil }
        catalog = rule.options.resources.payloads
        paths = StatementOrigins(rule).payloadPaths.map { $0.map { Array($0.utf8) } }
        hasWindow = rule.hasWindow
        callsCodecs = rule.callsCodecs
        let first = rule.declarations.first
        let filters = rule.declarations.filter { $0.codec != nil && $0.codec === first?.codec }.flatMap(\.topics)
        let isCovered = rule.topics.allSatisfy { topic in
            guard case .filter(let filter) = topic else { return false }
            return filters.contains { FilterRelation.isSubset(filter, of: $0) }
        }
        commonFormat = isCovered ? first : nil
    }

    /// - Parameter topic: empty for an alarm's key that has sent no message.
    func declaration(of topic: Bytes) -> PayloadDeclaration? { topic.isEmpty ? nil : catalog.declaration(for: topic) }

    /// Replaces the arena's declarations by those of the row, which must outlive them.
    package func declare(in row: Value, topic: Bytes, _ arena: Arena) {
        let declaration = hasWindow ? commonFormat : declaration(of: topic)
        arena.forgetPayloads()
        arena.typedPayload.keepsBytes = callsCodecs || hasWindow || declaration?.codec != nil
        guard let declaration, let codec = declaration.codec else { return }
        let definitions = row.member(Value.string("sparkplug_metrics").bytes)
        for path in paths {
            let value = path.reduce(row) { value, key in key.withUnsafeBytes { value.member($0) } }
            arena.declare(stored: value, codec: codec, name: declaration.name, definitions: definitions)
        }
    }
}
