import Broker

/// A node steps back only for a fault and only while another one does not, and it does step back for a wrong clock.
/// ``ReadinessAudit`` covers the other faults.
final class FitnessAudit {
    private unowned let world: World
    private var streaks = Streaks()
    /// The nodes that were unfit at the last check.
    private var unfit: Set<String> = []

    init(in world: World) {
        self.world = world
        world.every(500) { [unowned self] in check() }
    }

    private func check() {
        let members = world.nodes.filter { $0.isRunning && $0.isMember }
        let steppedBack = members.filter { $0.broker?.node.conditions.all.contains(.unfit) == true }
        for node in steppedBack where !unfit.contains(node.name) { checkCause(on: node) }
        unfit = Set(steppedBack.map(\.name))
        if !members.isEmpty, steppedBack.count == members.count, streaks.extend("all", to: world.now) {
            world.report(.allUnfit, "all running members are unfit: \(unfit.sorted())")
        }
        checkClocks(members)
    }

    private func checkCause(on node: SimulatedNode) {
        let recently = (world.now - Streaks.tolerance)...world.now
        guard !node.disk.hasDamage, !world.faults.wasActive(Set(Fault.allCases), during: recently) else { return }
        world.report(.unfitWithoutFault, "\(node.name) steps back: \(node.process?.readiness?.problems ?? [])")
    }

    /// It takes two cores to outvote a clock.
    private func checkClocks(_ members: [SimulatedNode]) {
        let since = world.now - 2000
        let witnesses = members.filter { node in
            node.role == .core && node.clockOffset == 0 && world.readiness.isReady(node, since: since)
                && world.readiness.hasStored(on: node, after: since)
        }
        guard witnesses.count >= 2 else { return }
        for node in members where abs(node.clockOffset) >= 60_000 && node.isReady {
            guard streaks.extend("clock \(node.name)", to: world.now) else { continue }
            world.report(.readyWithWrongClock, "\(node.name) is ready with a clock error of \(node.clockOffset) ms")
        }
    }
}
