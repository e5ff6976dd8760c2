import Consensus

/// Whether the cores that stay can do without a member: they must have a quorum in both groups, and all that it had. Pure.
struct RemovalCheck {
    private let facts: MembershipFacts
    private let member: ClusterMember
    private let departure: Departure
    /// The cores that stay, are up, and have or will get a vote.
    private let heirs: [ClusterMember]

    /// - Parameter hasRoom: a core without a vote may get one.
    init(_ facts: MembershipFacts, member: ClusterMember, departure: Departure, hasRoom: Bool) {
        self.facts = facts
        self.member = member
        self.departure = departure
        heirs = facts.stayingCores.filter {
            facts.alive.contains($0.id) && (hasRoom || facts.meta.role(of: $0.id) == .voter)
        }
    }

    /// Why the member cannot be removed yet; nil if it can.
    var obstacle: MetaFailure? {
        guard member.role == .core else { return nil }
        let groups = [facts.meta] + [facts.sessions.group].compactMap(\.self)
        guard groups.contains(where: { $0.role(of: member.id) == .voter }) else { return nil }
        guard !heirs.isEmpty else { return quorumObstacle(in: facts.meta) ?? .isOnlyCore(member.name) }
        if departure != .forced, let obstacle = unreadyHeirs { return obstacle }
        if let obstacle = groups.lazy.compactMap(quorumObstacle).first { return obstacle }
        guard facts.sessions != .leaderless else { return .noSessionLeader }
        let behind = heirs.filter { !hasSessions($0) }
        let isSafe = departure == .forced ? behind.count < heirs.count : behind.isEmpty
        return isSafe ? nil : .isCopying(behind.map(\.name))
    }

    func quorumObstacle(in group: GroupMembership) -> MetaFailure? {
        guard group.role(of: member.id) == .voter else { return nil }
        if let removed = group.voters.first(where: { facts.isRemoved($0.id) }) { return .waitsFor(removed.name) }
        let others = group.voters.filter { $0.id != member.id }
        guard !others.isEmpty else {
            return heirs.isEmpty ? .isOnlyCore(member.name) : .haveNoVote(heirs.map(\.name))
        }
        let down = others.filter { !facts.alive.contains($0.id) }
        return down.count * 2 < others.count ? nil : .losesQuorum(without: member.name, down: down.map(\.name))
    }

    /// The voter that should lead in the member's place.
    func successor(in group: GroupMembership) -> UInt64? {
        let voters = heirs.filter { group.role(of: $0.id) == .voter && hasSessions($0) }
        return (voters.first { facts.unfit[$0.id] == nil } ?? voters.first)?.id
    }

    /// A forced removal does not wait for these.
    private var unreadyHeirs: MetaFailure? {
        let joining = heirs.filter { !votesEverywhere($0) }
        guard joining.isEmpty else { return .haveNoVote(joining.map(\.name)) }
        return heirs.lazy.compactMap { heir in facts.unfit[heir.id].map { .isUnfit(heir.name, $0) } }.first
    }

    private func votesEverywhere(_ core: ClusterMember) -> Bool {
        facts.meta.role(of: core.id) == .voter && facts.sessions.group.map { $0.role(of: core.id) == .voter } ?? true
    }

    /// Whether a core's store has all that the leaving node has acknowledged.
    private func hasSessions(_ core: ClusterMember) -> Bool {
        switch facts.sessions {
        case .leaderless: return false
        case .absent: return true
        case .led(_, _, let applied):
            let needed = if case .handedOver(let sequence) = departure { sequence } else { UInt64(0) }
            return applied[core.id].map { $0 >= needed } ?? false
        }
    }
}
