import Control
import JSONTree
import Membership

/// A scenario's steps for the cluster as a whole.
///
///     form a b r                      joins the others to the first, one after another, and goes on as `whole`
///     whole a b r                     waits until each of them shows exactly these as running, with their cores voting in both logs
///     settle                          heals and starts everything, joins all nodes, and waits until they agree
///     members a b | voters a b | votes 7      what the largest cluster with a quorum must show
///     leader x y z | log-leader x y z         names that cluster's leader, or its session log's, `$x`, and its other cores `$y`, `$z`
///     objection c on a                has why a's status does not let the operator count on c, or `none`
///     watch a b                       from here on, records when one of them stops being ready while it runs
///     troubles                        has those moments as `unready`, and all nodes' warnings and errors as `warnings`
final class ClusterSteps {
    /// Node labels by variable.
    private(set) var variables: [String: String] = [:]
    private let world: World
    private let watch: ReadinessWatch

    init(in world: World) {
        self.world = world
        watch = ReadinessWatch(in: world)
    }

    /// - Returns: nil if it is no such step.
    func run(_ verb: String, _ words: [String]) throws(Violation) -> JSONValue? {
        switch (verb, words.count) {
        case ("form", 2...): try form(words.map(world.node(labelled:)))
        case ("whole", 1...): try awaitWhole(words.map(world.node(labelled:)))
        case ("settle", 0): try settle()
        case ("members", _): try world.expect(labels { _ in true }, words)
        case ("voters", _): try world.expect(labels { $0.part == "voter" }, words)
        case ("votes", 1): try world.expect(["\(labels { $0.part == "voter" }.count)"], words)
        case ("leader", 1...): try name(words) { $0.leader }
        case ("log-leader", 1...): try name(words) { $0.sessionLog?.part == "leader" }
        case ("objection", 3):
            let (node, observer) = try (world.node(labelled: words[0]), world.node(labelled: words[2]))
            guard let status = world.console.status(on: observer) else { return ["error": "no answer"] }
            return .string(status.problem(of: node) ?? "none")
        case ("watch", 1...): try words.map(world.node(labelled:)).forEach(watch.add)
        case ("troubles", 0):
            // The simulation's limits are low on purpose.
            let warnings = world.warnings.filter { !$0.contains("A limit is too low") }
            return [
                "unready": .array(watch.lapses.map(JSONValue.string)),
                "warnings": .array(warnings.map(JSONValue.string)),
            ]
        default: return nil
        }
        return .null
    }

    private var largestCluster: ClusterSummary? {
        world.nodes.compactMap(world.console.status).filter { $0.quorum == true }
            .max { $0.nodes?.count ?? 0 < $1.nodes?.count ?? 0 }
    }

    private func labels(where isIncluded: (ClusterSummary.Node) -> Bool) -> [String] {
        (largestCluster?.nodes ?? []).filter(isIncluded).map { String($0.node.drop { $0 != "@" }.dropFirst()) }
    }

    private func name(_ names: [String], leads: (ClusterSummary.Node) -> Bool) throws(Violation) {
        var leaders: [String] = []
        try world.wait(for: "a core leads") {
            leaders = labels { $0.alive && leads($0) }
            return leaders.count == 1
        }
        let cores = leaders + labels { $0.role == "core" }.filter { $0 != leaders[0] }
        for (name, label) in zip(names, cores) { variables["$" + name] = label }
    }

    private func form(_ nodes: [SimulatedNode]) throws(Violation) {
        for node in nodes.dropFirst() {
            do { try world.console.run(ClusterOperations.join, .init(node: nodes[0].name), on: node) } catch {
                throw world.unmet("\(node.name) does not join: \(error)")
            }
        }
        try awaitWhole(nodes)
    }

    private func awaitWhole(_ nodes: [SimulatedNode]) throws(Violation) {
        let (names, cores) = (nodes.map(\.name).sorted(), nodes.count { $0.role == .core })
        for node in nodes {
            try world.repeatUntilMet(within: 20_000) { () throws(Violation) in
                let status = world.console.status(on: node)
                let log = status?.entry(of: node)?.sessionLog
                guard status?.runningNodes.sorted() == names, status?.voters == cores, log?.leader != nil,
                    cores == 1 || log?.voters.count == cores
                else { throw world.unmet("the cluster is not whole on \(node.name): \(String(describing: status))") }
            }
        }
    }

    private func settle() throws(Violation) {
        world.network.healAll()
        try MachineSteps(world: world).launch(world.nodes)
        var leader: SimulatedNode?
        try world.wait(for: "a cluster has a leader", every: 500) {
            guard let status = largestCluster, status.nodes?.count ?? 0 > 1 else { return false }
            leader = status.leader.flatMap(world.node(named:))
            return leader != nil
        }
        leader?.isMember = true
        leader?.isBalanced = true
        for node in world.nodes where node !== leader { try Membership(world: world).join(node, byCommand: true) }
        let review = ClusterReview(world: world)
        try review.awaitSettled()
        try review.check()
    }
}
