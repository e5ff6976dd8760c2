package import Buffers
import Topics

/// The schemas of a rule set, and the formats of its topics.
///
/// `@unchecked Sendable`: only the initializer changes the index.
package final class PayloadCatalog: @unchecked Sendable {
    package static let empty = PayloadCatalog()

    /// By name.
    package let schemas: [String: PayloadSchema]
    /// No two of them match the same topic.
    package let declarations: [PayloadDeclaration]
    /// The positions of the declarations.
    private let index = TopicIndex<Int>()

    package init(schemas: [String: PayloadSchema] = [:], declarations: [PayloadDeclaration] = []) {
        self.schemas = schemas
        self.declarations = declarations
        for (position, declaration) in declarations.enumerated() {
            for filter in declaration.topics {
                Array(filter.utf8).withUnsafeBytes { index.insert(position, filter: $0) }
            }
        }
    }

    package var hasBinaryFormats: Bool { declarations.contains { $0.codec != nil } }

    package func declaration(for topic: Bytes) -> PayloadDeclaration? {
        var position = -1
        index.match(topic) { position = $0.pointee }
        return position >= 0 && declarations[position].covers(topic) ? declarations[position] : nil
    }

    /// The declarations that may apply to the events of a statement with this FROM.
    func declarations(reaching topics: [RuleTopic]) -> [PayloadDeclaration] {
        guard !declarations.isEmpty else { return [] }
        var filters: [String] = []
        for topic in topics {
            if case .filter(let filter) = topic {
                filters.append(filter)
            } else if topic.event != .messagePublish, topic.event.columns.contains("payload") {
                return declarations
            }
        }
        return declarations.filter { declaration in
            declaration.topics.contains { own in filters.contains { FilterRelation.overlap(own, $0) } }
        }
    }
}
