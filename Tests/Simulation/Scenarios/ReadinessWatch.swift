import Control

/// Records each moment in which a process that has been ready is not, until it stops.
final class ReadinessWatch {
    private(set) var lapses: [String] = []
    private var nodes: [SimulatedNode] = []
    /// By node name, the process that was ready at the last check.
    private var ready: [String: NodeProcess] = [:]
    private unowned let world: World

    init(in world: World) { self.world = world }

    func add(_ node: SimulatedNode) {
        if nodes.isEmpty { world.every(10) { [self] in check() } }
        nodes.append(node)
    }

    private func check() {
        for node in nodes {
            guard let process = node.process, let readiness = process.readiness else { continue }
            if ready[node.name] === process, !readiness.isReady {
                lapses.append("\(node.name) at \(world.now): \(readiness.problems)")
            }
            ready[node.name] = readiness.isReady ? process : nil
        }
    }
}
