import Access
import Buffers
import Listeners
import MQTTCodec
import RuleEngine

/// The events of clients, sessions and access control, with the columns that their declarations name. Nothing is built
/// unless a rule listens. [EMQX rule-sql: events and columns]
final class ClientRuleEvents {
    private typealias Columns = [(name: String, value: StoredValue)]

    private let rules: RuleEvents
    private let shard: ShardContext

    init(rules: RuleEvents, shard: ShardContext) {
        self.rules = rules
        self.shard = shard
    }

    var wantsPing: Bool { rules.wantsPing }
    var wantsPresence: Bool { !rules.presenceSets.isEmpty }

    // MARK: Clients

    func raise(_ event: PresenceEvent) {
        let connection = event.connection
        func common() -> Columns { client(connection, event.clientID, event.username) + protocolColumns(connection) }
        switch event.change {
        case .start(let start):
            rules.run(.clientConnected, clientID: event.clientID) {
                common() + agreed(start.keepAlive, start.isCleanStart, start.expiryInterval, start.properties) + [
                    ("mountpoint", start.mountpoint.isEmpty ? .undefined : text(start.mountpoint)),
                    ("receive_maximum", .integer(start.receiveMaximum)), ("is_bridge", .boolean(start.isBridge)),
                    connectedAt(connection), attributes(event.attributes),
                ]
            }
        case .end(let end):
            rules.run(.clientDisconnected, clientID: event.clientID) {
                common() + [
                    ("reason", word(end.reason)), ("disconn_props", stored(end.properties)),
                    ("disconnected_at", .integer(Int(end.at))), connectedAt(connection), attributes(event.attributes),
                ] + reasonDetail(end.detail)
            }
        }
    }

    /// - Parameter expiryInterval: in seconds; a refused client has no session to ask.
    func clientConnack(
        _ connection: Connection, packet: ConnectPacket, expiryInterval: UInt32, reason: ReasonCode,
        detail: String? = nil
    ) {
        rules.run(.clientConnack, clientID: packet.clientID) {
            client(connection.summary, packet.clientID, packet.username) + protocolColumns(connection.summary)
                + agreed(packet.keepAlive, packet.cleanStart, expiryInterval, packet.properties) + [
                    ("reason_code", word(reason.eventName)), connectedAt(connection.summary),
                ] + reasonDetail(detail)
        }
    }

    func clientPing(_ connection: Connection, packet: ConnectPacket, session: Session) {
        rules.run(.clientPing, clientID: session.clientID) {
            let keepAlive = shard.settings.serverKeepAlive ?? packet.keepAlive
            return client(connection.summary, session.clientID, session.username) + protocolColumns(connection.summary)
                + agreed(keepAlive, packet.cleanStart, session.expiryInterval, packet.properties)
        }
    }

    // MARK: Access control

    func authenticationChecked(_ connection: Connection, packet: ConnectPacket, result: AuthenticationResult) {
        rules.run(.clientCheckAuthnComplete, clientID: packet.clientID) {
            client(connection.summary, packet.clientID, packet.username) + [
                ("reason_code", text(result.reason.eventName)), ("is_anonymous", .boolean(result.isAnonymous)),
                ("is_superuser", .boolean(result.isSuperuser)), attributes(connection.authorization.client?.attributes),
            ]
        }
    }

    @inline(never)
    func authorizationChecked(
        _ connection: Connection, session: Session, action: AccessAction, topic: Bytes, result: AccessDecision
    ) {
        rules.run(.clientCheckAuthzComplete, clientID: session.clientID) {
            client(connection.summary, session.clientID, session.username) + [
                ("peerhost", text(connection.endpoints.peerHost)), ("topic", .string(Array(topic))),
                ("action", word(action.rawValue)), ("authz_source", word(result.source.rawValue)),
                ("result", word("\(result.text)")), attributes(session.access?.attributes),
            ]
        }
    }

    // MARK: Sessions

    func sessionSubscribed(_ session: Session, subscription: Subscription, properties: Properties) {
        rules.run(.sessionSubscribed, clientID: session.clientID) {
            subscribed(session, subscription) + [("sub_props", stored(properties))]
        }
    }

    func sessionUnsubscribed(_ session: Session, subscription: Subscription, properties: Properties) {
        rules.run(.sessionUnsubscribed, clientID: session.clientID) {
            subscribed(session, subscription) + [("unsub_props", stored(properties))]
        }
    }

    // MARK: Columns that several have

    private func client(_ connection: ConnectionSummary, _ clientID: String, _ username: String?) -> Columns {
        [
            ("clientid", text(clientID)), ("username", username.map { text($0) } ?? .undefined),
            ("peername", text(connection.peerName)),
        ]
    }

    private func protocolColumns(_ connection: ConnectionSummary) -> Columns {
        [
            ("sockname", text(connection.localName)), ("proto_name", text(connection.version.protocolName)),
            ("proto_ver", .integer(Int(connection.version.rawValue))),
        ]
    }

    private func agreed(_ keepAlive: UInt16, _ isCleanStart: Bool, _ expiryInterval: UInt32, _ properties: Properties)
        -> Columns
    {
        [
            ("keepalive", .integer(Int(keepAlive))), ("clean_start", .boolean(isCleanStart)),
            ("expiry_interval", .integer(Int(expiryInterval))), ("conn_props", stored(properties)),
        ]
    }

    private func subscribed(_ session: Session, _ subscription: Subscription) -> Columns {
        [
            ("clientid", text(session.clientID)), ("username", session.username.map { text($0) } ?? .undefined),
            ("peername", text(session.publisher.peerName)), ("peerhost", text(session.publisher.peerHost)),
            ("topic", text(subscription.filter)),
            ("qos", .integer(Int(subscription.options.qos))), attributes(session.access?.attributes),
        ]
    }

    /// Absent rather than undefined, so that `SELECT *` has EMQX's columns for an ordinary event.
    private func reasonDetail(_ detail: String?) -> Columns {
        detail.map { [("reason_detail", text($0.bounded))] } ?? []
    }

    private func connectedAt(_ connection: ConnectionSummary) -> (name: String, value: StoredValue) {
        ("connected_at", .integer(Int(connection.connectedAt)))
    }

    private func attributes(_ attributes: ClientAttributes?) -> (name: String, value: StoredValue) {
        let values = attributes?.values.sorted { $0.key < $1.key } ?? []
        return ("client_attrs", .object(values.map { .init(key: Array($0.utf8), value: text($1)) }))
    }

    private func text(_ text: String) -> StoredValue { .string(Array(text.utf8)) }
    private func word(_ text: String) -> StoredValue { .atom(Array(text.utf8)) }

    private func stored(_ properties: Properties) -> StoredValue {
        // Built in the arena, which the evaluation that follows resets.
        do throws(EvaluationError) {
            return StoredValue(try MessageProperties.value(of: properties, in: rules.context.arena))
        } catch {
            return .object([])
        }
    }
}
