import Access
import Buffers
import Listeners
import MQTTCodec
import RuleEngine

/// Clients that come and go, on `$SYS/brokers/<node>/clients/<clientid>/…`, as JSON with EMQX's members. Built only while
/// somebody subscribes to `$SYS`. [EMQX: $SYS]
final class ClientSystemEvents {
    private typealias Members = [(name: String, value: StoredValue)]

    private let context: ShardContext
    private let router: Router
    private let rules: RuleStage
    private let order: ClientTopicOrder

    init(router: Router, rules: RuleStage, order: ClientTopicOrder, context: ShardContext) {
        self.context = context
        self.router = router
        self.rules = rules
        self.order = order
    }

    /// Whether a client or a rule can get `$SYS` messages.
    private var hasReaders: Bool { router.systemReaders.load(ordering: .relaxed) > 0 || !rules.ignoresSystemTopics }

    var wantsPresence: Bool {
        hasReaders && (context.settings.topics.events.connected || context.settings.topics.events.disconnected)
    }

    /// - Parameter epoch: see ``ClientTopicOrder``.
    func raise(_ event: PresenceEvent, epoch: UInt64?) {
        guard hasReaders else { return }
        switch event.change {
        case .start(let start) where context.settings.topics.events.connected:
            let own: Members = [
                ("keepalive", .integer(Int(start.keepAlive))), ("clean_start", .boolean(start.isCleanStart)),
                ("expiry_interval", .integer(Int(start.expiryInterval))),
            ]
            publish("connected", event.clientID, event.username, members(of: event.connection) + own, epoch: epoch)
        case .end(let end) where context.settings.topics.events.disconnected:
            let own: Members = [("reason", text(end.reason)), ("disconnected_at", .integer(Int(end.at)))]
            publish("disconnected", event.clientID, event.username, members(of: event.connection) + own, epoch: epoch)
        case .start, .end: break
        }
    }

    func subscribed(_ subscription: Subscription, session: Session) {
        guard context.settings.topics.events.subscribed, hasReaders else { return }
        let options = subscription.options
        publish(
            "subscribed", session.clientID, session.username,
            [
                ("topic", text(subscription.filter)),
                (
                    "subopts",
                    StoredValue(pairs: [
                        ("qos", .integer(Int(options.qos))), ("nl", .integer(options.noLocal ? 1 : 0)),
                        ("rap", .integer(options.retainAsPublished ? 1 : 0)),
                        ("rh", .integer(Int(options.retainHandling))),
                    ])
                ),
            ])
    }

    func unsubscribed(_ subscription: Subscription, session: Session) {
        guard context.settings.topics.events.unsubscribed, hasReaders else { return }
        publish("unsubscribed", session.clientID, session.username, [("topic", text(subscription.filter))])
    }

    private func members(of connection: ConnectionSummary) -> Members {
        let version = connection.version
        let port = connection.localName.split(separator: ":").last.flatMap { Int($0) } ?? 0
        return [
            ("ipaddress", text(connection.peerHost)), ("sockport", .integer(port)),
            ("proto_name", text(version.protocolName)), ("proto_ver", .integer(Int(version.rawValue))),
            ("connected_at", .integer(Int(connection.connectedAt))),
        ]
    }

    private func publish(
        _ event: String, _ clientID: String, _ username: String?, _ members: Members, epoch: UInt64? = nil
    ) {
        let common: Members = [
            ("clientid", text(clientID)),
            ("username", text(JSONWebToken.hidden(inName: username) ?? "undefined")),
            ("protocol", text("mqtt")), ("ts", .integer(Int(context.wall))),
        ]
        let payload = OutputBuffer()
        do throws(EvaluationError) {
            let arena = rules.context.arena
            arena.reset()
            try JSON.append(StoredValue(pairs: common + members).value(in: arena), to: payload)
        } catch {
            return context.logger.error(
                "A system message is too large to be published.", metadata: ["client.id": "\(clientID.bounded)"])
        }
        withExtendedLifetime(payload) { order.publish(event, of: clientID, payload: payload.bytes, epoch: epoch) }
    }

    private func text(_ text: String) -> StoredValue { .string(Array(text.utf8)) }
}
