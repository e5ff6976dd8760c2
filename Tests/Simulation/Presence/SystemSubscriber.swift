import MQTTCodec

/// A clean subscriber of the connection events on `$SYS`. The last event that it has got about a device on this
/// connection is true, unless a later one was lost as any QoS 0 message may be.
final class SystemSubscriber: SimulatedClient {
    private let hasKeepAlive: Bool
    private var subscribedAt = Int64.max
    /// By client id.
    private var sequences: [String: EventSequence] = [:]
    private var streaks = Streaks()

    init(_ id: String, hasKeepAlive: Bool, in world: World) {
        self.hasKeepAlive = hasKeepAlive
        super.init(id, expiry: 0, in: world)
    }

    override var noticesSilence: Bool { hasKeepAlive }

    override func connected(isPresent: Bool) { subscribe(to: ["$SYS/brokers/+/clients/#"], qos: .atLeastOnce) }

    override func disconnected() {
        subscribedAt = .max
        sequences = [:]
    }

    override func received(_ packet: Packet) {
        switch packet {
        case .suback(let answer):
            guard !answer.reasons.contains(where: \.isError) else { return disconnect(for: 500) }
            subscribedAt = world.now
        case .publish(let message):
            if message.qos != .atMostOnce { send(.puback(AckPacket(packetIdentifier: message.packetIdentifier))) }
            guard let device = world.presence.device(named: message.topic.split(separator: "/").dropLast().last) else {
                return
            }
            guard let event = ConnectionEvent(message) else {
                return world.report(.protocolError, "\(id) got no event on \(message.topic)")
            }
            world.trace(id, "hears \(event.word) of \(device.id)")
            sequences[device.id, default: EventSequence(of: device, at: id, hasManySenders: true)].append(event)
        default: break
        }
    }

    /// Those whose last event is not true, although the subscriber is owed the next.
    var outdated: [EventSequence] {
        sequences.values.filter { !$0.isTrue && !mayHaveMissedChange(of: $0.device) }.sorted {
            $0.device.id < $1.device.id
        }
    }

    /// Events wait while there is no quorum.
    override func act() -> Int64 {
        guard let node, world.readiness.hasStored(on: node, after: world.now - 3000) else { return 1000 }
        for sequence in outdated
        where streaks.extend("\(sequence.device.id) \(sequence.device.changedAt)", to: world.now) {
            sequence.report(.presenceWrong, "a false last event")
        }
        return 1000
    }

    /// The event may have met a broken link, or its node may have ended before sending it.
    private func mayHaveMissedChange(of device: TrackedDevice) -> Bool {
        let time = device.changedAt
        if time <= subscribedAt || world.faults.wasActive(Fault.cuttingLinks, during: time - 5000...world.now) {
            return true
        }
        guard device.isConnected, let source = device.node else {
            return world.nodes.contains { $0.interruptedAt >= time }
        }
        return source !== node && !world.readiness.isReady(source, since: time - 2000)
    }
}
