package import ConfigSchema
package import JSONTree
import MySQL
import PostgreSQL
import Redis

/// A kind of authorization source. To add one, write its file and name it in ``SourceSettings/types``.
protocol SourceType: EntryType {
    static var name: String { get }
    /// Whether none of its rules can deny.
    static var onlyAllows: Bool { get }
    func make(_ resources: AccessResources) throws(AccessFailure) -> AuthorizationSource
}

extension SourceType {
    static var onlyAllows: Bool { false }
}

/// An enabled entry of `authorization.sources`.
package struct SourceSettings: EntrySettings {
    private static let types: [any SourceType.Type] = [
        FileSourceOptions.self,
        BuiltInSourceOptions.self,
        HTTPAuthorizer.Options.self,
        DatabaseAuthorizer<PostgreSQLServer>.Options.self,
        DatabaseAuthorizer<MySQLServer>.Options.self,
        DatabaseAuthorizer<RedisServer>.Options.self,
    ]

    let options: any SourceType
    package let shown: JSONValue

    package var id: String { type(of: options).name }
    var files: [String] { options.files }

    /// Why it restricts nothing as the last source before a `no_match` of `allow`; nil if it can deny.
    var problemBeforeAllow: String? {
        guard type(of: options).onlyAllows else { return nil }
        return "the rules of the \(id) source only allow and no_match is allow, so they restrict nothing"
    }

    init?(_ entry: VariantValues) {
        guard let settings = Self.variants[Self.index(of: entry.values.node)].read(entry) else { return nil }
        self = settings
    }

    private init(_ options: any SourceType, _ keys: KeySection) {
        self.options = options
        shown = keys.values.map { JSONValue(showing: $0.node) } ?? [:]
    }

    /// Finds what would stop it at the start, without opening a connection.
    package func check(readFile: (String) -> [UInt8]?) throws { try options.check(readFile: readFile) }

    static func id(of node: YAMLNode) -> String { types[index(of: node)].name }

    static let fieldType = Variant.type("a source", among: variants) { variants[index(of: $0)] }

    package static let variants: [Variant<SourceSettings>] = types.map { type in
        Variant(type.name) { keys in
            keys.accept(Field("type", .choice(types.map { $0.name }), .required, doc: "The type of source."))
            guard keys.declare("enable", .bool, default: true, doc: "Enables this source.") else { return nil }
            keys.accept(UnsupportedField("precondition", accepts: ""))
            return SourceSettings(type.init(keys), keys)
        }
    }

    /// An entry of an unknown type is checked as the type with the fewest keys.
    private static func index(of node: YAMLNode) -> Int {
        let name = node["type"]?.text?.lowercased()
        return types.firstIndex { $0.name == name } ?? types.firstIndex { $0 == BuiltInSourceOptions.self } ?? 0
    }
}
