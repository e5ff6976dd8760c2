import Consensus

/// What Raft guarantees a group: one log, of which each member has stored a prefix.
final class RaftGroup {
    var log: [[UInt8]] = []
    var committed = 0
    var members: [ConsensusMember]
    var term: UInt64 = 0
    /// The length of the log when the term began. Earlier entries are committed only together with a later one.
    var termStart = 0
    weak var leader: RaftMember?
    var disks: [UInt64: RaftDisk] = [:]

    init(founder: ConsensusMember) { members = [founder] }

    /// The entries that a majority of those members' voters has stored.
    func stored(byMajorityOf members: [ConsensusMember]) -> Int {
        let counts = members.filter { $0.role == .voter }.map { disks[$0.id]?.stored ?? 0 }.sorted(by: >)
        return counts[counts.count / 2]
    }
}

/// A member's Raft directory.
final class RaftDisk {
    /// Nil until a leader has reached the member.
    var group: RaftGroup?
    var stored = 0
    var members: [ConsensusMember] = []
    var snapshot: (index: Int, bytes: [UInt8])?

    /// Starts a group of this member alone, with the entries that it has stored.
    func found(as member: ConsensusMember) {
        let founded = RaftGroup(founder: member)
        founded.log = Array(group?.log.prefix(stored) ?? [])
        founded.disks[member.id] = self
        group = founded
        members = founded.members
    }
}

/// A running member of a ``RaftGroup``. It has Raft's elections, stale leaders, lost tails and snapshots, but reads the
/// other members' state instead of exchanging messages.
///
/// `@unchecked Sendable`: the simulation has one thread.
final class RaftMember: Consensus, @unchecked Sendable {
    private typealias Completion = @Sendable (Result<[UInt8], ProposalError>) -> Void

    private struct Change {
        let change: MembershipChange
        let index: Int
        let deadline: Int64
        let completion: @Sendable (Result<Void, ProposalError>) -> Void
    }

    private static let electionTimeout: Int64 = 700

    private(set) var status = ConsensusStatus()
    let snapshots = ConsensusSnapshots()
    private let id: UInt64
    private let disk: RaftDisk
    private let machine: any StateMachine
    private unowned let node: SimulatedNode
    private var observer: @Sendable (ConsensusStatus) -> Void = { _ in }
    private var applied = 0
    private var knownCommitted = 0
    /// When it last heard a leader or, as the leader, a majority.
    private var heardAt: Int64
    private var electionAt: Int64 = 0
    private var proposals: [(index: Int, completion: Completion)] = []
    private var change: Change?

    private var world: World { node.world }

    init(id: UInt64, disk: RaftDisk, machine: any StateMachine, on node: SimulatedNode) {
        self.id = id
        self.disk = disk
        self.machine = machine
        self.node = node
        heardAt = node.world.now - Self.electionTimeout
        status.state = .follower
        status.members = disk.members
        if disk.members.count > 1 { resetElectionTimer() }
        restoreSnapshot()
    }

    func propose(_ command: [UInt8], completion: @escaping @Sendable (Result<[UInt8], ProposalError>) -> Void) {
        guard status.state == .leader, let group = disk.group else { return completion(.failure(.notLeader(nil))) }
        // What a deposed leader appends is overwritten.
        guard group.leader === self else { return proposals.append((.max, completion)) }
        group.log.append(command)
        proposals.append((group.log.count, completion))
    }

    func change(_ change: MembershipChange, completion: @escaping @Sendable (Result<Void, ProposalError>) -> Void) {
        guard status.state == .leader, self.change == nil else { return completion(.failure(.notLeader(nil))) }
        self.change = Change(
            change: change, index: disk.group?.log.count ?? 0, deadline: world.now + 2000, completion: completion)
    }

    func observe(_ body: @escaping @Sendable (ConsensusStatus) -> Void) { observer = body }
    func receive(_ message: [UInt8], from id: UInt64, name: String) { preconditionFailure("The model has no streams.") }

    func stop() {
        stepDown()
        status.state = .unavailable
    }

    // MARK: Steps

    func step() {
        guard let group = disk.group, status.state != .unavailable else { return }
        let before = status
        if status.state == .leader { lead(group) } else if world.now >= electionAt { campaign(in: group) }
        apply(group)
        if status != before { observer(status) }
    }

    /// The running member, if messages pass both ways.
    private func reach(_ member: ConsensusMember) -> RaftMember? {
        guard member.id != id else { return self }
        guard let peer = world.node(named: member.name), world.isConnected(node, peer), let other = peer.raft,
            other.id == member.id, other.status.state != .unavailable,
            other.disk.group == nil || other.disk.group === disk.group
        else { return nil }
        return other
    }

    private func campaign(in group: RaftGroup) {
        resetElectionTimer()
        status.leader = nil
        let voters = group.members.filter { $0.role == .voter }
        let votes = voters.compactMap(reach).count {
            $0 === self || $0.disk.stored <= disk.stored && world.now - $0.heardAt >= Self.electionTimeout
        }
        guard voters.contains(where: { $0.id == id }), 2 * votes > voters.count, disk.stored >= group.committed else {
            return
        }
        becomeLeader(of: group)
    }

    private func becomeLeader(of group: RaftGroup) {
        group.log.removeLast(group.log.count - disk.stored)
        for other in group.disks.values { other.stored = min(other.stored, disk.stored) }
        group.term += 1
        group.termStart = group.log.count
        group.leader = self
        status.state = .leader
        follow(self, in: group)
        world.trace(node.name, "leads the Raft group in term \(group.term)")
    }

    private func lead(_ group: RaftGroup) {
        let reached = group.leader === self ? group.members.filter { $0.role != .spare }.compactMap(reach) : []
        let voters = group.members.filter { $0.role == .voter }
        let hasQuorum = 2 * reached.count { member in voters.contains { $0.id == member.id } } > voters.count
        if hasQuorum {
            heardAt = world.now
        } else if world.now - heardAt > Self.electionTimeout {
            return stepDown()
        }
        for member in reached where member !== self { member.follow(self, in: group) }
        for member in reached where world.isReplicationDue() { replicate(to: member, in: group) }
        guard hasQuorum else { return }
        let stored = group.stored(byMajorityOf: group.members)
        if stored > group.termStart { group.committed = max(group.committed, stored) }
        for member in reached { member.knownCommitted = min(group.committed, member.disk.stored) }
        advanceChange(in: group)
    }

    private func follow(_ leader: RaftMember, in group: RaftGroup) {
        if leader !== self, status.state == .leader { stepDown() }
        let isNews = status.term != group.term
        disk.group = group
        disk.members = group.members
        group.disks[id] = disk
        heardAt = world.now
        resetElectionTimer()
        status.term = group.term
        status.leader = leader.node.name
        status.members = group.members
        if isNews { observer(status) }
    }

    private func replicate(to member: RaftMember, in group: RaftGroup) {
        guard member.node.disk.room == nil else { return }
        if let snapshot = disk.snapshot, member.disk.stored < snapshot.index - world.snapshotInterval {
            member.disk.snapshot = snapshot
            member.restoreSnapshot()
        }
        member.disk.stored = group.log.count
    }

    private func advanceChange(in group: RaftGroup) {
        guard let pending = change else { return }
        var members = group.members
        var isReady = true
        switch pending.change {
        case .add(let id, let name): members.append(ConsensusMember(id: id, name: name, role: .spare))
        case .remove(let id): members.removeAll { $0.id == id }
        case .assign(let id, let role):
            for index in members.indices where members[index].id == id { members[index].role = role }
            isReady = role != .voter || group.disks[id]?.stored ?? 0 >= pending.index
        case .transfer(let target):
            let heirs = members.filter { $0.role == .voter && $0.id != id && $0.id == target ?? $0.id }.compactMap(
                reach)
            if let heir = heirs.first(where: { $0.disk.stored == group.log.count }) {
                change = nil
                pending.completion(.success(()))
                stepDown()
                return heir.becomeLeader(of: group)
            }
            isReady = false
        }
        if isReady, group.stored(byMajorityOf: members) >= max(pending.index, group.committed) {
            group.members = members
            follow(self, in: group)
            change = nil
            pending.completion(.success(()))
        } else if world.now >= pending.deadline {
            change = nil
            pending.completion(.failure(.refused("timed out")))
        }
    }

    private func stepDown() {
        if disk.group?.leader === self { disk.group?.leader = nil }
        status.state = .follower
        status.leader = nil
        resetElectionTimer()
        for proposal in exchange(&proposals, with: []) { proposal.completion(.failure(.outcomeUnknown)) }
        change.take()?.completion(.failure(.outcomeUnknown))
        observer(status)
    }

    private func resetElectionTimer() {
        electionAt = world.now + world.draw(Self.electionTimeout...2 * Self.electionTimeout)
    }

    private func apply(_ group: RaftGroup) {
        while applied < knownCommitted {
            applied += 1
            _ = machine.apply(index: UInt64(applied), command: group.log[applied - 1])
        }
        while let first = proposals.first, first.index <= applied { proposals.removeFirst().completion(.success([])) }
        if applied - (disk.snapshot?.index ?? 0) >= world.snapshotInterval {
            disk.snapshot = (applied, machine.encodeSnapshot().reduce([], +))
        }
    }

    private func restoreSnapshot() {
        guard let snapshot = disk.snapshot else { return }
        do { try machine.restore(snapshot.bytes) } catch {
            world.fail(.setup, "\(node.name) cannot read a snapshot: \(error)")
        }
        applied = snapshot.index
    }
}
