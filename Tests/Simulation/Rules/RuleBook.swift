/// One generation of the cluster's rules: a rule with inline webhooks, and that of the ``StateAudit``. Each webhook takes other
/// messages, so a row shows whose it is.
struct RuleBook: Equatable {
    struct Webhook: Equatable {
        /// Its receiver. It takes the messages whose numbers leave this remainder.
        let receiver: Int
        /// Part of its body and, if ``movesURL``, of its URL.
        var version = 0
        var movesURL = false
        var isNamed = false
        var isEnabled = true
        var isBatched = false
    }

    static let receivers = 4

    var generation: UInt64 = 0
    var ruleName = "rule0"
    var policy = "auto"
    var webhooks: [Webhook] = []
    var stateVariant = 0
    var grace = 500

    var enabled: Set<Int> { Set(webhooks.filter(\.isEnabled).map(\.receiver)) }

    var text: String {
        """
        version: 1
        rules:
          \(ruleName):
            sql: SELECT topic, int(payload) AS number FROM "rows/#"
            actions: [\(webhooks.map(text).joined(separator: ", "))]
        \(StateAudit.rule(variant: stateVariant, grace: grace))
        """
    }

    private func text(of webhook: Webhook) -> String {
        let keys = [
            "url: 'http://receiver\(webhook.receiver).test/\(webhook.movesURL ? webhook.version : 0)'",
            "headers: {content-type: text/plain, x-version: '\(webhook.version)'}",
            "body: '\(webhook.version) ${topic} ${number}'",
            "enable: \(webhook.isEnabled)",
            "batch: {max_messages: \(webhook.isBatched ? 5 : 1), format: ndjson}",
            "buffer: {replicate: \(policy), max_age: infinity}",
            "retry: {initial: 100ms, max: 1s}",
            "circuit_breaker: {open_for: 1s}",
        ]
        let name = webhook.isNamed ? "name: hook\(webhook.receiver), " : ""
        return
            "{\(name)when: number mod \(Self.receivers) = \(webhook.receiver), webhook: {\(keys.joined(separator: ", "))}}"
    }
}
