import Access
import Control
import JSONTree

/// The built-in access rules.
enum AccessRuleRoutes {
    /// With the name that its path is for.
    struct Rules: ControlMessage {
        var clientid: String?
        var username: String?
        var rules: [JSONValue]
        /// Only in responses, and only if there are any.
        var warnings: [IdentityWarning]?
    }

    private static let base = "/authorization/sources/built_in_database/rules"

    static let all =
        named("clients", kind: "clientid", \.clientid) + named("users", kind: "username", \.username) + common

    private static let common: [Route] = [
        .get(base + "/all", "Show the rules for all clients") { request -> Rules in
            let list = try lists("all", request).first
            return Rules(rules: list?.rules ?? [], warnings: list?.warnings)
        },
        .change(.post, base + "/all", "Replace the rules for all clients", body: Rules.self) {
            try change(.replace, [.init(kind: "all", rules: $1.rules)], $0)
        },
        .change(.delete, base + "/all", "Delete the rules for all clients") {
            try change(.replace, [.init(kind: "all")], $0)
        },
        .change(.delete, base, "Delete all built-in rules; a source of the API must be disabled first", handler: clear),
    ]

    /// EMQX refuses this while the source is enabled. One of the configuration file cannot be disabled, so it is exempt.
    private static func clear(_ request: APIRequest) throws {
        let sources = try request.run(ChainOperations.list, .init(.authorization))
        if let source = sources.first(where: { $0["type"] == "built_in_database" }), source["enable"] == true,
            source["origin"] == "API"
        {
            throw ControlError(
                .rejected,
                "the source built_in_database must be disabled before its rules are cleared\n"
                    + "Next: PUT /api/v5/authorization/sources/built_in_database with \"enable\": false")
        }
        try request.run(AccessOperations.clearRules, Empty())
    }

    private static func named(_ word: String, kind: String, _ name: any WritableKeyPath<Rules, String?> & Sendable)
        -> [Route]
    {
        let (collection, item) = ("\(base)/\(word)", "\(base)/\(word)/{\(kind)}")
        @Sendable func rules(_ list: AccessOperations.RuleList) -> Rules {
            var rules = Rules(rules: list.rules, warnings: list.warnings)
            rules[keyPath: name] = list.name
            return rules
        }
        return [
            .get(
                collection, "List the rules by \(kind)",
                query: [.init("like_\(kind)", .string)] + Route.Parameter.paging
            ) { request -> Listing<Rules> in
                let part = request.string("like_\(kind)")
                return try request.page(
                    of: lists(kind, request).filter { part.map($0.name.contains) ?? true }.map(rules))
            },
            .change(.post, collection, "Create the rules of several \(word)", body: [Rules].self) { request, lists in
                try change(
                    .create, lists.map { .init(kind: kind, name: $0[keyPath: name] ?? "", rules: $0.rules) }, request)
            },
            .get(item, "Show the rules of a \(kind)") { request -> Rules in
                guard
                    let list = try lists(kind, request).first(where: { $0.name.utf8.elementsEqual(request[kind].utf8) })
                else {
                    throw ControlError(.notFound, "there are no rules for \(kind) \(request[kind])")
                }
                return rules(list)
            },
            .change(.put, item, "Replace the rules of a \(kind)", body: Rules.self) {
                try change(.replace, [.init(kind: kind, name: $0[kind], rules: $1.rules)], $0)
            },
            .change(.delete, item, "Delete the rules of a \(kind)") {
                try change(.remove, [.init(kind: kind, name: $0[kind])], $0)
            },
        ]
    }

    private static func lists(_ kind: String, _ request: APIRequest) throws -> [AccessOperations.RuleList] {
        try request.run(AccessOperations.rules, Empty()).filter { $0.kind == kind }
    }

    private static func change(
        _ mode: AccessOperations.RuleMode, _ lists: [AccessOperations.RuleList], _ request: APIRequest
    ) throws {
        let changed = try request.run(AccessOperations.changeRules, .init(mode: mode, lists: lists))
        request.warnings = changed.warnings ?? []
        request.note = changed.note
    }
}
