import Broker
import Buffers
import Listeners
import MQTTCodec
import NodeConfig

private final class MemoryTransport: Transport {
    /// Nil until the node has accepted the connection, and once it has closed it.
    var delegate: (any TransportDelegate)?
    let written = OutputBuffer()
    /// What the client has sent, and the node has not read.
    let unread = OutputBuffer()
    private(set) var isReading = true
    private(set) var isClosed = false
    /// The client does not read, and the socket's buffer is full.
    var isBlocked = false
    /// The client has something to do.
    var hasNews = false
    var hasClientClosed = false

    override func hasPeerEnded() -> Bool { hasClientClosed }
    override func hasUnreadInput() -> Bool { !unread.isEmpty }

    override func write(_ out: OutputBuffer) -> Bool {
        guard !isClosed else { return false }
        guard !isBlocked else { return true }
        hasNews = true
        written.append(out.bytes)
        out.removeAll()
        return true
    }

    override func pauseReading() { isReading = false }
    override func resumeReading() {
        isReading = true
        hasNews = true
    }

    override func close() {
        isClosed = true
        delegate = nil
        hasNews = true
    }
}

/// An MQTT 5 client behind a load balancer without health checks: it connects to any node that listens, and again when
/// its connection ends. Subclasses say what it does.
class SimulatedClient {
    private struct Link {
        let node: SimulatedNode
        let broker: EmbeddedBroker
        let shard: Int
        let transport: MemoryTransport
        let openedAt: Int64

        /// Runs in the node's process, which may be frozen, block or end first.
        func notify(_ event: @escaping (any TransportDelegate) -> Void) {
            guard node.broker === broker else { return }
            node.pendingEvents.append {
                guard !transport.isClosed, let delegate = transport.delegate else { return }
                broker.tick(shard) { event(delegate) }
            }
        }

        func close() {
            transport.hasClientClosed = true
            notify { $0.peerEnded("tcp_closed") }
        }
    }

    /// Milliseconds after which it notices a frozen node, as by its keep alive.
    private static let silenceTimeout: Int64 = 4000
    private static let connectTimeout: Int64 = 15_000
    /// Milliseconds after which an idle client checks its connection.
    private static let idleInterval: Int64 = 100
    /// Milliseconds for which a node may still act on a CONNECT that it has not answered.
    private static let connectLifetime: Int64 = 30_000
    private static let listener = ListenerOptions(kind: .tcp, name: "simulated", host: "127.0.0.1", port: 0)

    let id: String
    unowned let world: World
    /// The only node that it connects to.
    var pinnedNode: SimulatedNode?
    /// It stays offline until then.
    var nextAttempt: Int64 = 0
    private(set) var isConnected = false
    /// The CONNECT packets that it has sent.
    private(set) var connectionCount = 0
    /// Whether it takes bytes from its socket once it is connected.
    var isReading = true {
        didSet {
            if isReading { unblock() } else if isConnected { link?.transport.isBlocked = true }
        }
    }
    /// Seconds; 0 for a clean session.
    private let expiry: UInt32
    private var link: Link?
    private let unsent = OutputBuffer()
    private var aliveAt: Int64 = 0
    private var nextStep: Int64 = 0
    private var nextAction: Int64 = 0
    /// Milliseconds of the wall clock at which it last had a working connection; nil before the first.
    private var onlineAt: Int64?
    private var awaitsConnack = false
    /// When it last closed a connection whose CONNECT had no answer, or was refused after a wait for its session.
    private var abandonedAt: Int64?
    /// A CONNECT got no answer after the session's expiry. It may have created an empty session, which the next CONNACK would call present.
    private var needsCleanStart = false

    init(_ id: String, expiry: UInt32, in world: World) {
        self.id = id
        self.expiry = expiry
        self.world = world
        world.clients.append(self)
    }

    var node: SimulatedNode? { link?.node }

    var mayConnect: Bool { true }
    /// The kernel accepts the connections of a frozen process.
    var connectsToFrozenNodes: Bool { false }
    /// Otherwise it has no keep alive, and stays connected to a frozen node.
    var noticesSilence: Bool { true }
    var will: WillMessage? { nil }
    var username: String? { nil }
    /// Whether another connection with its id may reach a node after its latest one.
    var mayBeTakenOver: Bool { abandonedAt.map { world.now - $0 < Self.connectLifetime } ?? false }

    /// - Parameter isPresent: the broker had the session.
    func connected(isPresent: Bool) {}
    /// An accepted connection has ended.
    func disconnected() {}
    func received(_ packet: Packet) {}
    func refused(_ reason: ReasonCode) {}
    /// Its node's process has ended during a connection. Called once the client is offline.
    func lostNode() {}
    /// Called while it is connected.
    /// - Returns: the milliseconds until the next call.
    func act() -> Int64 { 60_000 }

    final func send(_ packet: Packet) { packet.encode(to: unsent, version: .v5) }

    final func subscribe(to filters: [String], qos: QoS) {
        let entries = filters.map { SubscribePacket.Entry(filter: $0, options: SubscriptionOptions(qos: qos)) }
        send(.subscribe(SubscribePacket(packetIdentifier: 65_535, subscriptions: entries)))
    }

    /// Closes the connection without DISCONNECT.
    /// - Parameter delay: milliseconds for which the node takes the connection for open, as after a change of network.
    final func disconnect(for milliseconds: Int64, isNoticedAfter delay: Int64 = 0) {
        nextAttempt = world.now + milliseconds
        if exchange(&isConnected, with: false) { disconnected() }
        unsent.removeAll()
        guard let link = link.take() else { return }
        world.trace(id, "is offline")
        if awaitsConnack, let onlineAt, world.runtime.read().wall - onlineAt >= Int64(expiry) * 1000 {
            needsCleanStart = true
        }
        if awaitsConnack { abandonedAt = world.now }
        if delay > 0 { world.after(delay, link.close) } else { link.close() }
    }

    private func unblock() {
        guard let link, exchange(&link.transport.isBlocked, with: false) else { return }
        link.notify { $0.transportWritable() }
    }

    /// Must not block.
    final func step(at now: Int64) {
        guard now >= nextStep || link?.transport.hasNews == true || !unsent.isEmpty else { return }
        link?.transport.hasNews = false
        step()
        nextStep = min(now + Self.idleInterval, link == nil ? nextAttempt : isConnected ? nextAction : .max)
    }

    private func step() {
        if link == nil, world.now >= nextAttempt { connect() }
        guard let link else { return }
        read(link.transport.written)
        guard self.link != nil else { return }
        if link.node.isRunning || !noticesSilence { aliveAt = world.now }
        let isTimedOut =
            world.now - aliveAt > Self.silenceTimeout || !isConnected && world.now - link.openedAt > Self.connectTimeout
        guard link.node.broker === link.broker, !link.transport.isClosed, !isTimedOut else {
            let hasLostNode = isConnected && link.node.broker !== link.broker
            disconnect(for: world.draw(10...300))
            return hasLostNode ? lostNode() : ()
        }
        if isConnected {
            if link.node.isRunning, !link.node.isBusy { onlineAt = world.runtime.read().wall }
            link.transport.isBlocked = !isReading
            if world.now >= nextAction { nextAction = world.now + act() }
        }
        if self.link != nil { flush(to: link) }
    }

    private func flush(to link: Link) {
        let transport = link.transport
        transport.unread.append(unsent.bytes)
        unsent.removeAll()
        guard !transport.unread.isEmpty, transport.isReading else { return }
        link.notify { connection in
            guard transport.isReading, !transport.unread.isEmpty else { return }
            // The node may block while it has the bytes, and the client go on sending.
            let bytes = Array(transport.unread.bytes)
            transport.unread.removeAll()
            bytes.withUnsafeBytes(connection.receive)
        }
    }

    private func connect() {
        guard mayConnect else { return nextAttempt = world.now + 250 }
        let nodes = (pinnedNode.map { [$0] } ?? world.nodes).filter {
            $0.isListening && ($0.isRunning || connectsToFrozenNodes)
        }
        guard let node = world.pick(nodes), let broker = node.broker else { return nextAttempt = world.now + 100 }
        let shard = world.draw(0...SimulatedNode.shards - 1)
        let transport = MemoryTransport()
        let listener = ListenerContext(Self.listener, logger: world.logger(for: node.name))
        link = Link(node: node, broker: broker, shard: shard, transport: transport, openedAt: world.now)
        node.pendingEvents.append { transport.delegate = broker.accept(transport, listener: listener, on: shard) }
        aliveAt = world.now
        awaitsConnack = true
        connectionCount += 1
        var packet = ConnectPacket(version: .v5, clientID: id, cleanStart: expiry == 0 || needsCleanStart, keepAlive: 0)
        packet.properties.sessionExpiryInterval = expiry
        packet.will = will
        packet.username = username
        send(.connect(packet))
    }

    private func read(_ input: OutputBuffer) {
        do {
            while link != nil, let header = try FrameHeader.read(input.bytes) {
                let size = header.headerLength + header.remainingLength
                let body = Bytes(rebasing: input.bytes[header.headerLength..<size])
                let packet = try Packet.decode(header: header, body: body, version: .v5, from: .server)
                input.consume(size)
                world.note(UInt64(size))
                if case .disconnect(let farewell) = packet { check(farewell.reason) }
                if case .connack(let connack) = packet { handle(connack) } else { received(packet) }
            }
        } catch { world.fail(.protocolError, "\(id) got a malformed packet: \(error)") }
    }

    private func check(_ farewell: ReasonCode) {
        world.trace(id, "is disconnected: \(farewell)")
        guard farewell == .sessionTakenOver, !mayBeTakenOver else { return }
        world.report(.takeoverUntrue, "\(node?.name ?? "") tells \(id) of a takeover without another connection")
    }

    private func handle(_ connack: ConnackPacket) {
        let name = node?.name ?? ""
        awaitsConnack = false
        guard connack.reason == .success else {
            world.trace(id, "is refused by \(name): \(connack.reason)")
            if let link, world.now - link.openedAt > Self.idleInterval { abandonedAt = world.now }
            return refused(connack.reason)
        }
        world.trace(id, "is connected to \(name)")
        if !connack.sessionPresent, let onlineAt, world.runtime.read().wall - onlineAt < Int64(expiry) * 500 {
            world.report(.sessionLost, "\(id) has lost its session, on \(name)")
        }
        isConnected = true
        needsCleanStart = false
        nextAction = world.now
        connected(isPresent: connack.sessionPresent)
    }
}
