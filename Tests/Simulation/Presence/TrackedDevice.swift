import MQTTCodec

/// A device whose connections the ``PresenceAudit`` follows. Its user name is the number of its connection, so each event
/// shows which connection it is about.
///
/// It moves between the nodes for some seconds, and then changes only when a fault ends its connection. So the last event
/// about it dates from that fault, and no later one hides a wrong one.
final class TrackedDevice: SimulatedClient {
    static let prefix = "meter-"
    static let filter = "meters/+"
    /// Milliseconds for which a node may keep a connection whose `online` it has refused.
    private static let maxCloseDelay: Int64 = 2000

    let topic: String
    /// The numbers of the connections that a node has accepted.
    private(set) var accepted: Set<Int> = []
    /// Those during which that node has stored messages, so that they must have their events.
    private(set) var served: Set<Int> = []
    /// When its last connection was accepted, or has ended.
    private(set) var changedAt: Int64 = 0
    /// When the `online` of this connection was acknowledged.
    private var announcedAt: Int64?
    private var refusedAt: Int64?
    private var retryAt: Int64 = 0
    private let movesUntil: Int64
    /// Otherwise it stays offline once it has stopped moving and its connection ends.
    private let returns: Bool
    private let hasWill: Bool
    private let hasKeepAlive: Bool

    init(number: Int, in world: World) {
        topic = "meters/\(Self.prefix)\(number)"
        movesUntil = world.now + world.draw(1000...10_000)
        returns = !world.chance(oneIn: 3)
        hasWill = !world.chance(oneIn: 3)
        hasKeepAlive = world.chance(oneIn: 2)
        super.init("\(Self.prefix)\(number)", expiry: world.chance(oneIn: 2) ? .max : 0, in: world)
    }

    /// What it retains on its topic.
    var announcement: String { "online \(connectionCount)" }

    var isMoving: Bool { world.now < movesUntil }
    /// It is offline permanently, or connected with its `online` acknowledged.
    var isSettled: Bool { isConnected ? announcedAt != nil : node == nil && !returns }

    override var mayConnect: Bool { world.now >= retryAt && (returns || isMoving) }
    override var noticesSilence: Bool { hasKeepAlive }
    override var username: String? { "\(connectionCount)" }
    override var will: WillMessage? {
        guard hasWill else { return nil }
        return WillMessage(
            topic: topic, payload: Array("offline \(connectionCount)".utf8), qos: .atLeastOnce, retain: true)
    }

    override func connected(isPresent: Bool) {
        accepted.insert(connectionCount)
        changedAt = world.now
        let packet = PublishPacket(
            topic: topic, payload: Array(announcement.utf8), qos: .atLeastOnce, isRetained: true, packetIdentifier: 1)
        send(.publish(packet))
    }

    override func disconnected() {
        changedAt = world.now
        announcedAt = nil
        refusedAt = nil
    }

    override func refused(_ reason: ReasonCode) { retryAt = world.now + 1000 }

    /// Like most devices, it ignores a refusal.
    override func received(_ packet: Packet) {
        guard case .puback(let answer) = packet else { return }
        guard answer.reason.isError else { return announcedAt = world.now }
        refusedAt = world.now
        retryAt = world.now + 1000
    }

    override func act() -> Int64 {
        guard let node else { return 500 }
        if let refusedAt, world.now - refusedAt > Self.maxCloseDelay, node.isRunning, !node.isBusy {
            world.report(.onlineRefused, "\(node.name) has refused the `online` of \(id), and keeps it connected")
        }
        if let announcedAt, world.readiness.hasStored(on: node, after: announcedAt + 500) {
            served.insert(connectionCount)
        }
        if isMoving, refusedAt == nil, world.chance(oneIn: 4) { move() }
        return 500
    }

    private func move() {
        world.trace(id, "ends connection \(connectionCount)")
        switch world.draw(1...3) {
        case 1: send(.disconnect(DisconnectPacket()))
        case 2: disconnect(for: world.draw(0...1000))
        default: disconnect(for: world.draw(0...300), isNoticedAfter: 3000)
        }
    }
}
