/// Sets wall clocks wrong, as long as the cluster can know the right time. So no check has to excuse a wrong clock.
///
/// Nobody can tell a correction from a fault of most clocks, or of the only core's. And cores that start together have only
/// their clocks to go by. So one clock is wrong at a time, while another core serves and half of the cores run.
final class ClockFaults {
    /// Milliseconds for which the nodes may still count a clock's last report.
    private static let reportLifetime: Int64 = 4000

    private unowned let world: World
    private var nextAllowedAt: Int64 = 0

    init(in world: World) { self.world = world }

    /// After a recovery, the other cores are members that are not ready.
    func allowsWrongClock(on node: SimulatedNode) -> Bool {
        world.now >= nextAllowedAt && isTimeKnown(without: node) && cores.contains { $0 !== node && $0.isReady }
    }

    func setWrong(_ node: SimulatedNode, for duration: Int64) {
        let end = world.now + duration
        nextAllowedAt = end + Self.reportLifetime
        node.clockOffset = world.pick([-300_000, -5000, 5000, 300_000]) ?? 0
        world.after(0) { [self] in
            world.runtime.wait(until: world.runtime.now + end - world.now, every: 5) { !isTimeKnown(without: node) }
            world.trace("fault", "the clock of \(node.name) is right again")
            node.clockOffset = 0
        }
    }

    private var cores: [SimulatedNode] { world.nodes.filter { $0.role == .core && $0.isMember && $0.isBalanced } }

    private func isTimeKnown(without node: SimulatedNode) -> Bool {
        cores.contains { $0 !== node } && 2 * cores.count { $0.broker != nil } >= cores.count
    }
}
