import Buffers
import MQTTCodec
import NIOCore

/// What a client does besides staying connected.
protocol ClientRole: AnyObject {
    /// The broker has accepted the CONNECT.
    /// - Returns: whether the client is established without a further answer.
    func start(_ connection: ClientConnection, limits: Properties) throws -> Bool
    /// Handles a packet other than CONNACK, PINGRESP and DISCONNECT. Answers go to the connection's `output`.
    /// - Returns: whether the packet establishes the client.
    func receive(_ header: FrameHeader, body: Bytes, on connection: ClientConnection, now: Nanoseconds) throws -> Bool
    func writabilityChanged()
}

/// One MQTT connection: CONNECT, framing, keep alive and DISCONNECT. It does not reconnect.
///
/// Owned by the run's event loop.
final class ClientConnection: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Event {
        case established(after: Nanoseconds)
        case failed(String)
        case dropped(String)
        /// The packets of one read have been handled.
        case read
    }

    /// What all connections of a run share. Each one empties `output` before another one writes.
    final class Shared {
        let clock = RunClock()
        let output = OutputBuffer(capacity: 1 << 17)
        fileprivate var outgoing = ByteBuffer()
        var notify: (Event) -> Void = { _ in }
    }

    private enum State { case connecting, starting, established, closed }

    static var setupTimeout: Nanoseconds { 20_000_000_000 }
    /// Bytes of acknowledgements that may queue for a broker that does not read.
    private static var maxBacklog: Int { 4 << 20 }

    let version: ProtocolVersion
    let output: OutputBuffer
    private(set) var unansweredPings = 0
    /// Whether the broker has made a session for it.
    private(set) var wasAccepted = false
    private let shared: Shared
    private let role: (any ClientRole)?
    private let connect: ConnectPacket
    private let openTime: Nanoseconds
    private var state = State.connecting
    private var channel: (any Channel)?
    private var context: ChannelHandlerContext?
    /// The start of an incomplete packet; MQTT bounds it at 256 MiB.
    private let partial = OutputBuffer(capacity: 16)
    private var keepAlive: Nanoseconds
    private var lastWrite = Nanoseconds(0)
    /// When a ping was sent after which nothing has arrived.
    private var silentSince: Nanoseconds?
    private var backlog = 0

    init(_ connect: ConnectPacket, role: (any ClientRole)?, shared: Shared) {
        self.connect = connect
        self.role = role
        self.shared = shared
        version = connect.version
        output = shared.output
        keepAlive = Int(connect.keepAlive) * 1_000_000_000
        openTime = shared.clock.now
    }

    var clientID: String { connect.clientID }
    var isEstablished: Bool { state == .established }
    var isWritable: Bool { state == .established && channel?.isWritable == true }

    /// - Returns: false, after closing the channel, if the connection has ended in the meantime.
    func attach(_ channel: any Channel) -> Bool {
        guard state != .closed else {
            channel.close(promise: nil)
            return false
        }
        self.channel = channel
        channel.closeFuture.whenComplete { [self] _ in
            let step = state == .connecting ? "See its log. \(Advice.checkListener)" : "See its log."
            fail(BenchError("The broker closed the connection. \(step)"))
        }
        return true
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        connect.encode(to: output)
        flush(now: shared.clock.now)
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { fail(error) }
    func channelWritabilityChanged(context: ChannelHandlerContext) { role?.writabilityChanged() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let now = shared.clock.now
        silentSince = nil
        do {
            try Self.unwrapInboundIn(data).withUnsafeReadableBytes { bytes in
                if partial.isEmpty {
                    partial.append(Bytes(rebasing: bytes[try parse(bytes, now: now)...]))
                } else {
                    partial.append(bytes)
                    partial.consume(try parse(partial.bytes, now: now))
                }
            }
            flush(now: now)
        } catch {
            output.removeAll()
            fail(error)
        }
        shared.notify(.read)
    }

    /// Sends `output` in one write.
    func flush(now: Nanoseconds) {
        guard !output.isEmpty else { return }
        guard let context else { return output.removeAll() }
        backlog = context.channel.isWritable ? 0 : backlog + output.count
        shared.outgoing.clear(minimumCapacity: output.count)
        shared.outgoing.writeBytes(output.bytes)
        output.removeAll()
        lastWrite = now
        context.writeAndFlush(Self.wrapOutboundOut(shared.outgoing), promise: nil)
        if backlog > Self.maxBacklog { fail(BenchError("The broker does not read acknowledgements. See its log.")) }
    }

    func ping(now: Nanoseconds) {
        unansweredPings += 1
        silentSince = silentSince ?? now
        PingEncoder.appendRequest(to: output)
        flush(now: now)
    }

    /// Enforces the set-up timeout and the keep alive. [MQTT-3.1.2-20]
    func checkTimers(now: Nanoseconds) {
        if state == .connecting || state == .starting, now - openTime > Self.setupTimeout {
            let seconds = Self.setupTimeout / 1_000_000_000
            return fail(BenchError("The broker did not answer within \(seconds) s. \(Advice.checkListener)"))
        }
        guard state == .established, keepAlive > 0 else { return }
        if let silentSince, now - silentSince > max(keepAlive, Self.setupTimeout) {
            fail(BenchError("The broker did not answer a ping. It is overloaded or unreachable."))
        } else if now - lastWrite > keepAlive / 4 * 3 - 250_000_000 {
            ping(now: now)
        }
    }

    func fail(_ error: any Error) {
        guard state != .closed else { return }
        let (wasEstablished, reason) = (isEstablished, Advice.explain(error))
        state = .closed
        channel?.close(promise: nil)
        shared.notify(wasEstablished ? .dropped(reason) : .failed(reason))
    }

    /// - Returns: a future that completes when the socket is closed.
    func disconnect() -> EventLoopFuture<Void>? {
        let wasEstablished = isEstablished
        state = .closed
        if wasEstablished {
            Packet.disconnect(DisconnectPacket()).encode(to: output, version: version)
            flush(now: shared.clock.now)
        }
        channel?.close(promise: nil)
        return channel?.closeFuture
    }

    /// - Returns: the length of the complete packets at the start of `bytes`.
    private func parse(_ bytes: Bytes, now: Nanoseconds) throws -> Int {
        var offset = 0
        while state != .closed, let header = try FrameHeader.read(Bytes(rebasing: bytes[offset...]), version: version) {
            guard state != .connecting || header.type == .connack else {
                throw BenchError("The answer is not an MQTT CONNACK. \(Advice.checkListener)")  // [MQTT-3.2.0-1]
            }
            let start = offset + header.headerLength
            guard start + header.remainingLength <= bytes.count else { break }
            offset = start + header.remainingLength
            try handle(header, body: Bytes(rebasing: bytes[start..<offset]), now: now)
        }
        return state == .closed ? bytes.count : offset
    }

    private func handle(_ header: FrameHeader, body: Bytes, now: Nanoseconds) throws {
        switch header.type {
        case .pingresp: unansweredPings = max(0, unansweredPings - 1)
        case .connack, .disconnect:
            // A broker without MQTT 5 refuses it in the format of 3.1.1.
            let format = header.type == .connack && body.count == 2 && body[1] == 1 ? .v311 : version
            switch try Packet.decode(header: header, body: body, version: format, from: .server) {
            case .connack(let connack) where state == .connecting: try accept(connack, now: now)
            case .disconnect(let packet):
                throw BenchError("The broker disconnected the client: \(packet.reason.eventName). See its log.")
            default: throw BenchError("The broker sent a second CONNACK.")  // [MQTT-3.2.0-2]
            }
        default:
            if try role?.receive(header, body: body, on: self, now: now) == true { establish(now: now) }
        }
    }

    private func accept(_ connack: ConnackPacket, now: Nanoseconds) throws {
        guard !connack.reason.isError else { throw BenchError(Advice.explain(refusal: connack.reason)) }
        // [MQTT-3.2.2-21]
        if let seconds = connack.properties.serverKeepAlive { keepAlive = Int(seconds) * 1_000_000_000 }
        state = .starting
        wasAccepted = true
        if try role?.start(self, limits: connack.properties) ?? true { establish(now: now) }
    }

    private func establish(now: Nanoseconds) {
        guard state == .starting else { return }
        state = .established
        shared.notify(.established(after: now - openTime))
    }
}
