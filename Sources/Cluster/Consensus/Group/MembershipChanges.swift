/// Makes the requested changes of a group's members and of its leader, one at a time.
struct MembershipChanges {
    typealias Completion = @Sendable (Result<Void, ProposalError>) -> Void

    private struct Request {
        let change: MembershipChange
        let completion: Completion
        let deadline: Int64
    }

    /// Of the first request.
    private enum Stage {
        case waiting
        case catchingUp(term: UInt64)
        /// A majority of the voters that would remain has not stored this entry yet.
        case probingForRemoval(index: UInt64, term: UInt64, until: Int64)
        case committing(index: UInt64, term: UInt64)
        /// The transferee does not have all entries yet.
        case drainingForTransfer(until: Int64)
        case transferring(until: Int64)
    }

    private typealias Outcome = Result<Void, ProposalError>

    private static let maxRequests = 64
    private static let timeout: Int64 = 60_000
    /// The remaining voters have so many election timeouts to store an entry before one is removed.
    private static let probeTimeouts: Int64 = 4

    private let id: UInt64
    private let electionTimeout: Int64
    private var requests: [Request] = []
    private var stage = Stage.waiting
    private var answers: [(Completion, Outcome)] = []

    init(_ configuration: RaftConfiguration) {
        id = configuration.id
        electionTimeout = Int64(configuration.electionMilliseconds)
    }

    var isEmpty: Bool { requests.isEmpty }
    /// New entries would keep the transferee behind.
    var holdsProposals: Bool { if case .drainingForTransfer = stage { true } else { false } }

    mutating func add(_ change: MembershipChange, now: Int64, _ completion: @escaping Completion) {
        guard requests.count < Self.maxRequests else {
            return completion(.failure(.refused("too many changes are pending")))
        }
        requests.append(Request(change: change, completion: completion, deadline: now + Self.timeout))
    }

    /// Call it after the committed entries are applied.
    mutating func advance(_ member: RaftMember) {
        while let request = requests.first, let outcome = advance(request, member) {
            stage = .waiting
            requests.removeFirst()
            answers.append((request.completion, outcome))
        }
    }

    /// Calls the completions of the finished requests.
    mutating func answer() {
        for (completion, outcome) in exchange(&answers, with: []) { completion(outcome) }
    }

    mutating func end(_ reason: String) {
        answer()
        for request in exchange(&requests, with: []) {
            if case .waiting = exchange(&stage, with: .waiting) {
                request.completion(.failure(.refused(reason)))
            } else {
                request.completion(.failure(.outcomeUnknown))
            }
        }
    }

    /// - Returns: nil while the request continues.
    private mutating func advance(_ request: Request, _ member: RaftMember) -> Outcome? {
        switch stage {
        case .waiting: return begin(request, member)
        case .catchingUp(let term):
            guard member.isLeader, member.term == term, case .assign(let id, _) = request.change else {
                return .failure(member.notLeader)
            }
            switch member.core.catchUp(of: id) {
            case .running: return nil
            case .finished: return submit(request, member)
            case .aborted: return retry(request, member, "the member could not be brought up to date")
            }
        case .probingForRemoval(let index, let term, let deadline):
            guard member.isLeader, member.term == term, case .remove(let removed) = request.change else {
                return .failure(member.notLeader)
            }
            let voters = member.log.membership.members.filter { $0.role == .voter && $0.id != removed }
            let stored = voters.count {
                ($0.id == id ? member.writer.storedIndex : member.core.matchIndex(of: $0.id) ?? 0) >= index
            }
            if 2 * stored > voters.count { return submit(request, member) }
            return member.core.now < deadline ? nil : .failure(.refused("the remaining voters do not store entries"))
        case .committing(let index, let term):
            if member.commitIndex >= index, member.log.term(at: index) == term { return .success(()) }
            return member.isLeader && member.term == term ? nil : .failure(.outcomeUnknown)
        case .drainingForTransfer(let deadline): return transfer(request, member, until: deadline)
        case .transferring(let deadline):
            let leader = member.core.leaderID
            if leader != 0, leader != id { return .success(()) }
            return leader == id || member.core.now >= deadline ? Self.transferTimeout : nil
        }
    }

    private static var transferTimeout: Outcome { .failure(.refused("the leadership transfer timed out")) }

    private mutating func begin(_ request: Request, _ member: RaftMember) -> Outcome? {
        guard member.isLeader else { return .failure(member.notLeader) }
        guard member.log.membership.index <= member.commitIndex else {
            return retry(request, member, "another membership change is in progress")
        }
        if isDone(request.change, member.log.membership.members) { return .success(()) }
        if case .transfer = request.change {
            return transfer(request, member, until: member.core.now + electionTimeout)
        }
        // Guard: the core lets a leader change the members before it has committed an entry of its own term. Two changes
        // of different terms can then form disjoint majorities. [Ongaro, "bug in single-server membership changes"]
        guard member.log.term(at: member.commitIndex) == member.term else {
            return retry(request, member, "the leader has not committed an entry yet")
        }
        let voters = member.log.membership.members.filter { $0.role == .voter }
        if case .remove(let removed) = request.change, voters.count > 1, voters.contains(where: { $0.id == removed }) {
            return probe(member)
        }
        guard case .assign(let id, .voter) = request.change, let match = member.core.matchIndex(of: id),
            match < member.log.lastIndex
        else { return submit(request, member) }
        do { member.handle(try member.core.beginCatchUp(of: id)) } catch { return .failure(member.refusal(error)) }
        stage = .catchingUp(term: member.term)
        return nil
    }

    /// A removal applies as soon as it is appended. If the remaining voters could not commit it, the group would stop.
    private mutating func probe(_ member: RaftMember) -> Outcome? {
        let submitted = member.submit(.barrier(term: member.term))
        guard case .success(let index) = submitted else { return submitted.map { _ in } }
        stage = .probingForRemoval(
            index: index, term: member.term, until: member.core.now + Self.probeTimeouts * electionTimeout)
        return nil
    }

    private mutating func retry(_ request: Request, _ member: RaftMember, _ reason: String) -> Outcome? {
        stage = .waiting
        return member.core.now < request.deadline ? nil : .failure(.refused(reason))
    }

    /// A change may be requested again.
    private func isDone(_ change: MembershipChange, _ members: [ConsensusMember]) -> Bool {
        switch change {
        case .add(let id, let name): members.contains { $0.id == id && $0.name == name }
        // A standby is a step on the way to a voter.
        case .assign(let id, let role):
            members.contains { $0.id == id && ($0.role == role || role == .standby && $0.role == .voter) }
        case .remove(let id): !members.contains { $0.id == id }
        case .transfer(let target): target == id
        }
    }

    private mutating func submit(_ request: Request, _ member: RaftMember) -> Outcome? {
        let submitted = Self.members(after: request.change, member.log.membership.members)
            .flatMap { member.submit(RaftEntry(term: member.term, members: $0)) }
        if submitted == .failure(RaftMember.disksAreFull), member.core.now < request.deadline {
            stage = .waiting
            return nil
        }
        guard case .success(let index) = submitted else { return submitted.map { _ in } }
        stage = .committing(index: index, term: member.term)
        return nil
    }

    private static func members(after change: MembershipChange, _ members: [ConsensusMember])
        -> Result<[ConsensusMember], ProposalError>
    {
        var members = members
        switch change {
        case .add(let id, let name):
            guard id != 0, !name.isEmpty, !name.utf8.contains(0) else {
                return .failure(.refused("the member's identity or name is invalid"))
            }
            if members.contains(where: { $0.id == id }) {
                return .failure(.refused("a member with this identity exists under a different name"))
            }
            if members.contains(where: { $0.name == name }) {
                return .failure(.refused("a member with this name exists with a different identity: remove it first"))
            }
            members.append(ConsensusMember(id: id, name: name, role: .spare))
        case .assign(let id, let role):
            guard let index = members.firstIndex(where: { $0.id == id }) else {
                return .failure(.refused("there is no such member"))
            }
            members[index].role = role
        case .remove(let id): members.removeAll { $0.id == id }
        case .transfer: preconditionFailure("A transfer changes no member.")
        }
        return members.contains { $0.role == .voter } ? .success(members) : .failure(.refused("it is the only voter"))
    }

    /// Guard: the core tells a transferee to stand for election at its next answer, even if it lacks entries and will
    /// ignore that. So the transfer begins when it has them all.
    private mutating func transfer(_ request: Request, _ member: RaftMember, until deadline: Int64) -> Outcome? {
        guard member.isLeader, case .transfer(let target) = request.change else { return .failure(member.notLeader) }
        let voters = member.log.membership.members.filter {
            $0.role == .voter && $0.id != id && $0.id == target ?? $0.id
        }
        guard !voters.isEmpty else { return .failure(.refused("there is no such member")) }
        guard let ready = voters.first(where: { member.core.matchIndex(of: $0.id) == member.log.lastIndex }) else {
            stage = .drainingForTransfer(until: deadline)
            return member.core.now < deadline ? nil : Self.transferTimeout
        }
        do { member.handle(try member.core.transfer(to: ready.id)) } catch { return .failure(member.refusal(error)) }
        stage = .transferring(until: member.core.now + 10 * electionTimeout)
        return nil
    }
}
