import Cluster
import Control

/// A script for the simulation's nodes: one step a line, `#` begins a comment, times are milliseconds.
///
///     cores a b c | replicants r      starts them, each as a cluster of its own
///     configure autoclean: 1m         adds a key to the `cluster` section, for the next starts
///     join b a | leave b              begins the command on b; the script goes on meanwhile
///     remove c by a                   the same for `force-leave`
///     crash a | wipe a | start a      `wipe` also empties the disk
///     cut a b | heal | wait 5000
///     settle                          heals and starts everything, joins all nodes, and waits until they agree
///     members a b | voters a b | votes 7      what the largest cluster with a quorum must show
///     said b done|refused             how the node's last command must have ended
final class Scenario {
    private let steps: [(line: Int, words: [String])]
    private let world: World
    /// By host.
    private var answers: [String: String] = [:]

    init(_ text: String, seed: UInt64, isTracing: Bool) {
        steps = text.split(separator: "\n", omittingEmptySubsequences: false).enumerated()
            .map { ($0 + 1, $1.prefix { $0 != "#" }.split(separator: " ").map(String.init)) }.filter { !$0.1.isEmpty }
        let machines = steps.map(\.words).flatMap { words -> [(String, NodeRole)] in
            let role: NodeRole? = ["cores": .core, "replicants": .replicant][words[0]]
            return role.map { role in words.dropFirst().map { ($0, role) } } ?? []
        }
        world = World(seed: seed, machines: machines, isTracing: isTracing)
    }

    /// - Returns: the first violation, with its line.
    func run() -> String? {
        for (line, words) in steps {
            world.trace("scenario", words.joined(separator: " "))
            do { try run(words[0], Array(words.dropFirst())) } catch { return "line \(line): \(error)" }
            if let violation = world.violations.first { return "line \(line): \(violation)" }
        }
        return nil
    }

    private func run(_ verb: String, _ words: [String]) throws(Violation) {
        switch (verb, words.count) {
        case ("cores", _), ("replicants", _), ("start", _): try start(words.map(node))
        case ("configure", _): for node in world.nodes { node.clusterKeys.append(words.joined(separator: " ")) }
        case ("join", 2): try begin(ClusterOperations.join, .init(node: node(words[1]).name), on: node(words[0]))
        case ("leave", 1): try begin(ClusterOperations.leave, .init(), on: node(words[0]))
        case ("remove", 3):
            try begin(ClusterOperations.forceLeave, .init(node: node(words[0]).name), on: node(words[2]))
        case ("crash", 1), ("wipe", 1):
            let node = try node(words[0])
            node.isSupervised = false
            node.kill(for: 0)
            if verb == "wipe" { node.wipe() }
        case ("cut", 2): try world.network.cut(node(words[0]).host, node(words[1]).host)
        case ("heal", 0): world.network.healAll()
        case ("wait", 1) where Int64(words[0]) != nil: try world.run(for: Int64(words[0]) ?? 0)
        case ("settle", 0): try settle()
        case ("members", _): try expect(hosts { _ in true }, words)
        case ("voters", _): try expect(hosts { $0.part == "voter" }, words)
        case ("votes", 1): try expect(["\(hosts { $0.part == "voter" }.count)"], words)
        case ("said", 2): try expect([answers[words[0]] ?? "nothing"], [words[1]])
        default: throw failure(.setup, "there is no such step")
        }
    }

    private func node(_ host: String) throws(Violation) -> SimulatedNode {
        guard let node = world.nodes.first(where: { $0.host == host }) else { throw failure(.setup, "no node \(host)") }
        return node
    }

    private func failure(_ check: Check, _ detail: String) -> Violation {
        Violation(check: check, time: world.now, detail: detail)
    }

    private func expect(_ found: [String], _ expected: [String]) throws(Violation) {
        guard found.sorted() != expected.sorted() else { return }
        throw failure(.scenario, "expected \(expected), found \(found.sorted())")
    }

    /// Returns when they take commands.
    private func start(_ nodes: [SimulatedNode]) throws(Violation) {
        for node in nodes { node.isSupervised = true }
        try world.wait(for: "the nodes start") { nodes.allSatisfy { $0.process?.acceptsCommands == true } }
    }

    private func begin<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request, on node: SimulatedNode
    ) {
        answers[node.host] = nil
        (node.isMember, node.isBalanced) = (false, false)
        world.spawn { [self] in
            answers[node.host] = (try? world.console.run(operation, request, on: node)) == nil ? "refused" : "done"
        }
    }

    private var largestCluster: ClusterSummary? {
        world.nodes.compactMap(world.console.status).filter { $0.quorum == true }
            .max { $0.nodes?.count ?? 0 < $1.nodes?.count ?? 0 }
    }

    private func hosts(where isIncluded: (ClusterSummary.Node) -> Bool) -> [String] {
        (largestCluster?.nodes ?? []).filter(isIncluded).compactMap { world.node(named: $0.node)?.host }
    }

    private func settle() throws(Violation) {
        world.network.healAll()
        try start(world.nodes)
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
