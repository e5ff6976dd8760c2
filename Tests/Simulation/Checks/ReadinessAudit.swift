import Broker
import Problems

/// A node that says it is ready can serve: it acknowledges, exchanges messages with the other ready nodes, and has the
/// cluster's rules. A ``Probe`` on each node tries it, and the other nodes show whether it is possible at present.
final class ReadinessAudit {
    private unowned let world: World
    private let probes: [Probe]
    private var streaks = Streaks()
    /// By node.
    private var readySince: [String: Int64] = [:]
    /// Some node has acknowledged stored messages without a pause since then; nil if none does.
    private(set) var servingSince: Int64?

    init(in world: World) {
        self.world = world
        probes = world.nodes.map(Probe.init)
        world.every(500) { [unowned self] in check() }
    }

    /// Whether the cluster has acknowledged stored messages without a pause since that time.
    func hasServed(since time: Int64) -> Bool { servingSince ?? .max <= time }

    /// By the last check, so it never blocks.
    func isReady(_ node: SimulatedNode, since time: Int64) -> Bool {
        readySince[node.name] ?? .max <= time
    }

    /// Whether the node has acknowledged a stored message that it got after that time.
    func hasStored(on node: SimulatedNode, after time: Int64) -> Bool {
        probes.contains { $0.target === node && $0.storedUpTo > time }
    }

    private func check() {
        let ready = probes.filter(\.target.claimsReadiness)
        readySince = Dictionary(
            uniqueKeysWithValues: ready.map { ($0.target.name, readySince[$0.target.name] ?? world.now) })
        let served = ready.filter(\.isServed)
        servingSince = served.isEmpty ? nil : servingSince ?? world.now
        for probe in ready {
            checkService(probe, witness: served.first)
            for other in served where other !== probe { compare(probe, with: other) }
        }
        if world.chance(oneIn: 4), let probe = world.pick(ready), let other = world.pick(ready), other !== probe {
            probe.subscribeToNewFilter(publishedBy: other)
        }
    }

    private func checkService(_ probe: Probe, witness: Probe?) {
        guard !probe.isServed else { return }
        let node = probe.target
        if let witness {
            guard streaks.extend("service \(node.name)", to: world.now) else { return }
            world.report(
                .readyCannotServe, "\(node.name) is ready and acknowledges nothing, unlike \(witness.target.name)")
        } else if node.broker?.state == .serving {
            checkExplanation(on: node)
        }
    }

    /// With full disks the nodes stay ready, and an alarm says why they refuse messages.
    private func checkExplanation(on node: SimulatedNode) {
        let streak = "quorum \(node.name)"
        let hasLasted = streaks.extend(streak, to: world.now)
        node.inspect { [unowned self] broker, _ in
            if broker.alarms.activated.contains(where: { $0.id == Alarms.storage.diskFull.id }) {
                streaks.end(streak)
            } else if hasLasted {
                world.report(
                    .servingWithoutQuorum, "\(node.name) says serving, and no node acknowledges a stored message")
            }
        }
    }

    /// - Parameter other: on a node that acknowledges.
    private func compare(_ probe: Probe, with other: Probe) {
        let name = probe.target.name
        let otherName = other.target.name
        if probe.misses(other), streaks.extend("link \(otherName) \(name)", to: world.now) {
            world.report(
                .readyWithoutLink, "\(name) is ready, and gets none of the messages that \(otherName) acknowledges")
        }
        guard let own = probe.target.rules?.generation, let newer = other.target.rules?.generation, own < newer,
            streaks.extend("rules \(name) \(own)", to: world.now)
        else { return }
        world.report(
            .readyWithOldRules, "\(name) is ready with the rules of generation \(own); \(otherName) has \(newer)")
    }
}
