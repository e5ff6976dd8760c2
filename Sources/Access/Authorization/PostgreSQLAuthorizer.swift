import ConfigSchema
import JSONTree
import PostgreSQL

/// Reads a client's access rules from PostgreSQL; the first that matches decides. [EMQX authz: postgresql]
///
/// Differs from EMQX: a failed query and a malformed rule deny, since the missing rule may have denied.
final class PostgreSQLAuthorizer: RemoteAuthorizer {
    struct Options: SourceType {
        static let name = "postgresql"

        let query: QuerySettings
        let allowsDollar: Bool

        init(_ keys: KeySection) {
            query = QuerySettings(
                keys, queryDoc: "Rows must have `permission`, `action` and `topic`, and may have `qos` and `retain`.")
            allowsDollar = keys.declare(
                "match_dollar", .bool, default: true, emqx: .absent,
                doc:
                    "Whether a leading `+` or `#` in a row that allows also matches `$SYS/…`. In a row that denies, it always does."
            )
        }

        var files: [String] { query.server.tls.files }

        func check(readFile: (String) -> [UInt8]?) throws { _ = try SQLTemplate(query.query, allowed: Template.client) }

        func make(_ resources: AccessResources) throws(AccessFailure) -> AuthorizationSource {
            .remote(try PostgreSQLAuthorizer(self, resources))
        }
    }

    let source = AccessSource.postgresql
    let poolSize: Int
    private let pool: QueryPool
    private let lines: LogThrottle
    private let allowsDollar: Bool

    private init(_ options: Options, _ resources: AccessResources) throws(AccessFailure) {
        pool = try QueryPool(
            options.query, allowed: Template.client, columns: [["permission"], ["action"], ["topic"]],
            failure: "The PostgreSQL authorizer failed; access is denied.",
            resources)
        poolSize = options.query.poolSize
        lines = resources.lines
        allowsDollar = options.allowsDollar
    }

    var problem: String? { pool.health.current }
    var clientCertificateFile: String? { pool.clientCertificateFile }
    func stop() { pool.stop() }

    func authorize(
        _ client: ClientAccess, _ question: AccessQuestion, _ done: @escaping @Sendable (RemoteOpinion) -> Void
    ) {
        pool.query(for: client.peerHost, { client.value(of: $0)?.bytes }) { [self] result in
            switch result {
            case .success(let rows): done(opinion(rows, client, question))
            case .failure(let error): done(error.concernsValue ? .denies : .fails)
            }
        }
    }

    private func opinion(_ rows: [PostgreSQLConnection.Row], _ client: ClientAccess, _ question: AccessQuestion)
        -> RemoteOpinion
    {
        for row in rows {
            do throws(AccessRuleError) {
                let rule = try rule(row)
                if question.withRequest({ rule.applies(client, $0) }) {
                    return rule.permission == .allow ? .allows : .denies
                }
            } catch {
                lines.warning(
                    "An access rule in PostgreSQL is malformed; access is denied.",
                    metadata: ["client.id": "\(client.clientID.escaped)", "error": "\(error.description.escaped)"])
                return .denies
            }
        }
        return .none
    }

    private func rule(_ row: PostgreSQLConnection.Row) throws(AccessRuleError) -> AccessRule {
        var rule: JSONValue = ["match_dollar": .boolean(allowsDollar || row["permission"] != "allow")]
        for name in ["permission", "action", "topic", "qos"] { rule[name] = row[name].map(JSONValue.string) }
        rule["retain"] = row["retain"].map { .string(["t": "true", "f": "false"][$0] ?? $0) }
        return try AccessRule(SubmittedRule(rule).stored)
    }
}
