package import Buffers

/// Where the rows of a rule hold payloads of a binary format. It lets a row that has been through the rule's state be read as
/// it would be during its event.
package struct RowPayloads: Sendable {
    /// Set if all of the rule's topics have this binary format, so that a payload can be decoded without its topic.
    package let commonFormat: PayloadDeclaration?
    private let catalog: PayloadCatalog
    /// The places whose value is a payload.
    private let paths: [[[UInt8]]]
    /// The places that may hold payloads of other messages in other formats, or within other values.
    private let opaquePaths: [[[UInt8]]]
    private let mayBeTyped: Bool
    private let hasWindow: Bool
    private let callsCodecs: Bool

    /// Nil for a rule that has nothing to do with binary formats.
    init?(_ rule: CompiledRule) {
        guard rule.mayBeTyped || rule.callsCodecs else { return nil }
        catalog = rule.options.resources.payloads
        mayBeTyped = rule.mayBeTyped
        hasWindow = rule.hasWindow
        callsCodecs = rule.callsCodecs
        let first = rule.declarations.first
        let alike = rule.declarations.filter { $0.codec != nil && $0.codec === first?.codec }
        let isCovered = rule.topics.allSatisfy { topic in
            guard case .filter(let filter) = topic else { return false }
            return alike.contains { $0.covers(filter: filter) }
        }
        commonFormat = isCovered ? first : nil
        let places = rule.mayBeTyped ? StatementOrigins(rule).payloadPaths : []
        func paths(where isIncluded: (ValueOrigin.Content) -> Bool) -> [[[UInt8]]] {
            places.filter { isIncluded($0.content) }.map { $0.keys.map { Array($0.utf8) } }
        }
        self.paths = paths { if case .payload = $0 { true } else { false } }
        opaquePaths = paths { if case .payload(let isKept) = $0 { isKept && !isCovered } else { true } }
    }

    /// - Parameter topic: empty for an alarm's key that has sent no message.
    package func declaration(of topic: Bytes) -> PayloadDeclaration? {
        topic.isEmpty ? nil : catalog.declaration(for: topic)
    }

    /// Replaces the arena's declarations by those of the row, which must outlive them.
    package func declare(in row: Value, topic: Bytes, _ arena: Arena) {
        func value(at path: [[UInt8]]) -> Value {
            path.reduce(row) { value, key in key.withUnsafeBytes { value.member($0) } }
        }
        let declaration = hasWindow ? commonFormat : declaration(of: topic)
        arena.forgetPayloads()
        arena.typedPayload.keepsBytes = callsCodecs || hasWindow || declaration?.codec != nil
        let definitions = row.member(Value.string("sparkplug_metrics").bytes)
        for path in paths {
            if let declaration, let codec = declaration.codec {
                arena.declare(
                    stored: value(at: path), codec: codec, name: declaration.formatID, definitions: definitions)
            } else {
                arena.declare(opaque: value(at: path))
            }
        }
        for path in opaquePaths { arena.declare(opaque: value(at: path)) }
    }

    /// For the column `values` of an input that the state has rejected. Any of them may be a payload.
    package func declare(rejected event: any EventColumns, in context: EvaluationContext) {
        // If the column cannot be read, no row is made of the event.
        guard mayBeTyped, let values = try? event.value(of: Self.values, in: context) else { return }
        context.arena.declare(opaque: values)
    }

    private static let values = Column("values")
}
