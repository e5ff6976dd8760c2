import Broker
import Buffers
import Synchronization

/// Asks the other members whether they have allowed a message of the clients that ``DeniedPublishers`` suspects. It sends
/// nothing while there are none. Any thread. [ADR-0066]
final class DenialInquiry: Sendable {
    struct Suspects: ControlMessage {
        var keys: [UInt64]
    }

    struct Allowed: ControlMessage {
        struct Client: ControlMessage {
            var key: UInt64
            /// Milliseconds ago, since the nodes' clocks differ.
            var age: Int64
        }

        var clients: [Client]
    }

    static let lastAllowed = ControlOperation<Suspects, Allowed>.query("doctor.publishers", .local) {
        plane, _, suspects in
        let now = plane.node.runtime.read().now
        return Allowed(
            clients: suspects.keys.prefix(DeniedPublishers.maxStreaks).compactMap { key in
                plane.node.deniedPublishers.lastAllowed(key: key).map { Allowed.Client(key: key, age: now - $0) }
            })
    }.with(peerTimeout: .seconds(2))

    /// Milliseconds.
    private static let interval = 1000

    private let isStopped = Atomic(false)

    /// Polls until ``stop()``.
    func start(_ plane: ControlPlane) {
        plane.node.deniedPublishers.expectPeers()
        poll(plane, on: plane.node.runtime.makeQueue("denial-inquiry"))
    }

    func stop() { isStopped.store(true, ordering: .relaxed) }

    private func poll(_ plane: ControlPlane, on queue: any TaskQueue) {
        queue.async(afterMilliseconds: Self.interval) { [weak plane, self] in
            guard let plane, !isStopped.load(ordering: .relaxed) else { return }
            Self.ask(plane)
            poll(plane, on: queue)
        }
    }

    private static func ask(_ plane: ControlPlane) {
        let (publishers, askedAt) = (plane.node.deniedPublishers, plane.node.runtime.read().now)
        let keys = publishers.suspects(now: askedAt)
        guard !keys.isEmpty else { return }
        // A node that is down counts as one that has allowed nothing.
        let others = plane.members.filter { $0 != plane.nodeName }
        let gathered = try? plane.gather(lastAllowed, Suspects(keys: keys), as: .local("denied publishers"), on: others)
        // The answers' delay makes an allowed message seem later, so a doubt ends the alarm.
        let now = plane.node.runtime.read().now
        let times = (gathered?.answers ?? []).flatMap(\.value.clients).map { ($0.key, now &- max($0.age, 0)) }
        publishers.settle(keys, askedAt: askedAt, allowedAt: Dictionary(times, uniquingKeysWith: max))
    }
}
