import Buffers
import Listeners
import MQTTCodec

/// Keeps a publisher connected while a full sink pauses it. Confined to its shard. [MQTT-3.12.4-1] [MQTT3-3.12.4-1]
///
/// The client's PINGREQ follows messages that cannot be handled yet. So its input is read into a buffer, where each PINGREQ is
/// answered and nothing else is handled. When that buffer fills, a PINGREQ may be far behind in the unread input. The client
/// then gets a PINGRESP at intervals until all its input has been read, also between pauses. [~MQTT5 §3.13]
final class ReadAhead {
    /// Reading ahead begins when a pause has lasted this many milliseconds.
    static let delay: Int64 = 250
    /// Some clients wait only a few seconds for a PINGRESP, whatever their keep alive is.
    private static let maxInterval: Int64 = 2000
    private static let maxBytes = (connection: 1 << 20, shard: 8 << 20)

    /// ``check(isPaused:readsResponses:)`` is due at this time, in monotonic milliseconds.
    var checkAt: Int64
    /// Why the peer has ended the connection, after the buffered input.
    private(set) var endReason: String?
    /// Whether input goes to ``append(_:)``. Otherwise the buffer is empty.
    private(set) var isBuffering = false

    private let transport: Transport
    private let reader: PacketReader
    private let writer: PacketWriter
    private let context: ShardContext
    /// The checks are this many milliseconds apart.
    private let interval: Int64
    /// No PINGREQ is expected before this time, which is half a keep alive into the connection. An unrequested PINGRESP
    /// resets a client that has closed with data still to send, as a script does, and that data is lost.
    private let firstPingAt: Int64
    private var buffer = OutputBuffer(capacity: 0)
    private var pings = PingCounter()
    /// The PINGREQs that have been answered and not parsed.
    private var answered = 0
    /// The buffer has reached its own limit or the shard's, and each check since has found unread input.
    private var isBehind = false
    private var lastResponseAt: Int64

    /// - Parameter keepAliveTimeout: see ``ConnectTerms/keepAliveTimeout``.
    init(
        _ transport: Transport, _ reader: PacketReader, _ writer: PacketWriter, keepAliveTimeout: Int64,
        acceptedAt: Int64, context: ShardContext
    ) {
        (self.transport, self.reader, self.writer, self.context) = (transport, reader, writer, context)
        let hasKeepAlive = keepAliveTimeout > 0
        firstPingAt = hasKeepAlive ? acceptedAt + keepAliveTimeout / 3 : .max
        interval = hasKeepAlive ? min(keepAliveTimeout / 6, Self.maxInterval) : Self.maxInterval
        checkAt = context.now + Self.delay
        lastResponseAt = context.now
    }

    deinit { context.readAheadBytes -= buffer.count }

    /// Whether the client has sent more than PINGREQs that have their answers.
    var hasUnhandledInput: Bool { buffer.count + reader.pendingBytes > 2 * answered }

    /// Whether the connection no longer needs it, unless a sink pauses the client again.
    var isSpent: Bool { !isBuffering && !isBehind && answered == 0 }

    private var hasRoom: Bool {
        buffer.count < Self.maxBytes.connection && context.readAheadBytes < Self.maxBytes.shard
    }

    /// - Parameters:
    ///   - isPaused: a sink pauses the client.
    ///   - readsResponses: the client reads what the broker sends.
    func check(isPaused: Bool, readsResponses: Bool) {
        checkAt = context.now + interval
        guard readsResponses, endReason == nil else { return }
        if isPaused { fillBuffer() }
        isBehind = isBehind && transport.hasUnreadInput()
        // A peer that has closed would answer with a reset, which discards its unread messages.
        guard isBehind, context.now >= firstPingAt, context.now - lastResponseAt >= interval, !transport.hasPeerEnded()
        else {
            return
        }
        writeResponse()
    }

    func append(_ bytes: Bytes) {
        buffer.append(bytes)
        context.readAheadBytes += bytes.count
        respond(to: pings.count(in: bytes))
        guard !hasRoom else { return }
        isBehind = true
        transport.pauseReading()
    }

    /// Keeps the connection until its input is handled, as if the end had not been read.
    /// - Returns: false if there is no such input, or if the transport reports the end again because it has broken.
    func postponeEnd(_ reason: String) -> Bool {
        guard isBuffering, endReason == nil, hasUnhandledInput else { return false }
        endReason = reason
        transport.pauseReading()
        return true
    }

    /// Removes the oldest input.
    /// - Returns: nil if there is none. Input is no longer buffered then.
    func take(maxBytes: Int) -> [UInt8]? {
        let part = Array(buffer.bytes.prefix(maxBytes))
        buffer.consume(part.count)
        context.readAheadBytes -= part.count
        guard part.isEmpty else { return part }
        if exchange(&isBuffering, with: false) { buffer = OutputBuffer(capacity: 0) }
        return nil
    }

    /// - Returns: whether the PINGREQ that is being parsed has had its PINGRESP.
    func takeAnswer() -> Bool {
        guard answered > 0 else { return false }
        answered -= 1
        return true
    }

    private func fillBuffer() {
        if !exchange(&isBuffering, with: true) {
            pings = PingCounter()
            respond(to: pings.count(in: reader.pendingInput) - answered)
        }
        if hasRoom { transport.resumeReading() } else { isBehind = true }
    }

    private func respond(to count: Int) {
        for _ in 0..<max(0, count) {
            answered += 1
            writeResponse()
        }
    }

    private func writeResponse() {
        writer.write(.pingresp) { PingEncoder.appendResponse(to: $0) }
        lastResponseAt = context.now
    }
}

/// Finds the PINGREQs in a stream that begins with a packet.
private struct PingCounter {
    private var header: [UInt8] = []
    /// The bytes up to the next header.
    private var skipped = 0

    /// - Parameter bytes: they follow those of the last call.
    mutating func count(in bytes: Bytes) -> Int {
        var (offset, count) = (0, 0)
        while skipped < bytes.count - offset {
            offset += exchange(&skipped, with: 0)
            header.append(bytes[offset])
            offset += 1
            do {
                guard let frame = try header.withUnsafeBytes({ try FrameHeader.read($0) }) else { continue }
                if frame.type == .pingreq, frame.remainingLength == 0 { count += 1 }
                skipped = frame.remainingLength
            } catch {
                // The parser reports the malformed header when it gets there.
                skipped = .max
            }
            header.removeAll(keepingCapacity: true)
        }
        skipped -= bytes.count - offset
        return count
    }
}
