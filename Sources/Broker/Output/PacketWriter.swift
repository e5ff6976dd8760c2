import Access
import Buffers
import Listeners
import MQTTCodec

/// The connection, as its writer sees it. It is called per flush, never per message.
protocol PacketWriterDelegate: AnyObject {
    /// The peer has closed the connection, or it broke.
    func peerEnded(_ reason: String)
    /// Closes without sending anything more.
    func abort(_ reason: String)
    /// The backlog is below the high-water mark.
    func backlogEased()
    /// All output has been written.
    func outputDrained()
    /// There may be room for queued messages.
    func sendQueued()
}

/// The sending half of a connection: encodes packets into one buffer, which is written at the end of the tick.
///
/// Output passes through up to four stages: `output` (being gathered), held (waiting for the WAL, in the hands of the
/// ``OutputHolder``), `unconfirmed` (waiting until other nodes have a route or a message), and `released` (first in line for the socket).
/// Confined to its shard.
final class PacketWriter {
    /// What the client asked for in CONNECT.
    struct Limits {
        var maximumPacketSize = Int.max
        /// QoS 1 and 2 messages that may be in flight.
        var receiveMaximum = 0
        var topicAliasMaximum = 0
        /// Request Problem Information.
        var takesReasonStrings = true
    }

    /// What other nodes have to confirm before output is sent; 0 for nothing.
    private struct Confirmation: Equatable {
        /// An addition to this node's routes.
        var addition: UInt64 = 0
        /// A round of this shard's batches.
        var round: UInt64 = 0

        @inline(__always)
        var isPending: Bool { addition | round != 0 }

        mutating func subtract(_ confirmed: Confirmation) {
            if addition <= confirmed.addition { addition = 0 }
            if round <= confirmed.round { round = 0 }
        }
    }

    var version = ProtocolVersion.v5
    var limits = Limits()
    /// Set if the client has a mountpoint, which is removed from the topics that it gets.
    var mountedClient: ClientAccess?
    /// Retained until the connection has closed.
    var delegate: (any PacketWriterDelegate)?
    private(set) var traffic = ConnectionTraffic()
    /// At this backlog, messages are queued in the session.
    private(set) var highWaterMark: Int
    /// No more packets are accepted. Earlier output is still written.
    private(set) var isClosed = false
    private(set) var isStalled = false

    /// Output of this tick depends on the WAL.
    private(set) var isHeld = false
    /// Held output depends on the session log, so all later output waits for the log too.
    private(set) var awaitsSessionLog = false
    /// The session has subscribed, so output that waits for the log also waits until all nodes route the filter.
    private(set) var awaitsRouting = false
    /// Held output acknowledged something that was not stored, so none of it is sent.
    private var isAbandoned = false
    /// Buffers that the holder has. Later output must follow them.
    private(set) var heldCount = 0
    /// Bytes in held, unconfirmed and released buffers.
    private var heldBytes = 0

    private let context: ShardContext
    private let queue: OutputQueue
    private let transport: Transport
    /// Milliseconds; `.max` for none.
    private let sendTimeout: Int64
    private var output: OutputBuffer? {
        didSet { unretainedOutput = output.map { Unmanaged.passUnretained($0) } }
    }
    /// Owned by `output`. [ADR-0016]
    private var unretainedOutput: Unmanaged<OutputBuffer>?
    /// Oldest first.
    private var unconfirmed: [(awaited: Confirmation, bytes: OutputBuffer)] = []
    /// What further output waits for.
    private var awaited = Confirmation()
    private var released: OutputBuffer?
    private var aliases: OutboundAliases?
    private var isDirty = false
    private var lastWriteSize = 0
    /// Monotonic milliseconds at which a stalled socket last accepted bytes.
    private var lastProgress: Int64 = 0

    init(transport: Transport, highWaterMark: Int, sendTimeout: Int64, queue: OutputQueue, context: ShardContext) {
        self.transport = transport
        self.highWaterMark = highWaterMark
        self.sendTimeout = sendTimeout
        self.queue = queue
        self.context = context
    }

    /// Bytes that have been gathered and are not held.
    @inline(__always)
    var bufferedBytes: Int { unretainedOutput.map { $0._withUnsafeGuaranteedRef { $0.count } } ?? 0 }

    /// Bytes that the socket has not accepted yet.
    @inline(__always)
    var backlog: Int { bufferedBytes + heldBytes }

    @inline(__always)
    var hasRoom: Bool { backlog < highWaterMark }

    /// A message that would exceed the high-water mark waits until the backlog is nearly written. It is copied for each
    /// client, which for a large one and many slow clients is most of the node's memory.
    @inline(__always)
    func hasRoom(for bytes: Int) -> Bool { backlog + bytes <= highWaterMark || backlog < highWaterMark / 8 }

    var hasBuffer: Bool { output != nil }

    var isDrained: Bool { output == nil && heldCount == 0 && unconfirmed.isEmpty && released == nil }

    /// The peer has gone, so messages are queued in the session.
    func stopMessages() { highWaterMark = 0 }

    func close() { isClosed = true }

    // MARK: Encoding

    /// Appends the packet that `body` encodes.
    @inline(__always)
    func write(_ type: PacketType, _ body: (OutputBuffer) -> Void) {
        context.assertConfined()
        guard !isClosed else { return }
        context.counters.sent(type)
        traffic.packets &+= 1
        (unretainedOutput ?? beginOutput())._withUnsafeGuaranteedRef { body($0) }
        scheduleFlush()
    }

    /// Appends a packet unless it exceeds the client's Maximum Packet Size. A PUBLISH is measured before it is encoded,
    /// and its acknowledgements fit any usable limit; all other packets go this way. [MQTT-3.1.2-24] [MQTT-3.1.2-25]
    /// - Returns: false if nothing was written.
    @discardableResult
    func writeWithinLimit(_ type: PacketType, _ body: (OutputBuffer) -> Void) -> Bool {
        context.assertConfined()
        guard !isClosed else { return false }
        let buffer = output ?? beginOutput().takeUnretainedValue()
        let start = buffer.count
        body(buffer)
        guard buffer.count - start <= limits.maximumPacketSize else {
            buffer.truncate(to: start)
            return false
        }
        scheduleFlush()
        context.counters.sent(type)
        traffic.packets &+= 1
        return true
    }

    /// Writes a PUBACK, PUBREC, PUBREL or PUBCOMP. [MQTT-2.2.1-5] [MQTT3-2.3.1-6]
    @inline(__always)
    func acknowledge(_ type: PacketType, _ identifier: UInt16, _ reason: ReasonCode) {
        write(type) { AckEncoder.append(type, packetIdentifier: identifier, reason: reason, version: version, to: $0) }
    }

    /// Answers a PUBLISH off the fast path: with PUBACK or PUBREC, or not at all for QoS 0.
    @inline(never)
    func answer(_ packet: PublishView, _ reason: ReasonCode) {
        if reason.isError { context.counters.failed(.publish) }
        switch packet.qos {
        case .atMostOnce: break
        case .atLeastOnce: acknowledge(.puback, packet.packetIdentifier, reason)
        case .exactlyOnce: acknowledge(.pubrec, packet.packetIdentifier, reason)
        }
    }

    /// Refuses a PUBLISH, with a Reason String if the client wants one and the packet stays within its limit.
    /// [MQTT-3.1.2-29] [MQTT-3.4.2-2] [MQTT-3.5.2-2]
    @inline(never)
    func answer(_ packet: PublishView, _ reason: ReasonCode, because explanation: @autoclosure () -> String) {
        assert(reason.isError && version == .v5, "Only MQTT 5 can refuse a message.")
        guard packet.qos != .atMostOnce, limits.takesReasonStrings else { return answer(packet, reason) }
        var ack = AckPacket(packetIdentifier: packet.packetIdentifier, reason: reason)
        // It may have characters of the payload that MQTT forbids.
        ack.properties.reasonString = String(explanation().unicodeScalars.prefix(1024)).escaped
        let type: PacketType = packet.qos == .atLeastOnce ? .puback : .pubrec
        let reply: Packet = type == .puback ? .puback(ack) : .pubrec(ack)
        guard writeWithinLimit(type, { reply.encode(to: $0, version: .v5) }) else { return answer(packet, reason) }
        context.counters.failed(.publish)
    }

    /// Writes a PUBLISH.
    /// - Returns: false if it exceeds the client's Maximum Packet Size. [MQTT-3.1.2-24]
    @inline(__always)
    func send(
        _ message: MessageView, qos: UInt8, isRetained: Bool, isDuplicate: Bool, packetIdentifier: UInt16,
        identifiers: SubscriptionIdentifiers
    ) -> Bool {
        var message = message
        if let mountedClient { message.topic = mountedClient.unmounted(message.topic) }
        if limits.topicAliasMaximum != 0, OutboundAliases.isWorthwhile(message.topic),
            sendAliased(
                message, qos: qos, isRetained: isRetained, isDuplicate: isDuplicate, packetIdentifier: packetIdentifier,
                identifiers: identifiers)
        {
            return true
        }
        let encoder = PublishEncoder(
            topic: message.topic, payload: message.payload, qos: QoS(rawValue: qos) ?? .atMostOnce,
            isDuplicate: isDuplicate, isRetained: isRetained, packetIdentifier: packetIdentifier, version: version,
            forwardedProperties: message.properties,
            messageExpiryInterval: message.traits.remainingExpiry(now: context.wall),
            subscriptionIdentifier: identifiers.first, otherSubscriptionIdentifiers: identifiers.others)
        if limits.maximumPacketSize != .max, encoder.size > limits.maximumPacketSize { return false }
        context.counters.countSent(qos: qos)
        traffic.countMessage(qos: qos)
        write(.publish) { encoder.append(to: $0) }
        return true
    }

    /// Writes a PUBLISH with a topic alias, and without the topic once the client knows the alias. [MQTT-3.3.2-10]
    /// - Returns: false if it is too large with an alias; it may fit without.
    @inline(never)
    private func sendAliased(
        _ message: MessageView, qos: UInt8, isRetained: Bool, isDuplicate: Bool, packetIdentifier: UInt16,
        identifiers: SubscriptionIdentifiers
    ) -> Bool {
        let aliases = aliases ?? OutboundAliases(limit: limits.topicAliasMaximum)
        self.aliases = aliases
        let hash = topicHash(message.topic)
        let known = aliases.find(message.topic, hash: hash)
        let alias = known != 0 ? known : aliases.next
        let encoder = PublishEncoder(
            topic: known != 0 ? Bytes(start: nil, count: 0) : message.topic, payload: message.payload,
            qos: QoS(rawValue: qos) ?? .atMostOnce, isDuplicate: isDuplicate, isRetained: isRetained,
            packetIdentifier: packetIdentifier, version: version, forwardedProperties: message.properties,
            messageExpiryInterval: message.traits.remainingExpiry(now: context.wall),
            subscriptionIdentifier: identifiers.first, otherSubscriptionIdentifiers: identifiers.others,
            topicAlias: alias)
        if limits.maximumPacketSize != .max, encoder.size > limits.maximumPacketSize { return false }
        write(.publish) { encoder.append(to: $0) }
        if known == 0, alias != 0 { aliases.add(message.topic, hash: hash) }
        context.counters.countSent(qos: qos)
        traffic.countMessage(qos: qos)
        return true
    }

    private func beginOutput() -> Unmanaged<OutputBuffer> {
        let buffer = context.buffers.take(expecting: lastWriteSize)
        output = buffer
        return Unmanaged.passUnretained(buffer)
    }

    // MARK: Flushing

    @inline(__always)
    func scheduleFlush() {
        guard !isDirty else { return }
        isDirty = true
        queue.add(dirty: self)
    }

    /// Writes the gathered output to the transport.
    func flush() {
        isDirty = false
        guard !isAbandoned else { return }
        if isHeld || heldCount > 0, queue.holder?.holdBack(self) == true { return }
        guard !awaited.isPending else { return holdUnconfirmed() }
        if released != nil {
            writeReleased()
            // Messages that were sent meanwhile may be held in their turn.
            guard released == nil, !isHeld else { return }
        }
        guard let buffer = output else { return }
        // A transport may read when a write fails, which can reenter this method.
        guard writeToTransport(buffer) != nil, output === buffer else { return }
        if buffer.count < highWaterMark { delegate?.backlogEased() }
        guard buffer.isEmpty else { return }
        output = nil
        context.buffers.giveBack(buffer)
        delegate?.outputDrained()
    }

    func transportWritable() {
        guard isHeld || heldCount > 0 || released != nil else { return flush() }
        writeReleased()
        // Held output is checked at the end of the tick.
        if output != nil { scheduleFlush() }
    }

    /// - Returns: the bytes that the transport accepted; nil if the connection has ended.
    @inline(__always)
    private func writeToTransport(_ buffer: OutputBuffer) -> Int? {
        let size = buffer.count
        lastWriteSize = size
        guard transport.write(buffer) else {
            delegate?.peerEnded("tcp_closed")
            return nil
        }
        let accepted = max(0, size - buffer.count)
        context.counters.bytesSent.add(accepted)
        traffic.countTransfer(bytes: accepted)
        if accepted > 0 { lastProgress = context.now }
        if !buffer.isEmpty, !isStalled { beginStall() }
        return accepted
    }

    @inline(never)
    private func beginStall() {
        lastProgress = context.now
        isStalled = true
        queue.add(stalled: self)
    }

    /// Closes the connection if its socket has accepted nothing for `tcp_options.send_timeout`.
    /// - Returns: whether it is still stalled.
    func checkStall() -> Bool {
        guard !isClosed, (released ?? output).map({ !$0.isEmpty }) ?? false else {
            isStalled = false
            return false
        }
        if transport.hasSentMore() { lastProgress = context.now }
        guard context.now - lastProgress >= sendTimeout else { return true }
        isStalled = false
        context.counters.sendTimeouts.add(1)
        delegate?.abort("send_timeout")
        return false
    }

    // MARK: Output that waits for the WAL

    func hold(forSessionLog: Bool) {
        awaitsSessionLog = forSessionLog || awaitsSessionLog && (isHeld || heldCount > 0)
        isHeld = true
    }

    /// What the output depends on is committed already.
    func cancelHold() { (isHeld, awaitsSessionLog, awaitsRouting) = (false, false, false) }

    func awaitRouting() { awaitsRouting = true }

    /// Closes the connection without sending held output.
    func abandonOutput() {
        isAbandoned = true
        delegate?.abort("storage_failed")
    }

    /// Hands the gathered output to the holder, which must release or abandon it.
    func takeHeldOutput() -> OutputBuffer? {
        guard let buffer = output else { return nil }
        output = nil
        isHeld = false
        heldCount += 1
        heldBytes += buffer.count
        return buffer
    }

    /// The WAL has what these bytes depend on.
    func releaseHeld(_ bytes: OutputBuffer) {
        guard !isAbandoned else { return abandonHeld(bytes) }
        assert(heldCount > 0, "A held buffer is returned once.")
        heldCount -= 1
        if heldCount == 0, !isHeld { awaitsRouting = false }
        guard !awaited.isPending else { return appendUnconfirmed(bytes) }
        appendReleased(bytes)
        writeReleased()
        // A client that keeps publishing always has held output, so its queue cannot wait for the output to drain.
        if released == nil, heldCount > 0 || isHeld { delegate?.sendQueued() }
    }

    /// These bytes acknowledge something that was not stored. The client learns that from the closed connection.
    func abandonHeld(_ bytes: OutputBuffer) {
        assert(heldCount > 0, "A held buffer is returned once.")
        heldCount -= 1
        heldBytes -= bytes.count
        context.buffers.giveBack(bytes)
        abandonOutput()
    }

    // MARK: Output that waits for other nodes

    /// Whether a SUBACK may be waiting until the other nodes have its route, or its filter from the session log.
    var isAwaitingRoutes: Bool { awaited.addition != 0 || awaitsRouting }

    /// Holds the output from this tick on, until all other nodes have an addition to this node's routes.
    func hold(untilRouted addition: UInt64) {
        if awaited.addition == 0 { queue.add(unrouted: self, addition: addition) }
        awaited.addition = max(awaited.addition, addition)
    }

    /// Holds the output from this tick on, until the other nodes have a round of batches. [ADR-0068]
    @inline(__always)
    func hold(untilForwarded round: UInt64) {
        guard round > awaited.round else { return }
        awaited.round = round
        queue.add(forwarding: self, round: round)
    }

    func releaseRouted(through confirmed: UInt64) {
        if awaited.addition > confirmed {
            let next = unconfirmed.first { $0.awaited.addition > confirmed }?.awaited ?? awaited
            queue.add(unrouted: self, addition: next.addition)
        }
        release(Confirmation(addition: confirmed))
    }

    func releaseForwarded(through confirmed: UInt64) { release(Confirmation(round: confirmed)) }

    /// Sends the output that waits for nothing else.
    private func release(_ confirmed: Confirmation) {
        awaited.subtract(confirmed)
        for index in unconfirmed.indices { unconfirmed[index].awaited.subtract(confirmed) }
        let count = unconfirmed.firstIndex { $0.awaited.isPending } ?? unconfirmed.count
        for index in 0..<count { appendReleased(unconfirmed[index].bytes) }
        unconfirmed.removeFirst(count)
        assert(awaited.isPending || unconfirmed.isEmpty, "No buffer waits for more than the writer.")
        guard count > 0, !isAbandoned else { return }
        writeReleased()
        if released == nil, !isDrained { delegate?.sendQueued() }
    }

    private func holdUnconfirmed() {
        guard let buffer = output.take() else { return }
        heldBytes += buffer.count
        appendUnconfirmed(buffer)
    }

    private func appendUnconfirmed(_ bytes: OutputBuffer) {
        guard let last = unconfirmed.last, last.awaited == awaited else { return unconfirmed.append((awaited, bytes)) }
        last.bytes.append(bytes.bytes)
        context.buffers.giveBack(bytes)
    }

    // MARK: Released output

    private func appendReleased(_ bytes: OutputBuffer) {
        guard let released else { return released = bytes }
        released.append(bytes.bytes)
        context.buffers.giveBack(bytes)
    }

    private func writeReleased() {
        guard let buffer = released, let accepted = writeToTransport(buffer) else { return }
        heldBytes -= accepted
        guard buffer.isEmpty, released === buffer else { return }
        released = nil
        context.buffers.giveBack(buffer)
        if output != nil {
            scheduleFlush()
        } else if heldCount == 0, unconfirmed.isEmpty {
            delegate?.backlogEased()
            delegate?.outputDrained()
        }
    }
}
