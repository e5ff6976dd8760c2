/// One run from a seed: a lone node grows, and goes through episodes of an operator's action, edits of the rules and a fault, while clients
/// publish and subscribe. Then the faults end, and everything must arrive.
final class History {
    private static let episodes = 6

    private let world: World
    private let workload: Workload
    private let admin: Operator
    private let editor: RuleEditor
    private var pendingEdits = 0

    init(in world: World) {
        self.world = world
        workload = Workload(in: world)
        editor = RuleEditor(in: world)
        admin = Operator(world: world, editor: editor)
    }

    func run() throws(Violation) {
        defer { world.shutDown() }
        world.nodes[0].isSupervised = true
        try workload.start()
        if world.chance(oneIn: 2) { world.rows.isUnavailable = true }
        let initialCount = world.chance(oneIn: 3) ? world.draw(0...2) : 3
        for node in world.nodes.dropFirst().prefix(initialCount) { try admin.add(node) }
        for _ in 0..<Self.episodes { try runEpisode() }
        try admin.awaitSettled()
        try world.wait(for: "the last edit") { pendingEdits == 0 }
        world.rows.isUnavailable = false
        editor.enableAll()
        try workload.finish()
        try admin.checkCluster()
    }

    private func runEpisode() throws(Violation) {
        if world.chance(oneIn: 20) {
            try admin.awaitSettled()
            return try workload.loseWorker()
        }
        try admin.perform(world.pick(Operator.Action.allCases) ?? .none) {
            world.faults.schedule()
            world.after(world.draw(0...6000), workload.addSubscriber)
            scheduleEdits()
        }
        if world.chance(oneIn: 3) { editor.replay() }
        try world.wait(for: "the faults end") { world.faults.isIdle }
        try world.run(for: world.draw(0...2000))
    }

    /// The receivers are often unavailable meanwhile, so that the edits meet a backlog.
    private func scheduleEdits() {
        world.after(world.draw(0...3000)) { [self] in
            world.rows.isUnavailable = pendingEdits > 0 && world.chance(oneIn: 2)
        }
        for _ in 0..<world.draw(1...3) {
            pendingEdits += 1
            world.after(world.draw(0...6000)) { [self] in
                pendingEdits -= 1
                if let edit = world.pick(RuleEditor.Edit.allCases) { editor.perform(edit) }
            }
        }
    }
}
