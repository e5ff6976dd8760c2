import Mesh

/// One run from a seed. A lone node grows into a cluster, and goes through episodes of an operator's actions, edits of the
/// rules and faults, while clients publish and subscribe. Then the faults end, and everything must arrive.
final class History {
    static let machines: [(host: String, role: NodeRole)] =
        (1...5).map { ("n\($0)", .core) } + (6...7).map { ("r\($0)", .replicant) }
    private static let episodes = 5

    private let world: World
    private let workload: Workload
    private let admin: Operator
    private let editor: RuleEditor
    private let review: ClusterReview
    private var procedures: SenderProcedures { SenderProcedures(world: world, admin: admin) }
    /// Edits and actions that a timer will begin.
    private var scheduled = 0

    init(in world: World) {
        self.world = world
        workload = Workload(in: world)
        editor = RuleEditor(in: world)
        admin = Operator(in: world)
        review = ClusterReview(world: world)
    }

    func run() throws(Violation) {
        let plan = world.senderPlan
        try Membership(world: world).found(on: world.nodes[0])
        for node in world.nodes { world.every(5000) { [admin] in admin.monitor(node) } }
        try world.wait(for: "the first rules") { world.deployer.isIdle }
        try workload.start()
        if world.chance(oneIn: 2) { world.rows.isUnavailable = true }
        workload.startWatchers()
        world.presence.addDevices()
        try grow()
        if let budget = workload.budget {
            try settle()
            try budget.exhaust()
        }
        for episode in 0..<Self.episodes {
            if episode == plan.pausedEpisode {
                try settle()
                try procedures.pauseDuringDrain()
            }
            try runEpisode()
        }
        try settle()
        world.rows.isUnavailable = false
        editor.enableAll()
        try world.wait(for: "the last rules") { world.deployer.isIdle }
        try workload.finish()
        try review.check()
    }

    /// To one to five cores and up to two replicants.
    private func grow() throws(Violation) {
        let cores = world.nodes.filter { $0.role == .core }.prefix(world.pick([1, 2, 3, 3, 3, 3, 4, 5]) ?? 1)
        let replicants = world.nodes.filter { $0.role == .replicant }.prefix(world.pick([0, 0, 1, 1, 2]) ?? 0)
        for node in cores.dropFirst() + replicants { schedule(within: 2000) { [self] in admin.add(node) } }
        try awaitActions()
    }

    private func runEpisode() throws(Violation) {
        switch world.draw(1...24) {
        case 1, 2:
            try settle()
            return try workload.runSlowEpisode()
        case 3:
            try settle()
            admin.takeDayOff()
        case 4, 5:
            try settle()
            admin.recover()
        case 6...9:
            try settle()
            admin.restartAll()
        default:
            for _ in 0..<world.draw(0...3) {
                schedule(within: 4000) { [self] in admin.begin(world.pick(Operator.Action.allCases + [.join]) ?? .join)
                }
            }
        }
        workload.budget?.scheduleChange()
        world.presence.addDevices()
        world.faults.schedule(witnesses: workload.witnesses)
        world.after(world.draw(0...6000), workload.addSubscriber)
        scheduleEdits()
        try awaitActions()
        if world.chance(oneIn: 3) { editor.replay() }
        try world.wait(for: "the faults end") { world.faults.isIdle }
        try world.run(for: world.draw(0...2000))
    }

    /// The receivers are often unavailable meanwhile, so that the edits meet a backlog.
    private func scheduleEdits() {
        schedule(within: 3000) { [self] in world.rows.isUnavailable = world.chance(oneIn: 3) }
        for _ in 0..<world.draw(1...3) {
            schedule(within: 5000) { [self] in world.pick(RuleEditor.Edit.allCases).map(editor.perform) }
        }
    }

    private func schedule(within milliseconds: Int64, _ body: @escaping () -> Void) {
        scheduled += 1
        world.after(world.draw(0...milliseconds)) { [self] in
            body()
            scheduled -= 1
        }
    }

    /// The monitoring may begin to replace a node meanwhile.
    private func settle() throws(Violation) {
        repeat {
            try awaitActions()
            try review.awaitSettled()
            if admin.isIdle { try world.presence.check() }
        } while !admin.isIdle
    }

    /// Each action has a deadline of its own.
    private func awaitActions() throws(Violation) {
        while scheduled > 0 || !admin.isIdle { try world.run(for: 50) }
    }
}
