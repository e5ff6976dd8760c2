import Buffers
import Membership
import Storage

/// The faults that delay, interrupt or undo a disk's writes.
final class DiskFaults {
    /// Milliseconds for which a crash waits for the disk call that it is to interrupt.
    private static let maxCrashDelay: Int64 = 150

    private unowned let world: World

    init(in world: World) { self.world = world }

    func stall(_ disk: MemoryDisk, for milliseconds: Int64) {
        disk.stalls += 1
        world.after(milliseconds) { disk.stalls -= 1 }
    }

    /// Lets the waiting calls pass once in each `latency`.
    func slowDown(_ disk: MemoryDisk, until end: Int64, latency: Int64) {
        guard world.now < end else { return }
        stall(disk, for: min(latency, end - world.now))
        world.after(latency + 10) { [self] in slowDown(disk, until: end, latency: latency) }
    }

    /// Stops each node's disk between two calls, or only its syncs, and kills the nodes together a moment later. What a node
    /// acknowledges in between is not on its disk.
    func crash(_ nodes: [SimulatedNode], losesPower: Bool, for duration: Int64) {
        let delay = min(duration, world.draw(0...Self.maxCrashDelay))
        let end = world.now + delay
        let stopsOnlySyncs = losesPower && world.chance(oneIn: 2)
        for disk in nodes.map(\.disk) {
            guard !stopsOnlySyncs else {
                disk.syncStalls += 1
                world.after(delay + Scheduler.stepMilliseconds) { disk.syncStalls -= 1 }
                continue
            }
            disk.interrupt(afterCalls: world.draw(0...4)) { [self] in
                if world.now < end { stall(disk, for: end - world.now) }
            }
        }
        world.after(delay) { [self] in
            for node in nodes {
                node.kill(for: duration - delay, losesPower: losesPower)
                if losesPower { loseUnsyncedWrites(of: node) }
            }
        }
    }

    /// With `durability: process`, a node's own WAL is not promised to survive a power loss, so that is damage.
    private func loseUnsyncedWrites(of node: SimulatedNode) {
        guard world.durability == .fsync || admitDamage(on: node) else { return }
        var random = SplitMix64(seed: world.draw(0 ... .max))
        node.disk.losePower(using: &random)
        world.trace(node.name, "loses its unsynced writes")
        if node.isMember, world.nodes.count(where: \.isMember) == 1 {
            let wasStalled = world.faults.wasActive(
                [.slowDisk, .stalledDisk, .stalledStorage], during: world.now - Self.maxCrashDelay...world.now)
            world.presence.forgetEvents(since: world.now - (wasStalled ? 20_000 : Self.maxCrashDelay + 10))
        }
    }

    /// A node reads most of its files only when it starts, so it is often restarted.
    func flipByte(on node: SimulatedNode, restartsAfter duration: Int64) {
        var random = SplitMix64(seed: world.draw(0 ... .max))
        guard admitDamage(on: node), let place = node.disk.flipByte(using: &random) else { return }
        world.trace(node.name, "has a flipped \(place)")
        if world.chance(oneIn: 2) { node.kill(for: duration) }
    }

    /// Marks the node's disk as damaged, if the damaged copies remain a minority.
    private func admitDamage(on node: SimulatedNode) -> Bool {
        // A core that is leaving has no clients, but may still vote.
        let cores = world.nodes.filter {
            ($0.isBalanced || $0 === node || $0.isMember && $0.disk.hasDamage) && !$0.isLeftOut && $0.role == .core
        }
        guard node.isMember, 2 * cores.count(where: { $0 === node || $0.disk.hasDamage }) < cores.count else {
            return false
        }
        node.disk.hasDamage = true
        return true
    }
}
