import Buffers
import Listeners
import MQTTCodec

/// The receiving half of a connection: splits bytes into packets, in place where it can. Confined to its shard.
final class PacketReader {
    /// What the transport still had when its peer closed.
    struct Remainder {
        let reason: String
        let detail: String?
        let bytes = OutputBuffer(capacity: 0)
    }

    /// The most bytes that one socket read gives.
    static let readSize = 64 * 1024

    /// A connection keeps the limit that it began with, which its client may have been told.
    let maxPacketSize: Int
    var remainder: Remainder?
    private(set) var traffic = ConnectionTraffic()
    /// Monotonic milliseconds at which the client last showed that it is alive.
    private(set) var lastActivity: Int64
    /// A packet handler is running, and the packets after it are parsed when it returns.
    private(set) var isParsing = false

    private let context: ShardContext
    /// An incomplete packet, or packets that arrived while parsing was paused.
    private var pending: OutputBuffer?

    init(context: ShardContext) {
        self.context = context
        maxPacketSize = context.settings.maxPacketSize
        lastActivity = context.now
    }

    var pendingBytes: Int { pending?.count ?? 0 }
    /// It begins with a packet, and is valid until the next call.
    var pendingInput: Bytes { pending?.bytes ?? Bytes(start: nil, count: 0) }

    /// Whether a whole packet, or the remainder of a closed connection, waits to be parsed.
    var hasUnparsedPacket: Bool {
        if remainder != nil { return true }
        // The parser reports a malformed header when it gets there.
        guard let pending, let header = try? FrameHeader.read(pending.bytes, version: .v311) else { return false }
        return pending.count >= header.headerLength + header.remainingLength
    }

    func markActivity() { lastActivity = context.now }

    @inline(__always)
    func countMessage(qos: UInt8) { traffic.countMessage(qos: qos) }

    @inline(__always)
    func receive(_ bytes: Bytes, for connection: Connection) {
        traffic.countTransfer(bytes: bytes.count)
        if let pending {
            // A transport may read a paused socket when a write fails, while the peer keeps filling it.
            guard pending.count < maxPacketSize + ConnectionTable.maxAbandonedBytes else {
                return connection.abort("tcp_closed")
            }
            pending.append(bytes)
            if connection.parsesPackets { parsePending(for: connection) }
        } else if connection.parsesPackets {
            let parsed = parse(bytes, for: connection)
            if parsed < bytes.count, !connection.state.hasEnded { keep(Bytes(rebasing: bytes[parsed...])) }
        } else {
            keep(bytes)
        }
        // Each KiB of a large packet counts as activity, since the packet may take longer than the keep alive. Single
        // bytes do not, or a client could stay connected without ever completing a packet.
        if let pending, pending.count >> 10 != max(0, pending.count - bytes.count) >> 10 { markActivity() }
    }

    func parsePending(for connection: Connection) {
        guard let buffer = pending else { return }
        // A packet may close the connection, which must not return the buffer to the pool while it is parsed.
        pending = nil
        buffer.consume(parse(buffer.bytes, for: connection))
        if buffer.isEmpty || connection.state.hasEnded { context.buffers.giveBack(buffer) } else { pending = buffer }
    }

    /// Receives as much of the remainder as one socket read would, so that rate limits and back-pressure apply.
    /// - Returns: false if nothing was left.
    func receiveRemainder(for connection: Connection) -> Bool {
        guard let unread = remainder?.bytes, !unread.isEmpty else { return false }
        let part = Bytes(rebasing: unread.bytes.prefix(Self.readSize))
        connection.receive(part)
        unread.consume(part.count)
        return true
    }

    func discardPending() {
        guard let buffer = pending else { return }
        pending = nil
        context.buffers.giveBack(buffer)
    }

    private func keep(_ bytes: Bytes) {
        let buffer = context.buffers.take()
        buffer.append(bytes)
        pending = buffer
    }

    /// Handles the whole packets at the start. [MQTT-3.1.2-22] [MQTT3-3.1.2-24]
    /// - Returns: their size in bytes.
    private func parse(_ bytes: Bytes, for connection: Connection) -> Int {
        var offset = 0
        var current: PacketType?
        isParsing = true
        do throws(ProtocolViolation) {
            while connection.parsesPackets {
                let rest = Bytes(rebasing: bytes[offset...])
                let state = connection.state
                current = nil
                // The version is not known before CONNECT.
                let version = state == .awaitingConnect ? ProtocolVersion.v311 : connection.version
                guard let header = try FrameHeader.read(rest, version: version) else { break }
                current = header.type
                let size = header.headerLength + header.remainingLength
                if size > sizeLimit(in: state) {
                    throw tooLarge(size, Bytes(rebasing: rest[header.headerLength...]), in: state)
                }
                if state != .connected { try Self.checkHandshakePacket(header.type, in: state) }
                guard rest.count >= size else { break }
                offset += size
                context.counters.received(header.type)
                traffic.packets &+= 1
                try connection.handle(header, body: Bytes(rebasing: rest[header.headerLength..<size]))
                if connection.pauseReasons.containsAny(of: .repeatsPacket) {
                    offset -= size
                    context.counters.putBack(header.type)
                    traffic.packets -= 1
                }
            }
        } catch {
            if let current { context.counters.failed(current) }
            let isConnect = current == .connect && connection.state == .awaitingConnect
            connection.fail(error, connect: isConnect ? ConnectPacket(startOf: bytes) : nil)
        }
        isParsing = false
        if offset > 0 { markActivity() }
        return offset
    }

    /// An unauthenticated client gets a lower limit.
    @inline(__always)
    private func sizeLimit(in state: ConnectionState) -> Int {
        state == .connected ? maxPacketSize : min(maxPacketSize, ListenerContext.maximumConnectSize)
    }

    private func tooLarge(_ size: Int, _ body: Bytes, in state: ConnectionState) -> ProtocolViolation {
        var violation = ProtocolViolation(
            .packetTooLarge, clause: "MQTT-3.1.2-24",
            "The packet size of \(size) bytes exceeds the maximum of \(sizeLimit(in: state)).")
        // A client whose first bytes show MQTT 5 gets a CONNACK.
        if state == .awaitingConnect, body.starts(with: [0, 4] + "MQTT".utf8 + [5]) { violation.connackVersion = .v5 }
        return violation
    }

    /// The first packet is CONNECT, and only AUTH and DISCONNECT follow before CONNACK. [MQTT3-3.1.0-1] [MQTT-3.1.2-30]
    private static func checkHandshakePacket(_ type: PacketType, in state: ConnectionState) throws(ProtocolViolation) {
        if state == .awaitingConnect {
            guard type != .connect else { return }
            throw ProtocolViolation(.protocolError, clause: "MQTT-3.1.0-1", "The first packet was not CONNECT.")
        }
        guard type != .auth, type != .disconnect else { return }
        throw ProtocolViolation(
            .protocolError, clause: "MQTT-3.1.2-30", "Only AUTH may be sent before the CONNACK.")
    }
}
