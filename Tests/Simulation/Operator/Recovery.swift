import Control
import Membership

/// `cluster recover` after an outage of all nodes, as docs/guide/cluster.md says.
///
/// A recovery loses what only the other cores had. So this one keeps a core that is the most up to date in both logs, and
/// may then lose nothing.
struct Recovery {
    let world: World

    /// Blocks.
    func run() throws(Violation) {
        let members = world.nodes.filter(\.isMember)
        for node in members {
            node.isSupervised = false
            node.kill(for: 0)
        }
        let kept = recoverNewest(of: members.filter { $0.role == .core })
        let others = members.filter { kept != nil && $0 !== kept }
        for node in others { node.isLeftOut = true }
        let membership = Membership(world: world)
        // The other machines are either replaced, or come back as they were.
        let lost = world.chance(oneIn: 2) ? [] : others.filter { _ in !world.chance(oneIn: 3) }
        for node in lost { membership.destroy(node) }
        // Cores that run without reaching the recovered one cannot know of it, and would be a second cluster.
        if let kept {
            kept.isSupervised = true
            try world.wait(for: "the recovered core runs") {
                world.faults.isIdle && kept.process?.acceptsCommands == true
            }
        }
        for node in members where node.isMember { node.isSupervised = true }
        guard kept != nil else { return }
        for node in others where node.isMember {
            try world.run(for: world.draw(0...6000))
            node.isBalanced = false
            try membership.join(node, byCommand: true)
        }
        for node in lost { try world.chance(oneIn: 2) ? membership.add(node) : membership.forceLeave(node) }
    }

    /// - Returns: nil if no core has the newest entries of both logs, or a command fails. The nodes then just restart.
    private func recoverNewest(of cores: [SimulatedNode]) -> SimulatedNode? {
        do throws(ClusterStorageError) {
            let logs = try cores.map { node throws(ClusterStorageError) in try command(on: node).inspect() }
            let newest = logs.indices.filter { index in logs.allSatisfy { Self.covers(logs[index], $0) } }
            guard let index = world.pick(newest) else { return nil }
            let epoch = try command(on: cores[index]).keep { [world] address in
                world.nodes.contains { $0.host == address.host && $0.process != nil }
            }
            world.voters.reset()
            world.trace("operator", "recovers \(cores[index].name) in epoch \(epoch)")
            return cores[index]
        } catch {
            world.trace("operator", "cannot recover: \(error)")
            return nil
        }
    }

    private static func covers(_ one: ClusterRecovery.Inspection, _ other: ClusterRecovery.Inspection) -> Bool {
        (one.term, one.index) >= (other.term, other.index) && (one.sessionLog ?? (0, 0)) >= (other.sessionLog ?? (0, 0))
    }

    func command(on node: SimulatedNode) -> ClusterRecovery {
        let runtime = world.makeRuntime()
        runtime.clockOffset = node.clockOffset
        return ClusterRecovery(
            name: node.name, dataDirectory: NodeProcess.dataDirectory,
            files: ProcessFiles(node.disk, pause: runtime.sleep), runtime: runtime, logger: world.logger(for: node.name)
        )
    }
}
