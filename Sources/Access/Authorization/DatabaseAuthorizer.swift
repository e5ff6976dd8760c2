import ConfigSchema
import JSONTree

/// Reads a client's access rules from a database; the first that matches decides.
///
/// Differs from EMQX: a failed query and a malformed rule deny, since the missing rule may have denied.
final class DatabaseAuthorizer<Server: Database>: RemoteAuthorizer {
    struct Options: SourceType, DatabaseEntryType {
        static var name: String { Server.source.rawValue }
        static var onlyAllows: Bool { Server.onlyAllows }

        let settings: QuerySettings<Server>
        let allowsDollar: Bool

        init(_ keys: KeySection) {
            settings = QuerySettings(keys, for: .rules)
            let denials = Server.onlyAllows ? "" : " In a row that denies, it always does."
            allowsDollar = keys.declare(
                "match_dollar", .bool, default: true, emqx: .absent,
                doc: "Whether a leading `+` or `#` in a row that allows also matches `$SYS/…`." + denials)
        }

        func make(_ resources: AccessResources) throws(AccessFailure) -> AuthorizationSource {
            .remote(try DatabaseAuthorizer(self, resources))
        }
    }

    let source = Server.source
    let poolSize: Int
    private let pool: QueryPool<Server>
    private let lines: LogThrottle
    private let allowsDollar: Bool
    private let rowAlarm: RowAlarm

    private init(_ options: Options, _ resources: AccessResources) throws(AccessFailure) {
        pool = try QueryPool(
            options.settings, failure: "The \(Server.title) authorizer failed; access is denied.", resources)
        poolSize = options.settings.poolSize
        lines = resources.lines
        allowsDollar = options.allowsDollar
        rowAlarm = RowAlarm(options.query)
    }

    var problem: String? { pool.health.current ?? rowAlarm.current }
    var clientCertificateFile: String? { pool.clientCertificateFile }
    func stop() { pool.stop() }

    func authorize(
        _ client: ClientAccess, _ question: AccessQuestion, _ done: @escaping @Sendable (RemoteOpinion) -> Void
    ) {
        let value = { (placeholder: Template.Placeholder) in client.value(of: placeholder)?.bytes }
        // Another topic may be decided before the faulty row is read.
        let request = rowAlarm.request(value, question: question.action.hashValue ^ question.topic.hashValue)
        pool.query(for: client.peerHost, value) { [self] result in
            switch result {
            case .success(let rows): done(opinion(rows, client, question, request))
            case .failure(let error):
                if error.kind == .data { raiseAlarm(error.description, client, request) }
                done(error.concernsValue ? .denies : .fails)
            }
        }
    }

    private func opinion(
        _ rows: [DatabaseRow], _ client: ClientAccess, _ question: AccessQuestion, _ request: RowAlarm.Request
    )
        -> RemoteOpinion
    {
        do throws(AccessRuleError) {
            let opinion = try firstMatch(rows, client, question)
            rowAlarm.end(for: request)
            return opinion
        } catch {
            lines.warning(
                "An access rule in \(Server.title) is malformed; access is denied.",
                metadata: ["client.id": "\(client.clientID.escaped)", "error": "\(error.description.escaped)"])
            raiseAlarm(error.description, client, request)
            return .denies
        }
    }

    private func firstMatch(_ rows: [DatabaseRow], _ client: ClientAccess, _ question: AccessQuestion)
        throws(AccessRuleError) -> RemoteOpinion
    {
        var opinion = RemoteOpinion.none
        for row in rows {
            let rule = try rule(Server.Query.rule(in: row))
            guard opinion == .none, question.withRequest({ rule.applies(client, $0) }) else { continue }
            opinion = rule.permission == .allow ? .allows : .denies
            // Rules that only allow have no order, so a malformed one must deny wherever it comes.
            guard Server.onlyAllows else { break }
        }
        return opinion
    }

    private func rule(_ row: DatabaseRow) throws(AccessRuleError) -> AccessRule {
        var rule: JSONValue = ["match_dollar": .boolean(allowsDollar || row["permission"] != "allow")]
        for name in QueryPurpose.rules.columns { rule[name] = row[name].map(JSONValue.string) }
        return try AccessRule(SubmittedRule(rule).stored)
    }

    private func raiseAlarm(_ cause: String, _ client: ClientAccess, _ request: RowAlarm.Request) {
        rowAlarm.raise(
            "a rule for the client \"\(client.clientID.bounded)\" cannot be read: \(cause.prefix(500).description.escaped)",
            for: request)
    }
}
