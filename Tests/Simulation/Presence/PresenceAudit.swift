import RowQueue

/// Once the faults have ended, the last event that a webhook or a `$SYS` subscriber has got about a device is true, each
/// connection has had one end, and each connected device is retained as online.
final class PresenceAudit {
    static let receiver = 4

    private unowned let world: World
    /// What the webhook has got, for each device.
    private var sequences: [EventSequence] = []
    private var subscribers: [SystemSubscriber] = []
    /// A row may arrive again, with the same id.
    private var deliveries: Set<String> = []

    init(in world: World) { self.world = world }

    func device(named id: Substring?) -> TrackedDevice? { index(of: id).map { sequences[$0].device } }

    private func index(of id: Substring?) -> Int? {
        guard let id, id.hasPrefix(TrackedDevice.prefix) else { return nil }
        return Int(id.dropFirst(TrackedDevice.prefix.count))
    }

    func start() {
        subscribers = [true, false].map { SystemSubscriber("system-\($0 ? 1 : 2)", hasKeepAlive: $0, in: world) }
        world.every(100) { [unowned self] in
            guard world.nodes.count(where: \.isMember) <= 1 else { return }
            for index in sequences.indices { sequences[index].followsLoneNode = true }
        }
    }

    /// For each episode.
    func addDevices() {
        for _ in 0..<3 {
            sequences.append(EventSequence(of: TrackedDevice(number: sequences.count, in: world), at: "the webhook"))
        }
    }

    /// See ``EventSequence/forget(since:)``.
    func forgetEvents(since time: Int64) { for index in sequences.indices { sequences[index].forget(since: time) } }

    func receive(_ frame: RowFrame) {
        guard deliveries.insert(frame.id.text).inserted else { return }
        guard let event = ConnectionEvent(json: Array(frame.body)), let index = index(of: event.clientID[...]) else {
            return world.report(.rowMisdirected, "'\(String(decoding: frame.body, as: UTF8.self))' is not an event")
        }
        world.trace("receiver", "hears \(event.word) of \(event.clientID)")
        if event.reason == "node_down" { world.reached.insert(.connectionEndedWithNode) }
        sequences[index].append(event)
    }

    /// Whenever the faults have ended and the cluster has settled. Blocks.
    func check() throws(Violation) {
        let resting = sequences.indices.filter { !sequences[$0].device.isMoving }
        let devices = resting.map { sequences[$0].device }
        let delivered = world.rows.isUnavailable ? [] : resting
        try world.run(atMost: Workload.maxDrainTime) {
            devices.allSatisfy(\.isSettled) && subscribers.allSatisfy(\.outdated.isEmpty)
                && delivered.allSatisfy { sequences[$0].isTrue && sequences[$0].connectionWithoutEnd == nil }
        }
        for index in delivered { sequences[index].check() }
        let end = world.now + Streaks.tolerance
        // The operator may replace a damaged node at any time.
        for node in world.nodes where node.isMember && !node.disk.hasDamage {
            while let difference = try difference(of: devices, on: node) {
                guard world.now < end else { return world.report(.onlineNotRetained, "\(node.name) has \(difference)") }
                try world.run(for: 1000)
            }
        }
    }

    private func difference(of devices: [TrackedDevice], on node: SimulatedNode) throws(Violation) -> String? {
        let values = try RetainedReader.read([TrackedDevice.filter], on: node)
        return devices.first { $0.isConnected && values[$0.topic] != $0.announcement }
            .map { "'\(values[$0.topic] ?? "")' on \($0.topic), while its device has connection \($0.connectionCount)" }
    }
}
