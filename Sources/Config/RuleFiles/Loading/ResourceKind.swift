/// The objects of rule files that describe data, as opposed to rules and their actions.
package enum ResourceKind: String, CaseIterable {
    case table, schema, payload, validation, transformation

    /// As ``RuleIndexEntry/id``.
    package func id(_ name: String) -> String { "\(rawValue):\(name)" }

    /// Nil for the id of another object.
    package init?(id: String) {
        guard let kind = Self.allCases.first(where: { id.hasPrefix($0.id("")) }) else { return nil }
        self = kind
    }

    /// The keys that lead to its objects.
    var path: [String] {
        switch self {
        case .table: ["tables"]
        case .schema: ["schema_registry", "schemas"]
        case .payload: ["payloads"]
        case .validation: ["schema_validation", "validations"]
        case .transformation: ["message_transformation", "transformations"]
        }
    }

    /// Whether its objects act on the messages of their topics, whether or not another object uses them.
    var actsOnMessages: Bool { self != .table && self != .schema }

    /// In messages.
    var noun: String { self == .payload ? "payload declaration" : rawValue }
}
