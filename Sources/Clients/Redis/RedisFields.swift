package import ConfigSchema

/// The connection keys of an authenticator or an authorization source, and the `parameters` of a connector. [EMQX redis]
package enum RedisFields {
    static let type = Field(
        "redis_type", kindType, doc: "`sentinel` if that key is set, else `single`. Redis Cluster is not supported."
    ).with(.prominent)
    package static let server = Field(
        "server", FieldType<String>.scalar("a host or host:port") { text, _ in hosts(text)?.count == 1 ? text : nil },
        doc: "For a single server: the host, and the port unless it is 6379."
    ).with(.plain, .destination, .prominent).only(when: type, is: "single")
    package static let servers = Field(
        "servers", .hosts("host:port, or several", defaultPort: 6379),
        doc: "For Sentinel: each sentinel's host:port, in a list or separated by commas."
    ).with(.plain, .destination, .prominent).only(when: type, is: "sentinel")
    package static let sentinel = Field("sentinel", .nonEmptyString, doc: "For Sentinel: the name of the primary.")
        .with(.plain, .destination, .prominent).only(when: type, is: "sentinel")
    package static let database = Field("database", .int(0...Int(Int32.max)), default: 0, doc: "The database's number.")
    package static let username = Field("username", .string, doc: "The ACL user to log in as.").with(.prominent)
    package static let password = Field("password", .secret, doc: "The user's or the server's password.")
    /// EMQX has these two after version 5.8.
    static let sentinelUsername = Field("sentinel_username", .string, doc: "The sentinels' own ACL user.").only(
        when: type, is: "sentinel")
    package static let sentinelPassword = Field(
        "sentinel_password", .secret, doc: "The sentinels' own password, if it is not `password`."
    ).only(when: type, is: "sentinel")

    package static let all: [any ConfigField] = [
        type, server, servers, sentinel, database, username, password, sentinelUsername, sentinelPassword,
        IgnoredField("auto_reconnect", because: "connections are always reopened"),
    ]

    /// The keys of one kind of deployment must be complete, and those of the other absent.
    @Sendable package static func check(_ values: ConfigValues, _ context: inout ReadContext) {
        let kind = values[type] ?? (values.isSet(sentinel) ? "sentinel" : "single")
        let needed: [any ConfigField] = kind == "single" ? [server] : [servers, sentinel]
        let foreign: [any ConfigField] =
            kind == "single" ? [servers, sentinel, sentinelUsername, sentinelPassword] : [server]
        if let field = foreign.first(where: { values.node($0)?.text != "" && values.isSet($0) }) {
            let hint = "one server has \"server\"; Sentinel has redis_type: sentinel, \"servers\" and \"sentinel\""
            return context.report(
                values.problem(
                    .conflict, "\"\(field.name)\" does not go with redis_type: \(kind)", hint: hint, at: field))
        }
        for field in needed where !values.isSet(field) {
            context.report(
                values.problem(
                    .missingKey, "\(context.pathText) needs the key \"\(field.name)\"",
                    hint:
                        "it takes \(field.name == sentinel.name ? "the primary's name in sentinel.conf" : field.expectation)",
                    at: field))
        }
    }

    /// As in EMQX, the default port is 6379 for sentinels too.
    static func hosts(_ text: String) -> [ServerAddress]? { ServerAddress.list(text, defaultPort: 6379) }

    private static var kindType: FieldType<String> {
        let choice = FieldType<String>.choice("single", "sentinel")
        return FieldType(choice.expectation) { node, context in
            guard node.text?.lowercased() == "cluster" else { return choice.read(node, &context) }
            context.report(
                node.problem(
                    .notSupported, "Redis Cluster is not supported",
                    hint: "use one server (redis_type: single), or a primary with replicas (redis_type: sentinel)"))
            return nil
        }.shaped(choice.shape)
    }
}
