import Buffers
import Cluster
import ClusterSimulation
import Consensus
import Testing

/// Nodes that come and go while others fail. Runs a scenario: a step a line. Times in milliseconds.
///
///     cores a b c | replicants r  starts them, each on its own; the first core founds the cluster
///     join b a | leave b          asks for it; the answer comes with time
///     remove b by a (--live)      has another node removed
///     crash a | start a | wipe a  the disk is empty after the last
///     cut a b | heal a b | heal | wait 5000
///     storm 50                    so many of all these, in any order
///     settle                      heals and starts everything, has all join, and waits until all agree
///     members a b | voters a b    who is in, and who votes
///     votes 7                     how many do
///     said b done|refused|unknown what came of the node's last wish
struct MembershipSimulation: Scenario {
    private let hosts: SimulatedHosts
    private let log: SimulatedLog
    private let nodes = Nodes()
    private var random: SplitMix64
    private var ticks = 0

    /// The processes, and the disks of those that do not run.
    private final class Nodes: @unchecked Sendable {
        var running: [String: SimulatedMember] = [:]
        var disks: [String: SimulatedMember.Disk] = [:]
        var roles: [String: NodeRole] = [:]
        var cuts: Set<Set<String>> = []
        /// Ids whose disks are no more.
        var wiped: Set<UInt64> = []
        var lastID: UInt64 = 0

        var sorted: [SimulatedMember] { running.values.sorted { $0.name < $1.name } }

        func takeID() -> UInt64 {
            lastID += 1
            return lastID
        }

        func node(_ id: UInt64) -> SimulatedMember? {
            running.values.first { $0.disk.id == id && $0.disk.exclusion == nil }
        }

        func reaches(_ one: UInt64, _ other: UInt64) -> Bool {
            guard let first = node(one), let second = node(other) else { return false }
            return one == other
                || first.isLinked(second) && second.isLinked(first) && !cuts.contains([first.name, second.name])
        }
    }

    init(seed: UInt64) {
        hosts = SimulatedHosts([], seed: seed, stepMilliseconds: 10)
        hosts.network.delay = 1...10
        log = SimulatedLog(hosts: hosts, seed: seed)
        random = SplitMix64(seed: seed)
        let (nodes, log) = (nodes, log)
        log.reaches = { [unowned nodes] in nodes.reaches($0, $1) }
        log.committed = { [unowned nodes, unowned log] in
            log.leader.flatMap { nodes.node($0) }?.apply(upTo: log.entries.count)
        }
    }

    mutating func run(_ verb: String, _ words: [String]) -> String? {
        let name = words.first ?? ""
        switch verb {
        case "cores", "replicants":
            for name in words {
                nodes.roles[name] = verb == "cores" ? .core : .replicant
                start(name)
            }
            if log.members.isEmpty { nodes.running[name]?.found() }
            wait(500)
        case "join": nodes.running[name]?.join(words[1])
        case "leave": nodes.running[name]?.leave()
        case "remove": nodes.running[words[2]]?.remove(name, mayBeAlive: words.contains("--live")) { _ in }
        case "crash": crash(name)
        case "start": start(name)
        case "wipe": wipe(name)
        case "cut": cut(name, words[1])
        case "heal" where words.count == 2:
            hosts.network.heal(name, words[1])
            nodes.cuts.remove([name, words[1]])
        case "heal": heal()
        case "wait": wait(Int(name) ?? 0)
        case "storm": for _ in 0..<(Int(name) ?? 0) { storm() }
        case "settle": return settle() ?? takeProblem()
        case "members": return difference(Set(log.state.members.keys), words)
        case "voters": return difference(Set(log.voters.map(\.name)), words)
        case "votes": return log.voters.count == Int(name) ? nil : "\(log.voters.count) vote"
        case "said": return answer(of: name, is: words[1])
        default: return "not a step: \(verb) \(words)"
        }
        return takeProblem()
    }

    // MARK: Faults

    private func start(_ name: String) {
        guard nodes.running[name] == nil, let role = nodes.roles[name] else { return }
        do {
            nodes.running[name] = try SimulatedMember(
                name, role, nodes.disks.removeValue(forKey: name), hosts: hosts, log: log,
                takeID: { [unowned nodes] in nodes.takeID() })
        } catch { Issue.record(error) }
    }

    private func crash(_ name: String) {
        guard let node = nodes.running.removeValue(forKey: name) else { return }
        nodes.disks[name] = node.crash()
    }

    private func wipe(_ name: String) {
        crash(name)
        if let disk = nodes.disks.removeValue(forKey: name) { nodes.wiped.insert(disk.id) }
    }

    private func cut(_ one: String, _ other: String) {
        hosts.network.cut(one, other)
        nodes.cuts.insert([one, other])
    }

    private func heal() {
        hosts.network.healAll()
        nodes.cuts = []
    }

    // MARK: Time

    private mutating func wait(_ milliseconds: Int) {
        let end = Int(hosts.now) + milliseconds
        while Int(hosts.now) < end {
            hosts.sleep(milliseconds: Int64(min(100, end - Int(hosts.now))))
            ticks += 1
            link()
            log.elect()
            for node in nodes.sorted { node.tick() }
            if ticks % 50 == 0 { for node in nodes.sorted { node.look() } }
            check()
        }
    }

    /// Those that reach each other, and one of which knows the other, find out whether they are of one cluster.
    private func link() {
        let all = nodes.sorted.map { ($0, $0.reached) }
        for (index, (one, reached)) in all.enumerated() {
            for (other, back) in all[(index + 1)...] where reached.contains(other.name) && back.contains(one.name) {
                shakeHands(one, other)
            }
        }
    }

    private func shakeHands(_ one: SimulatedMember, _ other: SimulatedMember) {
        let (first, second) = (NodeName(one.name), NodeName(other.name))
        if one.isLinked(other), other.isLinked(one), !one.spent.contains(other.name), !other.spent.contains(one.name) {
            return
        }
        one.unlink(other.name)
        other.unlink(one.name)
        guard !nodes.cuts.contains([one.name, other.name]),
            one.admission.members[second] != nil || other.admission.members[first] != nil
        else { return }
        if let refusal = one.admission.refusal(of: second, other.admission.own) {
            other.refused(by: one.name, refusal)
        } else if let refusal = other.admission.refusal(of: first, one.admission.own) {
            one.refused(by: other.name, refusal)
        } else {
            one.link(other)
            other.link(one)
        }
    }

    // MARK: What is always so

    /// The first that was found.
    private var problem: String?
    private var isTold = false

    private mutating func takeProblem() -> String? {
        defer { isTold = isTold || problem != nil }
        return isTold ? nil : problem
    }

    private mutating func check() {
        guard problem == nil else { return }
        problem = (log.problems + nodes.sorted.flatMap(\.problems)).first ?? wrong()
        if let found = problem { problem = "after \(Int(hosts.now)) ms: \(found)" }
    }

    private func wrong() -> String? {
        let voters = log.voters
        if voters.count > MembershipPlan.voterLimit { return "\(voters.count) cores vote" }
        let gone = Set(log.state.removed.map(\.id))
        if let part = log.members.first(where: { gone.contains($0.id) }) { return "\(part) was removed" }
        if let part = log.members.first(where: { log.state.members[$0.name]?.role == .replicant }) {
            return "\(part) is a replicant"
        }
        let lost = voters.filter { !isHeld($0) }
        if let vote = lost.first(where: { !nodes.wiped.contains($0.id) }) {
            return "\(vote) has gone and left its vote"
        }
        if lost.count * 2 >= voters.count, !voters.isEmpty { return "\(lost) of \(voters) are gone for good" }
        return nil
    }

    /// Whether there is, or can be, a node with that vote.
    private func isHeld(_ voter: ConsensusMember) -> Bool {
        if let node = nodes.running[voter.name] { return node.disk.id == voter.id && node.takesPart }
        return nodes.disks[voter.name].map { $0.id == voter.id && $0.exclusion == nil } ?? false
    }

    // MARK: Storms

    private mutating func storm() {
        let names = nodes.roles.keys.sorted()
        guard let name = names.randomElement(using: &random), let other = names.randomElement(using: &random) else {
            return
        }
        let node = nodes.running[name]
        switch Int.random(in: 0..<20, using: &random) {
        case 0..<7: join(name)
        case 7..<9: node?.leave()
        case 9: node?.remove(other, mayBeAlive: Bool.random(using: &random)) { _ in }
        case 10..<12: crash(name)
        case 12: if mayLose(name) { lose(name) }
        case 13..<17: for name in names where Bool.random(using: &random) { start(name) }
        case 17: if name != other { cut(name, other) }
        case 18: split(names)
        default: heal()
        }
        wait(Int.random(in: 0..<10, using: &random) == 0 ? 10_000 : .random(in: 0..<600, using: &random))
    }

    private mutating func split(_ names: [String]) {
        let apart = names.filter { _ in Bool.random(using: &random) }
        for one in apart { for other in names where !apart.contains(other) { cut(one, other) } }
    }

    private mutating func join(_ name: String) {
        let members = nodes.sorted.filter { $0.isMember && $0.name != name }
        guard let target = members.randomElement(using: &random) else { return }
        nodes.running[name]?.join(target.name)
    }

    /// Whether a majority of the disks with a vote is left, whatever is under way.
    private func mayLose(_ name: String) -> Bool {
        let voters = log.voters
        let left = voters.filter { isHeld($0) && $0.name != name }
        return left.count * 2 > voters.count && !log.isChanging && nodes.running.values.allSatisfy(\.isIdle)
    }

    private mutating func lose(_ name: String) {
        wipe(name)
        // Until the others have noticed: who leaves before might take the majority along.
        wait(5000)
        start(name)
    }

    // MARK: The end

    private mutating func settle() -> String? {
        heal()
        for name in nodes.roles.keys.sorted() { start(name) }
        for _ in 0..<600 {
            wait(1000)
            if problem != nil { return nil }
            if disagreement == nil { return nil }
            for node in nodes.sorted where !node.isMember { join(node.name) }
        }
        return disagreement
    }

    private var disagreement: String? {
        guard log.leader != nil else { return "there is no leader of \(log.members)" }
        for node in nodes.sorted {
            guard node.isMember, node.isIdle else {
                return "\(node.name) is not in: id \(node.disk.id), joining \(node.disk.joining)"
            }
            guard log.state.members[node.name]?.id == node.disk.id else { return "\(node.name) is no member" }
            guard node.disk.state == log.state else { return "\(node.name) has another state" }
        }
        if log.state.members.count != nodes.roles.count { return "members: \(log.state.members.keys.sorted())" }
        let cores = nodes.roles.values.count { $0 == .core }
        if log.members.count != cores { return "in the log: \(log.members)" }
        return log.voters.count == min(cores, MembershipPlan.voterLimit) ? nil : "these vote: \(log.voters)"
    }

    private func difference(_ names: Set<String>, _ expected: [String]) -> String? {
        names == Set(expected) ? nil : "it is \(names.sorted())"
    }

    private func answer(of name: String, is expected: String) -> String? {
        guard let node = nodes.running[name], node.isAnswered else { return "\(name) has no answer" }
        let said =
            switch node.outcome {
            case nil: "done"
            case .outcomeUnknown?: "unknown"
            default: "refused"
            }
        return said == expected ? nil : "\(said): \(node.outcome.map { "\($0)" } ?? "")"
    }
}
