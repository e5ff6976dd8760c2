import Access
import MQTTCodec

/// The start or the end of a connection, with all that rules and `$SYS` subscribers are told of it. [ADR-0067]
struct PresenceEvent {
    struct Start {
        let keepAlive: UInt16
        let isCleanStart: Bool
        /// Seconds.
        let expiryInterval: UInt32
        let properties: Properties
        let receiveMaximum: Int
        let isBridge: Bool
        let mountpoint: String
        /// Another node has reported the connection as ended, although it is open.
        var isRepeated = false
    }

    struct End {
        let reason: String
        /// What the client did wrong.
        var detail: String?
        var properties = Properties()
        /// Milliseconds since 1970.
        let at: Int64
    }

    enum Change {
        case start(Start)
        case end(End)

        /// The end of a connection whose node could not report it.
        static func lost(at wall: Int64) -> Change { .end(End(reason: "node_down", at: wall)) }
    }

    let change: Change
    let connection: ConnectionSummary
    let clientID: String
    let username: String?
    let attributes: ClientAttributes?

    /// Nil for an end.
    var start: Start? { if case .start(let start) = change { start } else { nil } }
}

extension PresenceEvent {
    init(_ change: Change, of connection: ConnectionSummary, in session: Session) {
        self.init(
            change: change, connection: connection, clientID: session.clientID, username: session.username,
            attributes: session.access?.attributes)
    }
}
