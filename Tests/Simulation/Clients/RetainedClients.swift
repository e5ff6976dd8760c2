import MQTTCodec

/// Sets a bulk of retained messages once, and then keeps setting and deleting a few, one at a time.
final class RetainedWriter: SimulatedClient {
    static let bulk = (0..<100).map { "bulk/\($0)" }
    static let changing = (0..<8).map { "changing/\($0)" }

    var isPublishing = false
    private(set) var writes = 0
    private var pending: (topic: String, value: String)?
    private var acknowledged: [String: String] = [:]
    /// Values whose outcome is unknown.
    private var unconfirmed: [String: Set<String>] = [:]

    init(in world: World) { super.init("retainer", expiry: 0, in: world) }

    var hasBulk: Bool { writes >= Self.bulk.count }
    var isIdle: Bool { pending == nil }

    /// - Parameter value: empty for no message.
    func allows(_ value: String, on topic: String) -> Bool {
        value == acknowledged[topic] ?? "" || unconfirmed[topic]?.contains(value) == true
    }

    override func connected(isPresent: Bool) { finish(isAcknowledged: false) }

    override func act() -> Int64 {
        if pending == nil, !hasBulk || isPublishing { write() }
        return hasBulk ? world.draw(0...800) : 0
    }

    private func write() {
        let topic = hasBulk ? Self.changing[world.draw(0...Self.changing.count - 1)] : Self.bulk[writes]
        let value = !hasBulk ? String(repeating: "x", count: 2000) : world.chance(oneIn: 2) ? "" : "\(world.now)"
        pending = (topic, value)
        send(
            .publish(
                PublishPacket(
                    topic: topic, payload: Array(value.utf8), qos: .atLeastOnce, isRetained: true, packetIdentifier: 1))
        )
    }

    override func received(_ packet: Packet) {
        if case .puback(let answer) = packet { finish(isAcknowledged: !answer.reason.isError) }
    }

    private func finish(isAcknowledged: Bool) {
        guard let (topic, value) = pending.take() else { return }
        guard isAcknowledged else { return _ = unconfirmed[topic, default: []].insert(value) }
        acknowledged[topic] = value
        writes += 1
    }
}

/// Reads retained messages on one node, with a new subscription.
final class RetainedReader: SimulatedClient {
    /// By topic; nil until it has read them.
    private(set) var values: [String: String]?
    private let topics: [String]
    private var found: [String: String] = [:]

    init(_ topics: [String], on node: SimulatedNode) {
        self.topics = topics
        super.init("reader-\(node.name)-\(topics.count)-\(node.world.now)", expiry: 0, in: node.world)
        pinnedNode = node
    }

    /// Blocks.
    static func read(_ filters: [String], on node: SimulatedNode) throws(Violation) -> [String: String] {
        let reader = RetainedReader(filters, on: node)
        try node.world.wait(for: "\(node.name) sends its retained messages") { reader.values != nil }
        return reader.values ?? [:]
    }

    override func connected(isPresent: Bool) {
        found = [:]
        subscribe(to: topics, qos: .atMostOnce)
    }

    override func received(_ packet: Packet) {
        switch packet {
        case .suback: send(.pingreq)
        case .publish(let message): found[message.topic] = String(decoding: message.payload, as: UTF8.self)
        case .pingresp:
            values = found
            end()
        default: break
        }
    }

    func end() {
        disconnect(for: .max / 2)
        world.clients.removeAll { $0 === self }
    }
}
