import Buffers
import Cluster
import Consensus
import Foundation

/// The replicated log on paper. Whoever leads commits what a majority of the voters can have; it knows which nodes really reach each
/// other, while they know only what their links tell them.
///
/// Confined to the thread that moves the network's clock.
final class SimulatedLog: @unchecked Sendable {
    enum Entry {
        case command(MetaCommand)
        case change(MembershipChange)
    }

    typealias Completion = (Result<MetaAnswer, ProposalError>) -> Void

    private struct Proposal {
        let number: Int
        let entry: Entry
        let due: Int
        /// Whether another member has it, so that the next leader may commit it.
        var hasSpread = false
        let completion: Completion
    }

    private(set) var entries: [Entry] = []
    private(set) var members: [ConsensusMember] = []
    /// What all entries come to.
    private(set) var state = MetaState()
    /// The id of the node that leads.
    private(set) var leader: UInt64?
    private(set) var problems: [String] = []
    /// Between two members, or one and itself.
    var reaches: (UInt64, UInt64) -> Bool = { _, _ in false }
    /// The leader has all entries.
    var committed: () -> Void = {}

    private let hosts: SimulatedHosts
    private var random: SplitMix64
    private var waiting: [Proposal] = []
    private var inherited: [Entry] = []
    private var lastNumber = 0
    private var lostSince: Int?

    /// After which a leader without a majority is none, and a change that can't be made has failed.
    private static let electionMilliseconds = 1000, changeMilliseconds = 60_000

    init(hosts: SimulatedHosts, seed: UInt64) {
        self.hosts = hosts
        random = SplitMix64(seed: seed)
    }

    var voters: [ConsensusMember] { members.filter { $0.role == .voter } }
    /// Whether a change of the members is under way.
    var isChanging: Bool {
        waiting.contains { if case .change = $0.entry { true } else { false } } || !inherited.isEmpty
    }

    private static let isTold = ProcessInfo.processInfo.environment["SLUICE_TRACE"] != nil

    /// What happens, for who looks for the cause of a failure: `SLUICE_TRACE=1`.
    func tell(_ text: @autoclosure () -> String) { if Self.isTold { print(Int(hosts.now), text()) } }

    func found(by id: UInt64, _ name: String) {
        members = [ConsensusMember(id: id, name: name, role: .voter)]
        leader = id
    }

    // MARK: Proposals

    func propose(_ entry: Entry, by id: UInt64, _ completion: @escaping Completion) {
        guard id == leader else { return completion(.failure(.notLeader(nil))) }
        if case .change(let change) = entry {
            if isChanging { problems.append("\(change) is asked for while another change is under way") }
            if isDone(change) { return completion(.success(.done(generation: 0))) }
        }
        lastNumber += 1
        let number = lastNumber
        waiting.append(
            Proposal(
                number: number, entry: entry, due: Int(hosts.now) + Self.changeMilliseconds, completion: completion))
        later(2...20) { self.attempt(number) }
    }

    private func later(_ range: ClosedRange<Int>, _ body: @escaping () -> Void) {
        let call = Callback(body)
        hosts.schedule(afterMilliseconds: .random(in: range, using: &random)) { call.body() }
    }

    private func attempt(_ number: Int) {
        guard let leader, let index = waiting.firstIndex(where: { $0.number == number }) else { return }
        let proposal = waiting[index]
        let voters = Self.changed(members, by: proposal.entry).filter { $0.role == .voter }
        let reached = voters.filter { reaches(leader, $0.id) }
        if isPossible(proposal.entry, leader) {
            if reached.count * 2 > voters.count {
                waiting.remove(at: index)
                let answer = commit(proposal.entry)
                return proposal.completion(.success(answer))
            }
            waiting[index].hasSpread = proposal.hasSpread || reached.contains { $0.id != leader }
        } else if Int(hosts.now) >= proposal.due {
            waiting.remove(at: index)
            return proposal.completion(.failure(.refused("the member does not catch up")))
        }
        later(50...100) { self.attempt(number) }
    }

    /// A member gets a vote only when it has caught up, and the lead only while it is there.
    private func isPossible(_ entry: Entry, _ leader: UInt64) -> Bool {
        switch entry {
        case .change(.assign(let id, .voter)), .change(.transfer(to: let id?)): reaches(leader, id)
        default: true
        }
    }

    private func isDone(_ change: MembershipChange) -> Bool {
        switch change {
        case .add(let id, _): members.contains { $0.id == id }
        case .assign(let id, let role):
            members.contains { $0.id == id && ($0.role == role || role == .standby && $0.role == .voter) }
        case .remove(let id): !members.contains { $0.id == id }
        case .transfer(let id): id == leader
        }
    }

    private func commit(_ entry: Entry) -> MetaAnswer {
        var answer = MetaAnswer.done(generation: 0)
        switch entry {
        case .command(let command):
            answer = state.apply(command).answer
            state.sequence += 1
        case .change(.transfer(let id)):
            settle()
            inherit()
            leader = id ?? leader
        case .change:
            members = Self.changed(members, by: entry)
            if !members.contains(where: { $0.id == leader && $0.role == .voter }) { leader = nil }
        }
        entries.append(entry)
        tell("\(entry) -> \(answer)")
        committed()
        return answer
    }

    static func changed(_ members: [ConsensusMember], by entry: Entry) -> [ConsensusMember] {
        var members = members
        switch entry {
        case .change(.add(let id, let name)) where !members.contains { $0.id == id }:
            members.append(ConsensusMember(id: id, name: name, role: .spare))
        case .change(.assign(let id, let role)):
            if let index = members.firstIndex(where: { $0.id == id }) { members[index].role = role }
        case .change(.remove(let id)): members.removeAll { $0.id == id }
        default: break
        }
        return members
    }

    // MARK: Leaders

    /// Ten times a second.
    func elect() {
        if let leader, hasMajority(leader) {
            lostSince = nil
            return
        }
        let since = lostSince ?? Int(hosts.now)
        lostSince = since
        guard Int(hosts.now) - since >= Self.electionMilliseconds else { return }
        if let leader { ended(leader) }
        guard voters.contains(where: { hasMajority($0.id) }) else { return }
        inherit()
        leader = voters.filter { hasMajority($0.id) }.randomElement(using: &random)?.id
        if leader != nil { lostSince = nil }
        tell("\(leader.map { "\($0)" } ?? "nobody") leads")
    }

    /// Of what the last leader had under way any part may have come to a majority.
    private func inherit() {
        let left = inherited
        inherited = []
        for entry in left where Bool.random(using: &random) { _ = commit(entry) }
    }

    /// It may come back, as one that follows.
    func ended(_ id: UInt64) {
        guard leader == id else { return }
        leader = nil
        settle()
    }

    private func hasMajority(_ id: UInt64) -> Bool {
        voters.contains { $0.id == id } && voters.filter { reaches(id, $0.id) }.count * 2 > voters.count
    }

    /// The leader is none any more: nobody knows what becomes of what was under way.
    private func settle() {
        let ended = waiting
        waiting = []
        inherited += ended.filter(\.hasSpread).map(\.entry)
        for proposal in ended { proposal.completion(.failure(.outcomeUnknown)) }
    }
}

/// Something that is called back on the thread that moves the clock, as all is here.
struct Callback: @unchecked Sendable {
    let body: () -> Void

    init(_ body: @escaping () -> Void) { self.body = body }
}
