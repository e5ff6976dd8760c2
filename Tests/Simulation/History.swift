/// One run from a seed: a lone node grows, and goes through episodes of an operator's action and a fault, while clients
/// publish and subscribe. Then the faults end, and everything must arrive.
final class History {
    private static let episodes = 6

    private let world: World
    private let workload: Workload
    private let admin: Operator
    private var isFaulty = false

    init(in world: World) {
        self.world = world
        workload = Workload(in: world)
        admin = Operator(world: world)
    }

    func run() throws(Violation) {
        defer { world.shutDown() }
        world.nodes[0].isSupervised = true
        try workload.start()
        let initialCount = world.chance(oneIn: 3) ? world.draw(0...2) : 3
        for node in world.nodes.dropFirst().prefix(initialCount) { try admin.add(node) }
        for _ in 0..<Self.episodes { try runEpisode() }
        try admin.awaitSettled()
        try workload.finish()
        try admin.checkCluster()
    }

    private func runEpisode() throws(Violation) {
        if world.chance(oneIn: 20) {
            try admin.awaitSettled()
            return try workload.loseWorker()
        }
        try admin.perform(world.pick(Operator.Action.allCases) ?? .none) {
            if !world.chance(oneIn: 4) { scheduleFault() }
            world.after(world.draw(0...6000), workload.addSubscriber)
        }
        try world.wait(for: "the fault ends") { !isFaulty }
        try world.run(for: world.draw(0...2000))
    }

    /// By timers, since an action or a background task may block the history.
    private func scheduleFault() {
        isFaulty = true
        world.after(world.draw(0...1500)) { [self] in
            guard let fault = world.pick(Fault.allCases), let node = world.pick(world.nodes.filter(\.isSupervised))
            else {
                return isFaulty = false
            }
            let duration: Int64 = world.chance(oneIn: 3) ? world.draw(11_000...22_000) : world.draw(200...6000)
            world.trace("fault", "\(fault) at \(node.name) for \(duration) ms")
            let end = fault.begin(at: node, for: duration)
            world.after(duration) { [self] in
                end()
                isFaulty = false
                world.trace("fault", "ends")
            }
        }
    }
}
