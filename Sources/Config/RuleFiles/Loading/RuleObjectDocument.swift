package import ConfigSchema
package import JSONTree
package import RuleEngine
import Sinks

/// An object of a rule file as it is written: without defaults, and with its references unresolved.
package struct RuleObjectDocument: Sendable {
    package enum Kind: String, Sendable, Codable, CaseIterable {
        case rule, action, connector, source, webhook, archive, transformation

        /// Its key at the root of a rule file; that of transformations is one level deeper.
        package var root: String { self == .archive ? "archive" : rawValue + "s" }

        /// False for connectors and sources. A connector's templates follow the version of the action that uses it.
        package var hasVersion: Bool { self != .connector && self != .source }

        /// The types that objects of this kind have.
        package var typeNames: [String] {
            switch self {
            case .action: SinkRegistry.names
            case .connector: SinkRegistry.connectors.map(\.name)
            case .source: SourceRegistry.all.map { $0.typeName }
            case .rule, .webhook, .archive, .transformation: []
            }
        }

        /// The one of ``typeNames`` that a name or an alias means.
        package func typeName(_ written: String) -> String? {
            switch self {
            case .connector: SinkRegistry.connector(named: written)?.name
            case .source: SourceRegistry.type(named: written)?.typeName
            default: SinkRegistry.type(named: written)?.name
            }
        }
    }

    package let kind: Kind
    /// Empty except for actions, connectors and sources.
    package let type: String
    package let name: String
    /// Without its tests.
    package var value: JSONValue
    /// That of its file.
    package var version: RuleVersion

    package init(_ kind: Kind, type: String = "", name: String, value: JSONValue = [:], version: RuleVersion = .v1) {
        self.version = version
        self.kind = kind
        self.type = type
        self.name = name
        self.value = value
    }

    /// As ``RuleIndexEntry/id``. A short form has the id of the rule that it becomes.
    package var id: String {
        switch kind {
        case .connector, .action, .source: "\(kind.rawValue):\(type):\(name)"
        case .rule, .transformation: "\(kind.rawValue):\(name)"
        case .webhook, .archive: "rule:\(name)\(RootSugar.suffix(kind))"
        }
    }

    /// The ids of the rules that a name may mean: itself, or what a short form of that name becomes.
    package static func ruleIDs(forName name: String) -> [String] {
        [name, name + RootSugar.suffix(.webhook), name + RootSugar.suffix(.archive)]
    }

    package static func isArchiveEntry(ruleID: String) -> Bool { ruleID.hasSuffix(RootSugar.suffix(.archive)) }

    package var hasValidName: Bool { RuleDocuments.isName(name) }

    package static func all(in sources: [SourceFile]) -> [RuleObjectDocument] {
        let documents = RuleDocuments(sources)
        return (documents.objects + documents.transformations).map { object in
            var value = JSONValue(Array(object.node.removing("tests").0.json.utf8))
            if object.kind == .transformation { value?["name"] = nil }
            return RuleObjectDocument(
                object.kind, type: object.type, name: object.name, value: value ?? [:], version: object.version)
        }
    }
}
