import ConfigSchema
package import JSONTree

package struct AuthorizationSettings: Sendable {
    package enum NoMatch: String, Sendable, CaseIterable { case allow, deny }
    package enum DenyAction: String, Sendable, CaseIterable { case ignore, disconnect }

    /// Whether the configuration has the key `authorization`, or the API has set `no_match`.
    package var isConfigured: Bool
    package var noMatch: NoMatch
    /// Whether ``noMatch`` also decides about subscriptions to `$SYS/…` from other machines.
    private(set) var allowsRemoteSystem: Bool
    package var denyAction: DenyAction
    /// Whether a leading wildcard of a rule that allows covers `$…`. With nil, it does only where the rule or its source
    /// says so; true adds the rules of ``AccessRule/inheritsDollar``, and false overrides all.
    private(set) var matchesDollar: Bool?
    package var caches: Bool
    /// Decisions cached per client.
    package var cacheSize: Int
    package var cacheTime: Duration
    package var cacheExcludes: [String]
    /// The enabled ones, in the order in which they are asked.
    package var sources: [SourceSettings]
    /// Whether the configuration has the source `built_in_database`, enabled or not.
    let listsBuiltInSource: Bool
    private let setsNoMatch: Bool

    init(_ keys: KeySection, isConfigured: Bool, types: EntryTypes<SourceSettings>) {
        self.isConfigured = isConfigured
        let noMatch = Field(
            "no_match", FieldType<NoMatch>.choice, default: .deny, doc: "The decision when no source matches.")
        self.noMatch = keys.declare(noMatch)
        allowsRemoteSystem = keys.declare(
            "allow_remote_sys", .bool, default: false, emqx: .absent,
            doc: "Whether `no_match: allow` also lets clients beyond loopback subscribe to `$SYS/…`.")
        denyAction = keys.declare(
            "deny_action", FieldType<DenyAction>.choice, default: .ignore,
            doc: "Whether a client is disconnected when an action is denied.")

        matchesDollar = keys.declare(
            "match_dollar", .bool, emqx: .absent,
            doc: "With `true`, a leading `+` or `#` in an `acl.conf` or a database also allows `$SYS/…`. "
                + "With `false`, it does not even where a rule or source has `match_dollar: true`.")

        keys.accept(IgnoredField("node_cache", because: "decisions are cached per connection"))
        keys.markAbsentInEMQX("node_cache")
        let cache = keys.group("cache", doc: "The per-connection cache of decisions.")
        caches = cache.declare("enable", .bool, default: true, doc: "Whether decisions are cached.")
        cacheSize = cache.declare("max_size", .int(1...65_536), default: 32, doc: "Maximum entries per client.")
        cacheTime = cache.declare(
            "ttl", .duration(.milliseconds(1) ... .seconds(86_400)), default: .seconds(60), doc: "Entry lifetime.")
        cacheExcludes = cache.declare(
            "excludes", .list(.nonEmptyString), default: [], doc: "Topic filters whose decisions are not cached.")

        let sources = Field(
            "sources", .list(types.fieldType), default: [],
            doc: "Checked in this order; the first source that matches decides.")
        self.sources = keys.declare(sources).compactMap(types.settings)
        keys.check { values, context in
            let last = values[sources].compactMap(types.settings).last
            guard values[noMatch] == .allow, let problem = last?.problemBeforeAllow else { return }
            context.report(
                (values.node(noMatch) ?? values.node).problem(
                    .noEffect, problem, severity: .warning, hint: "set authorization.no_match to deny",
                    showsSource: false))
        }
        setsNoMatch = keys.isSet("no_match")
        listsBuiltInSource = (keys.values?.node["sources"]?.items ?? []).contains {
            $0["type"]?.text?.lowercased() == BuiltInSourceOptions.name
        }
    }

    package var deniesUnmatched: Bool { isConfigured && noMatch == .deny }

    /// Whether every request without rules of its own is denied, although no key says so.
    package var deniesAllByDefault: Bool { isConfigured && !setsNoMatch && sources.isEmpty }

    /// The active values, as EMQX's `/authorization/settings` has them.
    package var json: JSONValue {
        [
            "no_match": .string(isConfigured ? noMatch.rawValue : NoMatch.allow.rawValue),
            "deny_action": .string(denyAction.rawValue),
            "cache": [
                "enable": .boolean(caches), "max_size": .integer(cacheSize),
                "ttl": .string(FieldType<Duration>.duration.show(cacheTime)),
                "excludes": .array(cacheExcludes.map(JSONValue.string)),
            ],
        ]
    }

    /// These settings with other values for the keys that ``json`` has.
    func applying(_ changes: JSONValue, types: EntryTypes<SourceSettings>) throws(AccessFailure)
        -> AuthorizationSettings
    {
        guard changes.members != nil,
            ["sources", "match_dollar", "allow_remote_sys"].allSatisfy({ changes[$0] == nil })
        else {
            throw AccessFailure("the settings must be an object with no_match, deny_action and cache")
        }
        var context = ReadContext(path: ["authorization"])
        let node = try YAMLNode(definition: json.overlaid(by: changes))
        let fields = KeySection.fields("authorization") { AuthorizationSettings($0, isConfigured: true, types: types) }
        guard let values = fields.read(node, &context) else { throw AccessFailure(context.problems) }
        var changed = AuthorizationSettings(
            KeySection(values), isConfigured: isConfigured || changes["no_match"] != nil, types: types)
        if changes["no_match"] == nil { changed.noMatch = noMatch }
        changed.sources = sources
        changed.matchesDollar = matchesDollar
        changed.allowsRemoteSystem = allowsRemoteSystem
        return changed
    }
}
