import Buffers
import Listeners
import MQTTCodec

/// Bytes → packets → their handlers.
extension Connection {
    /// Takes bytes from the transport; valid during this call only. What makes no whole packet yet is kept.
    func receive(_ bytes: Bytes) {
        guard phase != .closed else { return }
        shard.counters.bytesReceived.add(bytes.count)
        received.bytes &+= bytes.count
        if let limiter {
            limiter.uncounted += bytes.count
            countReceived()
        }
        if let pending {
            // NIO reads a socket empty when a write has failed, and the other end of a unix socket may go on filling it.
            guard pending.count < shard.settings.maxPacketSize + UnfinishedConnections.mostBytes else {
                return transportClosed("tcp_closed")
            }
            pending.append(bytes)
            if isReading, !isPausedByRate { consumePending() }
        } else if isReading, !isPausedByRate {
            let consumed = consume(bytes)
            if consumed < bytes.count, phase != .closed { keep(Bytes(rebasing: bytes[consumed...])) }
        } else {
            keep(bytes)
        }
        if let pending, pending.count >> 10 != max(0, pending.count - bytes.count) >> 10 { noteProgress() }
        if backlog > answerLimit { pauseForBacklog() }
    }

    /// Counts what a client that has been let in has sent, and holds it if that is too much.
    func countReceived() {
        guard phase == .connected, let limiter else { return }
        if !limiter.countBytes(now: shard.now) { shard.throttle(self) }
    }

    /// A packet on its way keeps the connection alive by each KiB of it: over a slow line it may take longer than the keep
    /// alive. A few bytes do not, or a client could hold its place for ever without a packet.
    private func noteProgress() { lastReceived = shard.now }

    /// Messages stop at the high-water mark by themselves; answers stop when nothing is read that asks for them.
    func pauseForBacklog() {
        guard !isPausedByBacklog, phase != .closed, lastBytes == nil else { return }
        isPausedByBacklog = true
        transport.pauseReading()
    }

    private func keep(_ bytes: Bytes) {
        let buffer = shard.takeBuffer()
        buffer.append(bytes)
        pending = buffer
    }

    /// Reads on where an earlier call had to stop.
    func consumePending() {
        guard let buffer = pending else { return }
        // A packet in it may close the connection, which gives `pending` back: not while it is being read.
        pending = nil
        buffer.consume(consume(buffer.bytes))
        if buffer.isEmpty || phase == .closed { shard.giveBack(buffer) } else { pending = buffer }
    }

    /// Handles the whole packets at the front, which alone show that the client is alive. [MQTT-3.1.2-22] [MQTT3-3.1.2-24]
    /// - Returns: how many bytes they took.
    private func consume(_ bytes: Bytes) -> Int {
        var offset = 0
        var current: PacketType?
        do throws(ProtocolViolation) {
            while isReading, !isPausedByRate {
                let rest = Bytes(rebasing: bytes[offset...])
                current = nil
                // Which version a client speaks stands in its CONNECT.
                let assumed = phase == .awaitingConnect ? ProtocolVersion.v311 : version
                guard let header = try FrameHeader.read(rest, version: assumed) else { break }
                current = header.type
                let size = header.headerLength + header.remainingLength
                if size > limit { throw tooLarge(size, Bytes(rebasing: rest[header.headerLength...])) }
                if phase != .connected { try requireOpening(header) }
                guard rest.count >= size else { break }
                offset += size
                try handle(header, body: Bytes(rebasing: rest[header.headerLength..<size]))
                if isPutBack {
                    offset -= size
                    shard.counters.putBack(header.type)
                    received.packets -= 1
                }
            }
        } catch {
            if let current { shard.counters.failed(current) }
            fail(error)
        }
        if offset > 0 { lastReceived = shard.now }
        return offset
    }

    /// The packet at the front is read once more when its turn has come, and counts then.
    @inline(__always)
    private var isPutBack: Bool { !awaited.isDisjoint(with: [.decision, .room]) }

    /// Whether this side keeps the client from being heard.
    var isKeptWaiting: Bool { isPausedByPressure || isPausedByRate || !isReading }

    /// Whether packets are taken from what has been received.
    @inline(__always)
    var isReading: Bool { (phase == .connected || isOpening) && awaited.isEmpty }

    /// Whether the client has not been let in and is to say more.
    var isOpening: Bool { phase == .awaitingConnect || phase == .exchanging }

    /// The largest packet that is accepted now: small before the client has introduced itself.
    private var limit: Int {
        phase != .connected
            ? min(shard.settings.maxPacketSize, ListenerContext.maximumConnectSize) : shard.settings.maxPacketSize
    }

    private func tooLarge(_ size: Int, _ body: Bytes) -> ProtocolViolation {
        var violation = ProtocolViolation(
            .packetTooLarge, clause: "MQTT-3.1.2-24", "A packet of \(size) bytes was announced, \(limit) are accepted.")
        // Who has said by now that it is a client of version 5 is told.
        if phase == .awaitingConnect, body.starts(with: [0, 4] + "MQTT".utf8 + [5]) { violation.connackVersion = .v5 }
        return violation
    }

    private func requireOpening(_ header: FrameHeader) throws(ProtocolViolation) {
        guard phase == .awaitingConnect else { return try requireExchange(header) }
        guard header.type == .connect else {
            // [MQTT3-3.1.0-1]
            throw ProtocolViolation(.protocolError, clause: "MQTT-3.1.0-1", "The first packet was no CONNECT.")
        }
    }

    @inline(__always)
    private func handle(_ header: FrameHeader, body: Bytes) throws(ProtocolViolation) {
        shard.counters.received(header.type)
        received.packets &+= 1
        switch header.type {
        case .publish:
            try handlePublish(body, flags: header.flags)
            if let limiter, !isPutBack, !limiter.receivedMessage(now: shard.now) { shard.throttle(self) }
        case .puback, .pubrec, .pubrel, .pubcomp: try handleAcknowledgement(body, header: header)
        default: try handleOther(header, body: body)
        }
    }

    private func handleOther(_ header: FrameHeader, body: Bytes) throws(ProtocolViolation) {
        // Before it is decoded: what is wrong with its contents are reasons for a CONNACK, not for a DISCONNECT.
        // [MQTT3-3.1.0-2]
        if header.type == .connect, phase != .awaitingConnect {
            throw ProtocolViolation(.protocolError, clause: "MQTT-3.1.0-2", "A second CONNECT came on one connection.")
        }
        let packet = try Packet.decode(header: header, body: body, version: version, from: .client)
        switch packet {
        case .connect(let packet):
            if packet.version == .v5 { try header.requireShortest() }
            isConnecting = true
            handleConnect(packet)
            isConnecting = false
        case .subscribe(let packet): try handleSubscribe(packet)
        case .unsubscribe(let packet): handleUnsubscribe(packet)
        case .pingreq: handlePing()
        case .disconnect(let packet): try handleDisconnect(packet)
        case .auth(let packet): try handleAuth(packet)
        default:
            throw ProtocolViolation(.protocolError, clause: "MQTT-4.8", "A client does not send \(header.type).")
        }
    }

    func resumeIfPossible() {
        guard isReading, !isPausedByPressure, !isPausedByBacklog, !isPausedByRate else { return }
        consumePending()
        // What was read may have stopped the reading again.
        guard !isKeptWaiting else { return }
        if let lastBytes { return readOn(lastBytes) }
        if backlog > answerLimit { pauseForBacklog() } else { transport.resumeReading() }
    }
}
