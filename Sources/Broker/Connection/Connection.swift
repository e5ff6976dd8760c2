import Access
import Buffers
import Listeners
import Logging
import MQTTCodec
import Synchronization

/// One client connection: its state, its pause reasons and its deadlines. Confined to its shard.
///
/// A ``PacketReader`` frames its input and a ``PacketWriter`` encodes its output. The shard's ``PacketHandlers`` act on
/// the packets; each keeps its per-connection state in a value here that only it can change.
final class Connection: Hashable, TransportDelegate, PacketWriterDelegate, SessionClient {
    /// Milliseconds that a closing connection may take to write its output, and then to wait for the peer's close.
    private static let flushTimeout: Int64 = 5000
    private static let lingerTimeout: Int64 = 2000

    let endpoints: Endpoints
    let listener: ListenerContext
    let writer: PacketWriter
    let reader: PacketReader
    let limiter: ReceiveLimiter?

    private(set) var state = ConnectionState.awaitingConnect
    private(set) var pauseReasons: PauseReasons = []
    private(set) var session: Session? {
        didSet { unretainedSession = session.map { Unmanaged.passUnretained($0) } }
    }
    /// Owned by ``session``. [ADR-0016]
    private(set) var unretainedSession: Unmanaged<Session>?

    /// A connection has a read-ahead buffer only if a full sink has paused the client recently.
    private(set) var readAhead: ReadAhead?

    var terms = ConnectTerms()
    var authentication = AuthenticationState()
    var authorization = AuthorizationState()
    var inboundAliases = InboundAliases()
    var retry = RetryState()
    /// Where the ``DeadlineWheel`` holds this connection.
    var wheelPlace: (slot: Int, position: Int)?

    private let context: ShardContext
    private let handlers: PacketHandlers
    private let transport: Transport
    /// Monotonic milliseconds.
    private let acceptedAt: Int64
    /// Monotonic milliseconds until which a takeover waits for this connection's input.
    private var takeoverDeadline = Int64.min

    /// - Parameter acceptedAt: monotonic milliseconds from which the CONNECT timeout runs; nil for the current tick.
    init(
        transport: Transport, endpoints: Endpoints, listener: ListenerContext, acceptedAt: Int64?,
        handlers: PacketHandlers, output: OutputQueue, context: ShardContext
    ) {
        self.context = context
        self.handlers = handlers
        self.transport = transport
        self.endpoints = endpoints
        self.listener = listener
        self.acceptedAt = acceptedAt ?? context.now
        writer = PacketWriter(
            transport: transport, highWaterMark: listener.highWaterMark, sendTimeout: listener.sendTimeout,
            queue: output, context: context)
        reader = PacketReader(context: context)
        limiter = listener.makeLimiter(now: context.now)
        writer.delegate = self
        handlers.connections.insert(self, deadline: self.acceptedAt + context.settings.idleTimeout)
    }

    deinit { authorization.deallocate() }

    static func == (a: Connection, b: Connection) -> Bool { a === b }
    /// Not by address, so that a simulation visits a set of connections in the same order in each run.
    func hash(into hasher: inout Hasher) { hasher.combine(endpoints.number) }

    @inline(__always)
    var version: ProtocolVersion { writer.version }
    var isV5: Bool { version == .v5 }
    /// It does not change while the client is connected.
    private var isAnonymous: Bool { authorization.client?.isAnonymous ?? true }

    // MARK: State

    /// Moves between the states of the handshake.
    func advance(to next: ConnectionState) {
        assert(next.rawValue <= ConnectionState.awaitingSession.rawValue, "Later states have their own methods.")
        transition(to: next)
        if next == .authenticating { transport.pauseReading() }
    }

    /// Stops reading until the session is here, unless it already is.
    func pauseWhileAwaitingSession() { if state == .awaitingSession { transport.pauseReading() } }

    func attach(_ session: Session) {
        assert(session.attachedShard == context.index, "A session and its connection are on one shard.")
        self.session = session
        session.connect(self, writer: writer)
    }

    func detachSession() { session = nil }

    func markConnected() {
        transition(to: .connected)
        if isAnonymous { listener.clientsWithoutLogin.wrappingAdd(1, ordering: .relaxed) }
        reader.markActivity()
        scheduleDeadline()
    }

    private func transition(to next: ConnectionState) {
        context.assertConfined()
        assert(state.canBecome(next), "A connection does not go from \(state) to \(next).")
        state = next
    }

    // MARK: Reading

    /// Takes bytes from the transport, which are valid only during this call.
    func receive(_ bytes: Bytes) {
        context.assertConfined()
        guard !state.hasEnded else { return }
        if let readAhead, readAhead.isBuffering { readAhead.append(bytes) } else { parse(bytes) }
        if writer.backlog > maxBacklog { pauseForBacklog() }
    }

    @inline(__always)
    private func parse(_ bytes: Bytes) {
        context.counters.bytesReceived.add(bytes.count)
        if let limiter {
            limiter.uncounted += bytes.count
            applyByteRate()
        }
        reader.receive(bytes, for: self)
    }

    /// Charges the received bytes to the rate limit, once the client is connected.
    func applyByteRate() {
        guard state == .connected, let limiter else { return }
        if !limiter.countBytes(now: context.now) { handlers.flow.throttle(self) }
    }

    /// Handles one whole packet.
    @inline(__always)
    func handle(_ header: FrameHeader, body: Bytes) throws(ProtocolViolation) {
        switch header.type {
        case .publish:
            try handlers.publishes.handle(body, flags: header.flags, from: self)
            if let limiter, !pauseReasons.containsAny(of: .repeatsPacket), !limiter.receivedMessage(now: context.now) {
                handlers.flow.throttle(self)
            }
        case .puback, .pubrec, .pubrel, .pubcomp:
            try handlers.acknowledgements.handle(body, type: header.type, from: self)
        default: try handlers.handleControlPacket(header, body: body, from: self)
        }
    }

    /// Whether the message may announce that the client is online: it is on the will's topic, or it is retained and either the
    /// client has a will or it is the first. A client sends that once per connection, so the node cannot refuse it for reasons of
    /// its own and keep the connection. [ADR-0036]
    /// - Parameter isCounted: the connection's traffic includes the message.
    func mayAnnounce(with packet: PublishView, isCounted: Bool = false) -> Bool {
        if let will = terms.connect?.will { return packet.isRetained || will.topic.utf8.elementsEqual(packet.topic) }
        return packet.isRetained && reader.traffic.messageCount == (isCounted ? 1 : 0)
    }

    @inline(__always)
    var parsesPackets: Bool { state.readsPackets && !pauseReasons.containsAny(of: .stopsParsing) }

    func pause(for reason: PauseReasons) {
        pauseReasons.formUnion(reason)
        transport.pauseReading()
    }

    /// Clears pause reasons. Reading continues with ``resumeIfPossible()`` or ``resumeInNextTick()``.
    func clearPause(_ reasons: PauseReasons) { pauseReasons.subtract(reasons) }

    /// Parses what has been received, then reads from the transport again.
    func resumeIfPossible() {
        guard state.readsPackets, pauseReasons.isEmpty else { return }
        reader.parsePending(for: self)
        guard !isKeptWaiting else { return }
        if let part = readAhead?.take(maxBytes: PacketReader.readSize) {
            part.withUnsafeBytes(parse)
            return writer.backlog > maxBacklog ? pauseForBacklog() : resumeInNextTick()
        }
        if let reason = readAhead?.endReason { return peerEnded(reason) }
        guard reader.remainder == nil else {
            return reader.receiveRemainder(for: self) ? resumeInNextTick() : abortAbandoned()
        }
        if writer.backlog > maxBacklog { pauseForBacklog() } else { transport.resumeReading() }
    }

    func resumeInNextTick() { handlers.scheduler.resume { self.resumeIfPossible() } }

    var isPausedBySink: Bool { pauseReasons.containsAny(of: [.fullSink, .overfullSink]) }

    /// Has the client's PINGREQs answered if a sink's pause lasts.
    func scheduleReadAhead() {
        guard state == .connected, reader.remainder == nil, readAhead?.checkAt ?? .max > context.now + ReadAhead.delay
        else { return }
        readAhead =
            readAhead
            ?? ReadAhead(
                transport, reader, writer, keepAliveTimeout: terms.keepAliveTimeout, acceptedAt: acceptedAt,
                context: context)
        readAhead?.checkAt = context.now + ReadAhead.delay
        scheduleDeadline()
    }

    private func checkReadAhead() {
        guard let readAhead, context.now >= readAhead.checkAt else { return }
        readAhead.check(isPaused: isPausedBySink, readsResponses: !pauseReasons.contains(.backlog))
        if readAhead.isSpent, !isPausedBySink { self.readAhead = nil }
    }

    /// Whether the broker, and not the client, is the reason that nothing is read.
    var isKeptWaiting: Bool { !state.readsPackets || !pauseReasons.subtracting(.backlog).isEmpty }

    /// Messages stop at the high-water mark. Responses stop only when the requests are no longer read.
    private var maxBacklog: Int {
        writer.highWaterMark + max(reader.maxPacketSize, context.settings.maxPacketSize) + 64 * 1024
    }

    private func pauseForBacklog() {
        if !pauseReasons.contains(.backlog), !state.hasEnded, reader.remainder == nil { pause(for: .backlog) }
    }

    // MARK: Writing

    func transportClosed(_ reason: String) { abort(reason) }

    func transportWritable() { writer.transportWritable() }

    func backlogEased() {
        guard pauseReasons.contains(.backlog) else { return }
        clearPause(.backlog)
        resumeInNextTick()
    }

    func outputDrained() {
        switch state {
        // Closing a socket that still receives data sends a reset, which can discard the reason before the client reads it.
        case .lingering where transport.endWriting():
            handlers.connections.setDeadline(context.now + Self.lingerTimeout, of: self)
        case .lingering, .closing: closeTransport()
        default: sendQueued()
        }
    }

    func sendQueued() { unretainedSession?._withUnsafeGuaranteedRef { handlers.delivery.sendQueued(of: $0) } }

    // MARK: SessionClient

    var owner: String? { authorization.client?.owner }
    var mountpoint: String { authorization.client?.mountpoint ?? "" }
    var connectedAt: Int64 { terms.connectedAt }
    var summary: ConnectionSummary {
        ConnectionSummary(
            peerHost: endpoints.peerHost, peerName: endpoints.peerName, localName: endpoints.localName,
            version: version, connectedAt: connectedAt)
    }
    var isAwaitingSession: Bool { state == .awaitingSession }
    var numberIfAbandoned: UInt64? { reader.remainder != nil || transport.hasPeerEnded() ? endpoints.number : nil }

    func enter(_ session: Session, isPresent: Bool) { handlers.admission.enter(self, session, isPresent: isPresent) }

    func refuse(_ reason: ReasonCode, _ packet: ConnectPacket?) { handlers.admission.refuse(self, reason, packet) }

    /// [MQTT-3.1.3-8]
    func refuseSession(_ packet: ConnectPacket) {
        guard state == .awaitingSession else { return }
        handlers.admission.refuseLogin(self, .foreignSession, packet)
    }

    func delaysTakeover(timeout: Int64) -> Bool {
        // A client that does not read its responses is not read either, so waiting would gain nothing.
        guard !pauseReasons.contains(.backlog),
            reader.hasUnparsedPacket || readAhead?.hasUnhandledInput == true || transport.hasUnreadInput()
        else { return false }
        // A deadline that passed long ago belongs to a takeover that was abandoned.
        if context.now - timeout > takeoverDeadline { takeoverDeadline = context.now + timeout }
        return context.now < takeoverDeadline
    }

    func dropAsStale(_ packet: ConnectPacket) {
        context.lines.info(
            "A client reconnected before its earlier connection was accepted; that connection's packets are dropped.",
            metadata: ["client.id": "\(packet.clientID.escaped)", "client.peer": "\(endpoints.peerName)"])
        abortAbandoned()
    }

    // MARK: Deadlines

    /// Closes the connection if its CONNECT, its authentication, its keep alive or its close is overdue.
    func checkDeadline() {
        switch state {
        case .awaitingConnect:
            // Counted from the accept, so that sending a CONNECT slowly gains no time.
            let deadline = acceptedAt + context.settings.idleTimeout
            guard context.now >= deadline else { return handlers.connections.setDeadline(deadline, of: self) }
            close(reason: "idle_timeout", code: nil)
        case .authenticating, .awaitingAuth:
            guard context.now >= authentication.deadline else { return scheduleDeadline() }
            let refusal: AuthenticationRefusal = state == .awaitingAuth ? .incomplete : .unavailable
            guard let packet = terms.connect else { return refuse(refusal.reasonCode, nil) }
            handlers.admission.refuseLogin(self, refusal, packet)
        case .awaitingSession, .connected:
            if context.now >= authentication.credentialsExpireAt, !handlers.authenticator.expireCredentials(of: self) {
                return
            }
            if isKeptWaiting { reader.markActivity() }
            checkReadAhead()
            if context.now >= authentication.deadline {
                close(reason: ReasonCode.notAuthorized.eventName, code: .notAuthorized)
            } else if context.now >= nextDeadline {
                close(reason: "keepalive_timeout", code: .keepAliveTimeout)
            } else {
                scheduleDeadline()
            }
        case .closing, .lingering, .closed: closeTransport()
        }
    }

    func scheduleDeadline() {
        handlers.connections.setDeadline(min(nextDeadline, readAhead?.checkAt ?? .max), of: self)
    }

    /// Monotonic milliseconds; `.max` for none. [MQTT-3.1.2-22] [MQTT3-3.1.2-24]
    private var nextDeadline: Int64 {
        let keepAlive = terms.keepAliveTimeout > 0 ? reader.lastActivity + terms.keepAliveTimeout : .max
        return min(keepAlive, authentication.credentialsExpireAt, authentication.deadline)
    }

    // MARK: Closing

    /// Reports a protocol violation where the version allows it, and closes. [MQTT-4.13.1-1] [MQTT3-4.8.0-1]
    /// - Parameter connect: what could be read of the CONNECT that is at fault.
    func fail(_ violation: ProtocolViolation, connect: ConnectPacket? = nil) {
        let clientID = session?.clientID ?? (connect ?? terms.connect)?.clientID ?? ""
        context.lines.info(
            "A client violated the protocol.",
            metadata: [
                "client.id": "\(clientID.bounded)", "client.peer": "\(endpoints.peerName)",
                "mqtt.clause": "\(violation.clause)", "error": "\(violation.message.escaped)",
            ])
        let (code, detail) = (violation.reason, violation.message)
        switch state {
        case .awaitingConnect:
            writer.version = violation.connackVersion ?? connect?.version ?? version
            terms.connectedAt = context.wall
            guard violation.connackVersion == nil else {
                return handlers.admission.refuse(self, code, connect, detail: detail)
            }
            if let connect { handlers.admission.reportRefused(self, code, connect, detail: detail) }
            close(reason: code.eventName, code: nil)
        // No DISCONNECT precedes CONNACK. [MQTT-3.14.0-1]
        case .awaitingAuth: handlers.admission.refuse(self, code, terms.connect, detail: detail)
        // The word is EMQX's. `packet_too_large` remains for a client that finds a packet of the broker too large.
        default: close(reason: code == .packetTooLarge ? "frame_too_large" : code.eventName, code: code, detail: detail)
        }
    }

    func close(reason: String, code: ReasonCode?) { close(reason: reason, code: code, detail: nil) }

    /// Sends DISCONNECT to a connected MQTT 5 client, writes the remaining output, and closes. [MQTT-3.14.4-1]
    /// [MQTT-3.14.4-2] The packet has no Reason String or User Property. [MQTT-3.14.2-3] [MQTT-3.14.2-4]
    /// - Parameters:
    ///   - reference: the Server Reference.
    ///   - detail: what the client did wrong, for the event.
    func close(reason: String, code: ReasonCode?, reference: String? = nil, detail: String? = nil) {
        guard !state.hasEnded else { return }
        // [MQTT-3.14.0-1]
        if let code, isV5, state == .connected {
            var packet = DisconnectPacket(reason: code)
            packet.properties.serverReference = reference
            writer.write(.disconnect) { packet.encode(to: $0) }
        }
        // Before the client is connected, the output is a CONNACK.
        let tellsReason = state == .connected ? code != nil && isV5 : writer.hasBuffer
        end(as: tellsReason ? .lingering : .closing, reason: reason, detail: detail)
        guard !writer.isDrained else { return closeTransport() }
        handlers.connections.setDeadline(context.now + Self.flushTimeout, of: self)
        writer.scheduleFlush()
    }

    func abort(_ reason: String) { abort(reason, detail: nil) }

    private func abort(_ reason: String, detail: String?) {
        guard state != .closed else { return }
        if !state.hasEnded { end(as: .closing, reason: reason, detail: detail) }
        closeTransport()
    }

    /// What the client sent before it closed still counts, even if reading was paused: its last messages, and the
    /// DISCONNECT that withdraws its will. It need not have waited for CONNACK. [MQTT5 §3.1.4]
    func peerEnded(_ reason: String) {
        let detail = transport.failure()
        guard state == .connected || state == .authenticating || state == .awaitingSession,
            !pauseReasons.contains(.backlog)
        else { return abort(reason, detail: detail) }
        guard reader.remainder == nil, readAhead?.postponeEnd(reason) != true else { return }
        let remainder = PacketReader.Remainder(reason: reason, detail: detail)
        if let input = readAhead?.take(maxBytes: .max) { remainder.bytes.append(input) }
        transport.readRest(into: remainder.bytes)
        let unread = remainder.bytes.count + reader.pendingBytes
        guard unread > 0, handlers.connections.addAbandoned(self, bytes: unread + writer.backlog) else {
            return abort(reason, detail: detail)
        }
        (reader.remainder, readAhead) = (remainder, nil)
        // Its messages are queued in the session, and those of shared groups go to other members.
        writer.stopMessages()
        if let session { handlers.admission.markOffline(session) }
        transport.close()
        resumeInNextTick()
    }

    /// Whether the peer has closed without sending anything after its CONNECT. May make a system call.
    var hasPeerEndedAfterConnect: Bool {
        reader.remainder == nil && reader.pendingBytes == 0 && transport.isExhausted()
    }

    /// Discards the unread input of a client that has gone.
    func abortAbandoned() { abort(reader.remainder?.reason ?? "tcp_closed", detail: reader.remainder?.detail) }

    /// The shard has ended. Breaks the reference cycles without any of the effects of closing.
    func discard() {
        session?.disconnect()
        writer.delegate = nil
    }

    private func end(as next: ConnectionState, reason: String, detail: String?) {
        let wasConnected = state == .connected
        transition(to: next)
        writer.close()
        reader.discardPending()
        readAhead = nil
        handlers.connections.remove(self)
        if wasConnected, isAnonymous { listener.clientsWithoutLogin.wrappingSubtract(1, ordering: .relaxed) }
        if wasConnected { handlers.admission.leave(self, reason: reason, detail: detail) }
    }

    private func closeTransport() {
        transition(to: .closed)
        handlers.connections.setDeadline(.max, of: self)
        transport.close()
        writer.delegate = nil
    }
}
