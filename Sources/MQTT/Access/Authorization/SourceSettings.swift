import ConfigSchema
package import JSONTree

/// A kind of authorization source. To add one, write its file and name it in the ``AccessCatalogue``.
package protocol SourceType: EntryType {
    static var name: String { get }
    /// Whether none of its rules can deny.
    static var onlyAllows: Bool { get }
    /// Nil if its rules are on this node.
    var lookup: SourceLookup? { get }
    func make(_ resources: AccessResources) throws(AccessFailure) -> AuthorizationSource
}

extension SourceType {
    package static var onlyAllows: Bool { false }
    package var lookup: SourceLookup? { nil }
}

/// The client's values that a remote source sends to its server.
package enum SourceLookup {
    /// - key: the configuration key that holds the query.
    case query(key: String, Set<AccessTemplate.Placeholder>)
    case request(Set<AccessTemplate.Placeholder>)
}

/// An enabled entry of `authorization.sources`.
package struct SourceSettings: EntrySettings {
    let options: any SourceType
    package let shown: JSONValue
    package let effective: JSONValue

    package init(_ options: any SourceType, shown: JSONValue, effective: JSONValue) {
        self.options = options
        self.shown = shown
        self.effective = effective
    }

    package var id: String { type(of: options).name }
    package var files: [String] { options.files }

    /// Why it restricts nothing as the last source before a `no_match` of `allow`; nil if it can deny.
    var problemBeforeAllow: String? {
        guard type(of: options).onlyAllows else { return nil }
        return "the rules of the \(id) source only allow and no_match is allow, so they restrict nothing"
    }

    /// Finds what would stop it at the start, without opening a connection.
    package func check(readFile: (String) -> [UInt8]?) throws { try options.check(readFile: readFile) }
}

extension EntryTypes<SourceSettings> {
    init(_ types: [any SourceType.Type]) {
        let names = types.map { $0.name }
        let variants = types.map { type in
            Variant<any SourceType>(type.name) { keys in
                keys.accept(Field("type", .choice(names), .required, doc: "The type of source."))
                guard keys.declare("enable", .bool, default: true, doc: "Enables this source.") else { return nil }
                keys.accept(UnsupportedField("precondition", accepts: ""))
                return type.init(keys)
            }
        }
        // An entry of an unknown type is checked as the type with the fewest keys.
        self.init("a source", ids: names, variants: variants) { node in
            let name = node["type"]?.text?.lowercased() ?? ""
            return names.firstIndex(of: name) ?? names.firstIndex(of: BuiltInSourceOptions.name) ?? 0
        }
    }
}
