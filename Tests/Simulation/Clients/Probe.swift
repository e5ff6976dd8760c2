import MQTTCodec

/// A clean client of one node, for the ``ReadinessAudit``. It keeps publishing a message that must be stored, and
/// subscribes to those of the other probes.
final class Probe: SimulatedClient {
    private static let interval: Int64 = 1000

    let target: SimulatedNode
    private var acknowledgedAt = Int64.min
    /// Of the message in flight.
    private var sentAt: Int64?
    /// When the last acknowledged message had been sent.
    private(set) var storedUpTo = Int64.min
    private var isSubscribed = false
    /// By topic.
    private var heardAt: [String: Int64] = [:]
    private var filterCount = 0
    /// A new filter that awaits its SUBACK, and who publishes for it then.
    private var pendingFilter: (filter: String, publisher: Probe)?
    /// The filter whose message is due before the next marker.
    private var expectedFilter: String?

    init(on node: SimulatedNode) {
        target = node
        super.init("probe-\(node.name)", expiry: 0, in: node.world)
        pinnedNode = node
    }

    private var topic: String { "probe/\(target.name)" }
    private var markerTopic: String { "marker/\(target.name)" }
    private var recently: Int64 { world.now - 2 * Self.interval }

    /// Whether its node has recently acknowledged a stored message.
    var isServed: Bool { acknowledgedAt >= recently }

    /// Whether it is subscribed, and has not got the other's recent messages.
    func misses(_ other: Probe) -> Bool { isConnected && isSubscribed && heardAt[other.topic] ?? .min < recently }

    override var mayConnect: Bool { world.readiness.isReady(target, since: world.now) }

    override func connected(isPresent: Bool) {
        sentAt = nil
        isSubscribed = false
        pendingFilter = nil
        expectedFilter = nil
        // The markers for the previous session's filter may still arrive.
        filterCount += 1
        subscribe(to: ["probe/+", markerTopic], qos: .atMostOnce)
    }

    override func act() -> Int64 {
        if sentAt == nil {
            sentAt = world.now
            send(
                .publish(
                    PublishPacket(topic: topic, payload: [1], qos: .atLeastOnce, isRetained: true, packetIdentifier: 1))
            )
        }
        return Self.interval
    }

    /// Right after the SUBACK, the other probe publishes for the filter, between two markers whose filter is old. If both
    /// markers arrive, the link was up, and the message must have arrived too.
    func subscribeToNewFilter(publishedBy publisher: Probe) {
        guard isConnected, isSubscribed, pendingFilter == nil else { return }
        if filterCount > 0 { send(.unsubscribe(UnsubscribePacket(packetIdentifier: 2, filters: [newFilter]))) }
        filterCount += 1
        pendingFilter = (newFilter, publisher)
        expectedFilter = nil
        subscribe(to: [newFilter], qos: .atMostOnce)
    }

    private var newFilter: String { "new/\(target.name)/\(filterCount)" }

    override func received(_ packet: Packet) {
        switch packet {
        case .puback(let answer):
            guard let sentAt = sentAt.take(), !answer.reason.isError else { return }
            storedUpTo = sentAt
            acknowledgedAt = world.now
        case .suback(let answer):
            guard !answer.reasons.contains(where: \.isError) else { return disconnect(for: 500) }
            isSubscribed = true
            guard let (filter, publisher) = pendingFilter.take(), publisher.isConnected else { return }
            for (topic, payload) in [
                (markerTopic, "before \(filter)"), (filter, ""), (markerTopic, publisher.target.name),
            ] {
                publisher.send(.publish(PublishPacket(topic: topic, payload: Array(payload.utf8))))
            }
        case .publish(let message): handle(message)
        default: break
        }
    }

    private func handle(_ message: PublishPacket) {
        if message.topic == expectedFilter { expectedFilter = nil }
        guard message.topic == markerTopic else { return heardAt[message.topic] = world.now }
        let text = String(decoding: message.payload, as: UTF8.self)
        guard !text.hasPrefix("before ") else {
            return expectedFilter = text == "before \(newFilter)" ? newFilter : nil
        }
        guard let filter = expectedFilter.take() else { return }
        world.report(
            .subackWithoutRoute,
            "\(target.name) acknowledged the filter \(filter), and \(text) then dropped its message")
    }
}
