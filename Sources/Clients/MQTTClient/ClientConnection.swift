package import Buffers
import Glibc
package import MQTTCodec
package import NIOCore

/// What a client does besides staying connected.
package protocol ClientRole: AnyObject {
    /// The broker has accepted the CONNECT.
    /// - Returns: whether the client is established without a further answer.
    func start(_ connection: ClientConnection, limits: Properties) throws -> Bool
    /// Handles a packet other than CONNACK, PINGRESP and DISCONNECT. Answers go to the connection's `output`.
    /// - Returns: whether the packet establishes the client.
    func receive(_ header: FrameHeader, body: Bytes, on connection: ClientConnection, now: Nanoseconds) throws -> Bool
    func writabilityChanged()
    func pingAnswered()
}

extension ClientRole {
    package func pingAnswered() {}
}

/// One MQTT connection: CONNECT, framing, keep alive and DISCONNECT. It does not reconnect.
///
/// `@unchecked Sendable`: it is confined to its channel's event loop.
package final class ClientConnection: ChannelInboundHandler, @unchecked Sendable {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    package enum Event {
        case established(after: Nanoseconds)
        case failed(ClientError)
        case dropped(ClientError)
        /// The packets of one read have been handled.
        case read
    }

    /// What connections on one event loop may share. Each one empties `output` before another one writes.
    package final class Shared {
        package let clock = ClientClock()
        package let output = OutputBuffer(capacity: 1 << 17)
        fileprivate var outgoing = ByteBuffer()
        package var notify: (Event) -> Void = { _ in }

        package init() {}
    }

    private enum State { case connecting, starting, established, closed }

    /// Bytes of acknowledgements that may queue for a broker that does not read.
    private static var maxBacklog: Int { 4 << 20 }
    private static var onlineIdentifier: UInt16 { .max }

    package let version: ProtocolVersion
    package let output: OutputBuffer
    package private(set) var unansweredPings = 0
    /// Whether the broker has made a session for it.
    package private(set) var wasAccepted = false
    /// Whether the broker has continued an earlier session.
    package private(set) var isSessionPresent = false
    /// The bytes that the peer's host has acknowledged.
    private(set) var sentBytes = 0
    /// The bytes that have arrived while answers had to wait behind them: during the set-up, or within a large packet.
    private(set) var blockingBytes = 0
    /// From the start of connecting until the CONNACK, and then the longest silence until it is established.
    let setupTimeout: Nanoseconds
    var isWaitingForProxy = false
    /// See ``PingSchedule``.
    package var reliesOnPings = false
    private let shared: Shared
    private let role: (any ClientRole)?
    private let connect: ConnectPacket
    /// The message that corrects the will.
    private let online: PublishPacket?
    private let openTime: Nanoseconds
    private var setupProgress: Nanoseconds
    private var isRoleReady = false
    private var isOnlineInflight = false
    private var meter = TrafficMeter()
    /// Since the last measurement.
    private var hasRead = false
    private var state = State.connecting
    private var channel: (any Channel)?
    private var context: ChannelHandlerContext?
    /// The start of an incomplete packet; MQTT bounds it at 256 MiB.
    private let partial = OutputBuffer(capacity: 16)
    private var keepAlive: Nanoseconds
    private var lastWrite = Nanoseconds(0)
    /// When a ping was sent after which nothing has moved.
    private var silentSince: Nanoseconds?
    private var backlog = 0
    private var isReading = true
    private var hasWritten = false

    package init(
        _ connect: ConnectPacket, role: (any ClientRole)?, shared: Shared, setupTimeout: Nanoseconds = 20_000_000_000,
        onlinePayload: [UInt8]? = nil
    ) {
        self.setupTimeout = setupTimeout
        self.connect = connect
        self.role = role
        self.shared = shared
        version = connect.version
        output = shared.output
        keepAlive = Int(connect.keepAlive) * 1_000_000_000
        openTime = shared.clock.now
        setupProgress = openTime
        online = connect.will.flatMap { will in
            onlinePayload.map { PublishPacket(topic: will.topic, payload: $0, qos: will.qos, isRetained: will.retain) }
        }
    }

    package var now: Nanoseconds { shared.clock.now }
    package var clientID: String { connect.clientID }
    package var isEstablished: Bool { state == .established }
    package var isWritable: Bool { state == .established && channel?.isWritable == true }

    /// - Returns: false, after closing the channel, if the connection has ended in the meantime.
    func attach(_ channel: any Channel) -> Bool {
        guard state != .closed else {
            channel.close(promise: nil)
            return false
        }
        self.channel = channel
        channel.closeFuture.whenComplete { [self] _ in
            fail(ClientError.closed(wasAccepted: wasAccepted))
        }
        return true
    }

    package func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        connect.encode(to: output)
        flush(now: shared.clock.now)
    }

    package func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }
    package func errorCaught(context: ChannelHandlerContext, error: any Error) { fail(error) }
    package func channelWritabilityChanged(context: ChannelHandlerContext) { role?.writabilityChanged() }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let now = shared.clock.now
        silentSince = nil
        hasRead = true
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
    package func flush(now: Nanoseconds) {
        guard !output.isEmpty else { return }
        guard let context else { return output.removeAll() }
        backlog = context.channel.isWritable ? 0 : backlog + output.count
        shared.outgoing.clear(minimumCapacity: output.count)
        shared.outgoing.writeBytes(output.bytes)
        output.removeAll()
        lastWrite = now
        hasWritten = true
        context.writeAndFlush(Self.wrapOutboundOut(shared.outgoing), promise: nil)
        guard backlog > Self.maxBacklog else { return }
        measureTraffic(now: now)
        if backlog > Self.maxBacklog { fail(ClientError.notReading) }
    }

    package func ping(now: Nanoseconds) {
        unansweredPings += 1
        silentSince = silentSince ?? now
        PingEncoder.appendRequest(to: output)
        flush(now: now)
    }

    /// Back-pressure. Pings are still sent while it does not read.
    package func setReading(_ reads: Bool) {
        guard exchange(&isReading, with: reads) != reads else { return }
        silentSince = nil
        if state == .starting { setupProgress = now }
        do { try channel?.syncOptions?.setOption(.autoRead, value: reads) } catch { fail(error) }
    }

    /// For a client that has read some answers, and writes again only after more. Mosquitto uses Nagle's algorithm, so it holds
    /// them back until TCP acknowledges the first. The system would delay that for 40 ms; a short delay gets them in one read.
    package func expectMore() {
        guard state == .established, exchange(&hasWritten, with: false) else { return }
        channel?.eventLoop.scheduleTask(in: .microseconds(200)) { [self] in
            guard state == .established else { return }
            do { try channel?.syncOptions?.setOption(.tcpOption(.init(rawValue: TCP_QUICKACK)), value: 1) } catch {
                fail(error)
            }
        }
    }

    /// Counts the bytes that have moved since the last call as progress. It costs a system call, and is meant to run
    /// twice a second.
    func measureTraffic(now: Nanoseconds) {
        let sample = meter.sample(channel)
        let isInsidePacket = !exchange(&hasRead, with: false) || !partial.isEmpty
        sentBytes += sample.sent
        if sample.isReceiving, isInsidePacket || state == .starting { blockingBytes += sample.received }
        backlog = max(0, backlog - sample.sent)
        if state == .starting, sample.isReceiving { setupProgress = now }
        if silentSince != nil, sample.isReceiving || sample.isSending { silentSince = now }
    }

    /// Enforces the set-up timeout and the keep alive. [MQTT-3.1.2-20]
    package func checkTimers(now: Nanoseconds) {
        if isOverdue(now: now) {
            return fail(
                isEstablished ? ClientError.pingTimeout : .setupTimeout(seconds: max(1, setupTimeout / 1_000_000_000)))
        }
        guard state == .starting || state == .established, let pings else { return }
        if now - lastWrite > pings.interval { ping(now: now) }
    }

    private var pings: PingSchedule? { PingSchedule(keepAlive: keepAlive, reliesOnPings: reliesOnPings) }

    private func isOverdue(now: Nanoseconds) -> Bool {
        switch state {
        case .connecting, .starting: isReading && now - setupProgress > setupTimeout
        case .established: isReading && now - (silentSince ?? now) > max(pings?.timeout ?? .max, setupTimeout)
        case .closed: false
        }
    }

    package func fail(_ error: any Error) {
        guard state != .closed else { return }
        let wasEstablished = isEstablished
        let reason = isWaitingForProxy ? ClientError(error).atProxy : ClientError(error)
        state = .closed
        channel?.close(promise: nil)
        shared.notify(wasEstablished ? .dropped(reason) : .failed(reason))
    }

    /// DISCONNECT discards the will. [MQTT-3.14.4-3]
    /// - Parameter isFinal: whether no connection follows. An online message must not outlast the last one, so the
    ///   broker is then left to publish the will.
    /// - Returns: a future that completes when the socket is closed.
    package func disconnect(isFinal: Bool = false) -> EventLoopFuture<Void>? {
        let wasOpen = exchange(&state, with: .closed) != .closed
        if wasOpen, wasAccepted || connect.will != nil, !isFinal || online == nil {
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
                throw ClientError.notMQTT  // [MQTT-3.2.0-1]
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
        case .pingresp:
            unansweredPings = max(0, unansweredPings - 1)
            role?.pingAnswered()
        case .connack, .disconnect:
            // A broker without MQTT 5 refuses it in the format of 3.1.1.
            let format = header.type == .connack && body.count == 2 && body[1] == 1 ? .v311 : version
            switch try Packet.decode(header: header, body: body, version: format, from: .server) {
            case .connack(let connack) where state == .connecting: try accept(connack, now: now)
            case .disconnect(let packet): throw ClientError.disconnected(packet.reason)
            default: throw ClientError.violation("A second CONNACK arrived.")  // [MQTT-3.2.0-2]
            }
        case .puback
        where isOnlineInflight && body.count >= 2
            && body.loadUnaligned(as: UInt16.self).bigEndian == Self.onlineIdentifier:
            let reason = ReasonCode(rawValue: body.count > 2 ? body[2] : 0)
            guard !reason.isError else { throw ClientError.onlineRefused(reason) }
            isOnlineInflight = false
            establish(now: now)
        default:
            setupProgress = now
            guard try role?.receive(header, body: body, on: self, now: now) == true else { return }
            isRoleReady = true
            establish(now: now)
        }
    }

    private func accept(_ connack: ConnackPacket, now: Nanoseconds) throws {
        guard !connack.reason.isError else { throw ClientError.refused(connack.reason) }
        // [MQTT-3.2.2-21]
        if let seconds = connack.properties.serverKeepAlive { keepAlive = Int(seconds) * 1_000_000_000 }
        state = .starting
        wasAccepted = true
        isSessionPresent = connack.sessionPresent
        setupProgress = now
        isRoleReady = try role?.start(self, limits: connack.properties) ?? true
        publishOnline(limits: connack.properties)
        establish(now: now)
    }

    /// After the role's SUBSCRIBE, so that whoever sees it can send commands. The role publishes nothing before the PUBACK,
    /// which leaves it all packet identifiers and the whole window.
    private func publishOnline(limits: Properties) {
        guard var online else { return }
        isOnlineInflight = online.qos != .atMostOnce && limits.maximumQoS != 0
        online.qos = isOnlineInflight ? .atLeastOnce : .atMostOnce
        online.packetIdentifier = isOnlineInflight ? Self.onlineIdentifier : 0
        Packet.publish(online).encode(to: output, version: version)
    }

    private func establish(now: Nanoseconds) {
        guard state == .starting, isRoleReady, !isOnlineInflight else { return }
        state = .established
        shared.notify(.established(after: now - openTime))
    }
}
