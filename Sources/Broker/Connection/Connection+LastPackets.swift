import Buffers
import MQTTCodec

/// What a transport still had when it ended.
final class LastBytes {
    let reason: String
    let unread = OutputBuffer(capacity: 0)

    init(reason: String) { self.reason = reason }
}

/// Connections whose clients have gone while packets of theirs still wait: for a rate, a decision, their session, or room. Confined to its shard.
struct UnfinishedConnections {
    /// Milliseconds that they have. The will of who sent no DISCONNECT is so much later at most.
    private static let patience: Int64 = 30_000
    /// Of all of them, since they count for no listener any more. Beyond it what waits is lost; none of it was acknowledged.
    static let mostBytes = 64 << 20
    private static let connectionBytes = 4096

    private var entries: [(connection: Connection, bytes: Int, until: Int64)] = []
    private var bytes = 0

    /// - Returns: false when there is no room.
    mutating func add(_ connection: Connection, holding held: Int, now: Int64) -> Bool {
        let size = held + Self.connectionBytes
        // Strangers leave room for clients that are known.
        let most = connection.phase == .authenticating ? Self.mostBytes / 4 : Self.mostBytes
        guard bytes + size <= most else { return false }
        bytes += size
        entries.append((connection, size, now + Self.patience))
        return true
    }

    /// Forgets those that have ended.
    /// - Returns: those whose time is up.
    mutating func sweep(now: Int64) -> [Connection] {
        entries.removeAll { $0.connection.phase == .closed }
        bytes = entries.reduce(0) { $0 + $1.bytes }
        return entries.prefix { $0.until <= now }.map(\.connection)
    }
}

/// What a client has sent before it went counts, also when it was not read from just then: its last messages, and the DISCONNECT that takes
/// back its will.
extension Connection {
    /// The other end has closed the connection, or it broke.
    func peerEnded(_ reason: String) {
        // A client need not wait for its CONNACK. [MQTT5 §3.1.4]
        let isEntering = phase == .authenticating || phase == .awaitingSession
        guard phase == .connected || isEntering, !isPausedByBacklog else { return transportClosed(reason) }
        guard lastBytes == nil else { return }
        let last = LastBytes(reason: reason)
        transport.readRest(into: last.unread)
        let waiting = last.unread.count + (pending?.count ?? 0)
        guard waiting > 0, shard.unfinished.add(self, holding: waiting + backlog, now: shard.now) else {
            return transportClosed(reason)
        }
        lastBytes = last
        // Messages wait in its session from now on, and those of groups go to other members.
        highWaterMark = 0
        if let session {
            session.setOnline(false)
            shard.router.advertise(session)
        }
        transport.close()
        shard.resumeReading(self)
    }

    /// ``Endpoints/number`` when the client has gone; nil while it is there. May ask the system.
    var numberIfAbandoned: UInt64? { lastBytes != nil || transport.hasPeerEnded() ? endpoints.number : nil }

    /// Whether the client has gone while it was authenticated, with nothing behind its CONNECT, and to let it in could do harm: by its will,
    /// or to its session on some node. Others may have ended their side alone, and wait for the CONNACK. May ask the system.
    func isGivenUp(_ packet: ConnectPacket) -> Bool {
        guard lastBytes == nil, pending?.isEmpty ?? true else { return false }
        let mayHarm =
            packet.will != nil || shard.node.registry.find(packet.clientID) != nil
            || shard.links?.hub.sessions.isFree(packet.clientID) == false
        return mayHarm && transport.isExhausted()
    }

    /// Ends a connection that its client has given up for a newer one, which has the session.
    func giveWay(_ packet: ConnectPacket) {
        shard.lines.info(
            "A client has given up a connection for a newer one before it was let in; what it has sent is dropped.",
            metadata: ["client.id": "\(packet.clientID.escaped)", "client.peer": "\(endpoints.peerName)"])
        endAbandoned()
    }

    /// Nothing more is read of a client that has gone.
    func endAbandoned() { transportClosed(lastBytes?.reason ?? "tcp_closed") }

    /// As much in a turn as a socket gives, so that rates and back-pressure hold.
    func readOn(_ last: LastBytes) {
        guard !last.unread.isEmpty else { return endAbandoned() }
        let part = Bytes(rebasing: last.unread.bytes.prefix(64 * 1024))
        receive(part)
        last.unread.consume(part.count)
        shard.resumeReading(self)
    }
}
