import Listeners
import MQTTCodec

/// A connection, as sessions see it when they are opened, taken over or ended. Messages go through its ``PacketWriter``
/// instead. Confined to the connection's shard.
protocol SessionClient: AnyObject {
    var endpoints: Endpoints { get }
    /// The authenticated user; nil for an anonymous client.
    var owner: String? { get }
    /// Empty if it has none.
    var mountpoint: String { get }
    var summary: ConnectionSummary { get }
    var isAwaitingSession: Bool { get }
    /// ``Endpoints/number`` if the peer has closed the connection; otherwise nil. May make a system call.
    var numberIfAbandoned: UInt64? { get }

    /// Attaches the session, which is on the connection's shard, and sends CONNACK.
    func enter(_ session: Session, isPresent: Bool)
    /// Sends a CONNACK with an error and closes.
    func refuse(_ reason: ReasonCode, _ packet: ConnectPacket?)
    /// The session belongs to another user.
    func refuseSession(_ packet: ConnectPacket)
    /// The client has abandoned this connection for a later one, which has the session.
    func dropAsStale(_ packet: ConnectPacket)
    /// Whether a takeover has to wait, because packets that this connection has received are not handled yet. They may be
    /// the client's last messages, and the DISCONNECT that withdraws its will. May make a system call.
    /// - Parameter timeout: the longest wait in milliseconds, for a connection that is paused or keeps sending.
    func delaysTakeover(timeout: Int64) -> Bool
    /// - Parameter code: for the DISCONNECT to an MQTT 5 client.
    func close(reason: String, code: ReasonCode?)
}

/// The part of a session that comes from the session log, which ``SessionHolder`` owns.
protocol PersistedSession: AnyObject {
    /// Whether messages are still to be sent or resent.
    var hasWaiting: Bool { get }
    var queuedCount: Int { get }
    /// This is false from a session's grant until the leader has reported the length of its queue.
    var isCounted: Bool { get }
    /// Messages that were in flight on an earlier connection.
    var resendCount: Int { get }
    /// Messages below this position of the queue may have been sent.
    var sentBelow: UInt64 { get }
}
