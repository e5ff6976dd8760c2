/// One generation of the cluster's rules: a rule with inline webhooks, which the operator edits, and those of the
/// audits, the ``Overload`` and the republished messages.
struct RuleBook: Equatable {
    struct Sending: Equatable {
        /// Nil for `auto`.
        var senders: Int?
        /// Its rows are ordered by topic and ``Row/lane``, and not by their few clients.
        var isKeyed = false
    }

    struct Webhook: Equatable {
        /// Its receiver. It takes the messages whose numbers leave this remainder.
        let receiver: Int
        /// Part of its body and, if ``movesURL``, of its URL.
        var version = 0
        var movesURL = false
        var isNamed = false
        var isEnabled = true
        var isBatched = false
        var sending = Sending()

        var url: String { "http://receiver\(receiver).test/\(movesURL ? version : 0)" }
    }

    /// Of the edited webhooks.
    static let receivers = 4
    static let lanes = 4 * receivers
    static let healthyReceiver = 7
    static let slowReceiver = 8
    static let burstTopic = "burst/rows"
    /// The ``BudgetAudit`` has a receiver that is down for long, and one that stays up.
    static let downReceiver = 10
    static let upReceiver = 11
    static let downPrefix = "budget/down/"
    static let upTopic = "budget/up"
    /// Of each body for the slow receiver.
    static let paddingBytes = 3000
    /// An upper estimate of what such a row takes in a buffer.
    static let maxPaddedRowBytes = paddingBytes + 600

    var generation: UInt64 = 0
    var ruleName = "rule0"
    var policy = "auto"
    var webhooks: [Webhook] = []
    var state = StateRules()
    var fullPolicy = Limits.FullPolicy.block
    var burstSending = Sending()
    var hasBudgetRules = false

    /// Nil for the receiver of a webhook that is not edited.
    func webhook(for receiver: Int) -> Webhook? { webhooks.first { $0.receiver == receiver } }

    func isKeyed(_ receiver: Int) -> Bool {
        receiver >= Self.receivers ? burstSending.isKeyed : webhook(for: receiver)?.sending.isKeyed == true
    }

    func isEnabled(_ receiver: Int) -> Bool {
        receiver >= Self.receivers || webhooks.contains { $0.receiver == receiver && $0.isEnabled }
    }

    var text: String {
        """
        version: 1
        \(state.actions)
        rules:
          \(ruleName):
            sql: SELECT topic, int(payload) AS number, number mod \(Self.lanes) AS lane FROM "rows/#"
            actions: [\(webhooks.map(text).joined(separator: ", "))]
          copies:
            sql: SELECT payload, qos FROM "source/copy/+"
            actions: [{republish: {topic: 'copy/${qos}', payload: '${payload}', qos: '${qos}'}}]
          quick:
            sql: SELECT topic, int(payload) AS number FROM "\(QoS0RowAudit.topic)"
            actions: [\(qos0Actions)]
          bursts:
            sql: SELECT topic, int(payload) AS number, number mod \(Self.lanes) AS lane FROM "\(Self.burstTopic)"
            actions: [\(burstActions)]
          presence:
            sql: \(ConnectionEvent.sql) WHERE is_not_null(username)
            actions: [\(eventAction(body: "${.}", buffer: "replicate: \(policy)"))]
          drops:
            sql: \(OutageAudit.sql)
            actions: [\(eventAction(body: OutageAudit.body, buffer: "mode: memory"))]
        \(budgetRules)\(state.text)
        """
    }

    /// The webhooks of these rules have the default limits.
    private var budgetRules: String {
        guard hasBudgetRules else { return "" }
        let padding = " " + String(repeating: "x", count: BudgetAudit.itemBytes)
        return [(Self.downReceiver, Self.downPrefix + "+"), (Self.upReceiver, Self.upTopic)].map { receiver, filter in
            let webhook = Webhook(receiver: receiver, isNamed: true, sending: burstSending)
            return """
                  budget\(receiver):
                    sql: SELECT topic, int(payload) AS number, number mod \(Self.lanes) AS lane FROM "\(filter)"
                    actions: [\(text(of: webhook, when: "number >= 0", padding: padding, buffer: "replicate: \(policy)"))]

                """
        }.joined()
    }

    private func buffer(onFull: Limits.FullPolicy = .block) -> String {
        "replicate: \(policy), max_age: infinity, max_bytes: \(Limits.bufferBytes), on_full: \(onFull.rawValue)"
    }

    private func eventAction(body: String, buffer: String) -> String {
        """
        {webhook: {url: 'http://receiver\(PresenceAudit.receiver).test/', body: '\(body)', \
        headers: {content-type: text/plain, x-version: '0'}, buffer: {\(buffer), max_age: infinity}, \
        retry: {initial: 100ms, max: 1s}, circuit_breaker: {open_for: 1s}}}
        """
    }

    private var qos0Actions: String {
        [(QoS0RowAudit.receiver, buffer()), (QoS0RowAudit.witnessReceiver, "mode: memory, max_age: infinity")]
            .map { text(of: Webhook(receiver: $0, isNamed: true), when: "number >= 0", buffer: $1) }.joined(
                separator: ", ")
    }

    private var burstActions: String {
        let slow = Webhook(receiver: Self.slowReceiver, isNamed: true, sending: burstSending)
        let healthy = Webhook(receiver: Self.healthyReceiver, isNamed: true, isBatched: true, sending: burstSending)
        let padding = " " + String(repeating: "x", count: Self.paddingBytes)
        return text(of: slow, when: "number mod 2 = 0", padding: padding, buffer: buffer(onFull: fullPolicy)) + ", "
            + text(of: healthy, when: "number mod 2 = 1", buffer: buffer())
    }

    private func text(of webhook: Webhook) -> String {
        text(of: webhook, when: "number mod \(Self.receivers) = \(webhook.receiver)", buffer: buffer())
    }

    private func text(of webhook: Webhook, when condition: String, padding: String = "", buffer: String) -> String {
        var keys = [
            "url: '\(webhook.url)'",
            "headers: {content-type: text/plain, x-version: '\(webhook.version)'}",
            "body: '\(webhook.version) ${topic} ${number}\(padding)'",
            "enable: \(webhook.isEnabled)",
            "batch: {max_messages: \(webhook.isBatched ? 5 : 1), format: ndjson}",
            "buffer: {\(buffer)}",
            "retry: {initial: 100ms, max: 1s}",
            "circuit_breaker: {open_for: 1s}",
        ]
        if let senders = webhook.sending.senders { keys.append("senders: \(senders)") }
        if webhook.sending.isKeyed { keys.append("order: key, order_key: '${topic} ${lane}'") }
        let name = webhook.isNamed ? "name: hook\(webhook.receiver), " : ""
        return "{\(name)when: \(condition), webhook: {\(keys.joined(separator: ", "))}}"
    }
}
