package import ConfigSchema

package struct AuthorizationSettings: Sendable {
    package enum NoMatch: String, Sendable, CaseIterable { case allow, deny }
    package enum DenyAction: String, Sendable, CaseIterable { case ignore, disconnect }

    package enum Source: Sendable {
        /// A file with `rules:`, or the rules themselves.
        case file(path: String)
        case inline(YAMLNode)
        case builtIn
        case http(HTTPAccessSettings)
    }

    /// Whether the configuration has the key `authorization`.
    package var isConfigured: Bool
    package var noMatch: NoMatch
    package var denyAction: DenyAction
    package var caches: Bool
    /// Decisions cached per client.
    package var cacheSize: Int
    package var cacheTime: Duration
    package var cacheExcludes: [String]
    /// The enabled ones, in the order in which they are asked.
    package var sources: [Source]

    init(_ keys: KeySection, isConfigured: Bool) {
        self.isConfigured = isConfigured
        noMatch = keys.declare(
            "no_match", FieldType<NoMatch>.choice, default: .deny, doc: "What holds when no source has an opinion.")
        denyAction = keys.declare(
            "deny_action", FieldType<DenyAction>.choice, default: .ignore,
            doc: "Whether a client that does what it may not is closed.")

        let cache = keys.group("cache", doc: "Decisions that a client's connection keeps.")
        caches = cache.declare("enable", .bool, default: true, doc: "Whether decisions are kept.")
        cacheSize = cache.declare("max_size", .int(1...65_536), default: 32, doc: "How many for a client.")
        cacheTime = cache.declare(
            "ttl", .duration(.milliseconds(1) ... .seconds(86_400)), default: .seconds(60), doc: "For how long.")
        cacheExcludes = cache.declare(
            "excludes", .list(.nonEmptyString), default: [], doc: "Filters of topics whose decisions are not kept.")

        let source = Variant.type("a source", among: Source.variants) { Source.variant(of: $0) }
        let entries: [VariantValues] = keys.declare(
            "sources", .list(source), default: [], doc: "Asked in this order; the first that has an opinion decides.")
        sources = entries.compactMap { Source.variant(of: $0.values.node).read($0) }
    }
}

extension AuthorizationSettings.Source {
    package static let variants = [fileKind, builtInKind, httpKind]

    static func variant(of node: YAMLNode) -> Variant<Self> {
        variants.first { $0.title == node["type"]?.text?.lowercased() } ?? builtInKind
    }

    /// Declares the keys that every source has, before its own.
    private static func kind(_ title: String, _ declare: @escaping @Sendable (KeySection) -> Self?) -> Variant<Self> {
        Variant(title) { keys in
            keys.accept(
                Field("type", .choice("file", "built_in_database", "http"), .required, doc: "Which kind of source."))
            return keys.declare("enable", .bool, default: true, doc: "Whether it is asked.") ? declare(keys) : nil
        }
    }

    private static let fileKind = kind("file") { keys in
        let path = Field("path", .nonEmptyString, doc: "A YAML file with \"rules\".")
        let rules = Field("rules", FieldType<YAMLNode>.any, doc: "The rules themselves.")
        keys.check { values, context in
            if (values[path] == nil) == (values[rules] == nil) {
                context.report(values.node.problem(.missingKey, "a file source needs either \"path\" or \"rules\""))
            }
        }
        let (file, inline) = (keys.declare(path), keys.declare(rules, emqx: .absent))
        if let file { return .file(path: file) }
        return inline.map { .inline($0) }
    }

    private static let builtInKind = kind("built_in_database") { _ in .builtIn }
    private static let httpKind = kind("http") { .http(HTTPAccessSettings($0)) }
}
