import Access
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
        let allowsDollar: Bool?

        init(_ keys: KeySection) {
            settings = QuerySettings(keys, for: .rules)
            let denials = Server.onlyAllows ? "" : " In a row that denies, it always does."
            allowsDollar = keys.declare(
                "match_dollar", .bool, emqx: .absent,
                doc: "Whether a leading `+` or `#` in a row that allows also matches `$SYS/…`." + denials)
        }

        var lookup: SourceLookup? { .query(key: query.key, query.placeholders) }

        func make(_ resources: AccessResources) throws(AccessFailure) -> AuthorizationSource {
            .remote(try DatabaseAuthorizer(self, resources))
        }
    }

    let source = Server.source
    let poolSize: Int
    private let pool: QueryPool<Server>
    private let lines: LogThrottle
    /// Nil leaves it to `authorization.match_dollar`.
    private let allowsDollar: Bool?
    private let rowAlarm: RowAlarm

    private init(_ options: Options, _ resources: AccessResources) throws(AccessFailure) {
        pool = try QueryPool(
            options.settings, failure: "The \(Server.title) authorizer failed; access is denied.", resources)
        poolSize = options.settings.poolSize
        lines = resources.lines
        allowsDollar = options.allowsDollar
        rowAlarm = RowAlarm(options.query)
    }

    var problem: String? { pool.health.current }
    var rowProblem: String? { rowAlarm.current }
    var clientCertificateFile: String? { pool.clientCertificateFile }
    func stop() { pool.stop() }

    func authorize(
        _ client: ClientAccess, _ question: AccessQuestion, _ done: @escaping @Sendable (RemoteOpinion) -> Void
    ) {
        let request = request(client, question)
        pool.query(for: client.peerHost, client.bytes) { [self] result in
            switch result {
            case .success(let rows): done(opinion(rows, client, question, request))
            case .failure(let error):
                switch error.kind {
                case .data: done(unreadable(error.description, client, question, request))
                case .parameter, .request: done(.denies)
                case .connection, .connectionLimit, .timeout, .statement: done(.fails)
                }
            }
        }
    }

    func rowProblem(_ client: ClientAccess, _ question: AccessQuestion) -> String? {
        rowAlarm.reason(for: request(client, question))
    }

    /// Another topic may be decided before the faulty row is read.
    private func request(_ client: ClientAccess, _ question: AccessQuestion) -> RowAlarm.Request {
        rowAlarm.request(client.bytes, question: question.action.hashValue ^ question.topic.hashValue)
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
            return unreadable(error.description, client, question, request)
        }
    }

    private func firstMatch(_ rows: [DatabaseRow], _ client: ClientAccess, _ question: AccessQuestion)
        throws(AccessRuleError) -> RemoteOpinion
    {
        var opinion = RemoteOpinion.none
        for row in rows {
            let rule = try rule(pool.query.rule(in: row))
            guard opinion == .none, question.withRequest({ rule.applies(client, $0) }) else { continue }
            opinion = rule.permission == .allow ? .allows : .denies
            // Rules that only allow have no order, so a malformed one must deny wherever it comes.
            guard Server.onlyAllows else { break }
        }
        return opinion
    }

    private func rule(_ row: DatabaseRow) throws(AccessRuleError) -> AccessRule {
        var rule: JSONValue = ["match_dollar": .boolean(allowsDollar != false || row["permission"] != "allow")]
        for name in QueryPurpose.rules.columns { rule[name] = row[name].map(JSONValue.string) }
        if let topic = row["topic"], let meant = LegacyPlaceholder.replacingLevels(of: topic) {
            lines.warning(
                "An access rule in \(Server.title) has a placeholder of EMQX 4; replace it.",
                metadata: ["topic": "\(topic.bounded)", "replacement": "\(meant.bounded)"])
            if row["permission"] == "deny" { rule["topic"] = .array([.string(topic), .string(meant)]) }
        }
        var parsed = try AccessRule(SubmittedRule(rule).stored)
        parsed.inheritsDollar = allowsDollar == nil
        return parsed
    }

    /// Raises the alarm. A message gets no decision, since a denied one of MQTT 3 is acknowledged and dropped. A subscription is
    /// denied, since a resumed one would outlast a failure, and the rule may be meant to end it.
    private func unreadable(
        _ cause: String, _ client: ClientAccess, _ question: AccessQuestion, _ request: RowAlarm.Request
    ) -> RemoteOpinion {
        let place = rowAlarm.place(in: pool.query, client.bytes)
        rowAlarm.raise(
            "A rule in \(Server.title) for \(place) cannot be read: \(cause.prefix(500).description.escaped)",
            for: request)
        return question.action == .publish ? .fails : .denies
    }
}

extension ClientAccess {
    fileprivate func bytes(of placeholder: AccessTemplate.Placeholder) -> [UInt8]? {
        value(of: placeholder)?.bytes
    }
}
