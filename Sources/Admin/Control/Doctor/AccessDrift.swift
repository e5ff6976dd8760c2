import Broker
import Buffers
import Problems
import Synchronization

/// Keys of the access settings that divide the nodes in the same way.
package struct AccessDifference: Equatable, Sendable {
    package let keys: [String]
    /// The nodes that agree with each other, sorted.
    package let groups: [[String]]

    /// A listener is compared among the nodes that have it. Only nodes of one version are compared, since another
    /// version may have other defaults, or hash them differently.
    package static func all(among nodes: [(node: String, version: String, settings: [String: UInt64])]) -> [Self] {
        var keysByDivision: [[[String]]: [String]] = [:]
        for peers in Dictionary(grouping: nodes.sorted { $0.node < $1.node }, by: \.version).values {
            for key in Set(peers.flatMap(\.settings.keys)).sorted() {
                var groups: [UInt64: [String]] = [:]
                for peer in peers {
                    if let hash = peer.settings[key] { groups[hash, default: []].append(peer.node) }
                }
                guard groups.count > 1 else { continue }
                keysByDivision[groups.values.sorted { $0.lexicographicallyPrecedes($1) }, default: []].append(key)
            }
        }
        return keysByDivision.map { Self(keys: $0.value, groups: $0.key) }
            .sorted { ($0.keys + $0.groups[0]).lexicographicallyPrecedes($1.keys + $1.groups[0]) }
    }
}

/// Compares the members' ``AccessFingerprints`` every few seconds, and raises an alarm while they differ. Any thread.
final class AccessDrift: Sendable {
    struct Fingerprints: ControlMessage {
        var version: String
        var settings: [String: UInt64]
    }

    static let fingerprints = ControlOperation<Empty, Fingerprints>.query("doctor.access", .local) { plane, _, _ in
        Fingerprints(
            version: plane.version,
            settings: AccessFingerprints.all(plane.settings.active, plane.access.access, readsFiles: false))
    }.with(peerTimeout: .seconds(2))

    /// Milliseconds.
    private static let interval = 3000

    private let isStopped = Atomic(false)

    /// Polls until ``stop()``.
    func start(_ plane: ControlPlane) {
        poll(plane, on: plane.node.runtime.makeQueue("access-drift"), previous: [])
    }

    func stop() { isStopped.store(true, ordering: .relaxed) }

    /// A result counts when it comes twice, because a change through the API does not reach all nodes at the same moment.
    private func poll(_ plane: ControlPlane, on queue: any TaskQueue, previous: [AccessDifference]) {
        queue.async(afterMilliseconds: Self.interval) { [weak plane, self] in
            guard let plane, !isStopped.load(ordering: .relaxed) else { return }
            // A node that is down has its own alarm.
            let answers =
                (try? plane.gather(Self.fingerprints, Empty(), as: .local("access comparison")))?.answers ?? []
            let differences = AccessDifference.all(
                among: answers.map { ($0.node, $0.value.version, $0.value.settings) })
            if differences == previous {
                let alarm = Alarms.cluster.accessRulesDiffer
                let problem = differences.first.map {
                    alarm((keys: Set(differences.flatMap(\.keys)).sorted(), key: $0.keys[0], groups: $0.groups))
                }
                plane.node.alarms.set(alarm.id, to: problem)
            }
            poll(plane, on: queue, previous: differences)
        }
    }
}
