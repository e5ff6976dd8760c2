/// What to use in place of a route that EMQX has and Sluice does not.
enum RouteAdvice {
    /// By the start of EMQX 4's path; the first match applies.
    private static let successors: KeyValuePairs = [
        "mqtt/publish_batch": "/publish/bulk", "mqtt/publish": "/publish",
        "mqtt/subscribe_batch": "/clients/{clientid}/subscribe/bulk", "mqtt/subscribe": "/clients/{clientid}/subscribe",
        "mqtt/unsubscribe_batch": "/clients/{clientid}/unsubscribe/bulk",
        "mqtt/unsubscribe": "/clients/{clientid}/unsubscribe",
        "auth_username": users, "auth_clientid": users, "acl-cache": "/authorization/cache",
        "acl": "/authorization/sources/built_in_database/rules/users", "routes": "/topics", "brokers": "/nodes",
        "topic-metrics": "/mqtt/topic_metrics", "resources": "/connectors", "auth": "/login", "apps": "/api_key",
    ]
    private static let users = "/authentication/password_based:built_in_database/users"
    private static let list = "/api-docs/swagger.json lists them"

    /// The message of a 404. It repeats nothing of the path that is not a route.
    /// - Parameter exists: whether a route begins with this segment.
    static func message(for path: [String], exists: (String) -> Bool) -> String {
        var rest = path.dropFirst(2)
        if path.starts(with: ["api", "v5"]), rest.first == "configs" || rest.first == "configs_reset" {
            return "of EMQX's /configs, Sluice has only \(Route.base)/configs/global_zone\n"
                + "Next: use sluice ctl conf show and sluice ctl conf set for other keys"
        }
        guard path.starts(with: ["api", "v4"]) else { return "there is no such route; \(list)" }
        // EMQX 4 has a node's lists below its name.
        if rest.first == "nodes", rest.count > 2 { rest = rest.dropFirst(2) }
        let successor =
            successors.first { rest.starts(with: $0.key.split(separator: "/").map(String.init)) }?.value
            ?? rest.first.flatMap { exists($0) && $0 != "mqtt" ? "/" + $0 : nil }
        let next = successor.map { "use \(Route.base)\($0), with EMQX 5's formats" }
        return "Sluice has the API of EMQX 5, not /api/v4\nNext: \(next ?? "use the routes of \(Route.base); \(list)")"
    }
}
