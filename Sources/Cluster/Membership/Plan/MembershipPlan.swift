package import Consensus

/// The two Raft groups of a cluster.
package enum MembershipGroup: Sendable { case meta, sessions }

/// One change towards the intents.
package enum MembershipStep: Sendable, Equatable {
    case change(MembershipGroup, MembershipChange)
    /// Takes a member that is in neither group off the member list.
    case remove(ClusterMember)

    /// The group whose leader takes it.
    var group: MembershipGroup { if case .change(let group, _) = self { group } else { .meta } }
}

/// What separates a member from its intent.
package enum MembershipProgress: Sendable, Equatable {
    case done
    case step(MembershipStep)
    /// A ``MetaFailure/conflict(reason:next:)`` may end by itself. Any other needs an operator.
    case blocked(MetaFailure)
}

/// Maps the intents and the observed positions to the next single step, for both Raft groups. Pure. [ADR-0047]
///
/// A core gains its vote, and loses it, in the session log first. The cluster's log follows, and only then does the next
/// core's vote change. So the two groups differ by at most one voter.
package struct MembershipPlan: Sendable {
    package static let voterLimit = 7

    package let facts: MembershipFacts

    package init(_ facts: MembershipFacts) { self.facts = facts }

    /// The step that the leader of a group takes next.
    package func next(for group: MembershipGroup) -> MembershipStep? {
        if let step = cleanUp(group) { return step }
        let members = facts.state.members.values.sorted { $0.name < $1.name }
        // Other changes wait for these, and may repeat a step meanwhile.
        if let step = members.compactMap(completion).first(where: { $0.group == group }) { return step }
        for member in members {
            if case .step(let step) = progress(of: member), step.group == group { return step }
        }
        return nil
    }

    package func progress(of member: ClusterMember) -> MembershipProgress {
        if let step = completion(of: member) { return .step(step) }
        if let departure = facts.state.departures[member.id] { return leave(member, departure) }
        return member.role == .core ? join(member) : .done
    }

    package func progress(ofNode name: String) -> MembershipProgress {
        facts.state.members[name].map(progress) ?? .done
    }

    /// A group may still have a removed id, such as that of a core which has come back with an empty disk.
    private func cleanUp(_ kind: MembershipGroup) -> MembershipStep? {
        guard let group = kind == .meta ? facts.meta : facts.sessions.group,
            let removed = group.members.first(where: { facts.isRemoved($0.id) })
        else { return nil }
        return .change(kind, removed.id == group.leaderID ? .transfer(to: nil) : .remove(id: removed.id))
    }

    /// The second half of a change that one group has made, whatever the member's intent has become since.
    private func completion(of member: ClusterMember) -> MembershipStep? {
        guard facts.sessions.group?.role(of: member.id) == .voter, facts.meta.role(of: member.id) == .standby,
            facts.alive.contains(member.id)
        else { return nil }
        return .change(.meta, .assign(id: member.id, role: .voter))
    }

    // MARK: Joining

    /// Whether a core without a vote may get one.
    var hasRoom: Bool { max(facts.meta.voters.count, facts.sessions.group?.voters.count ?? 0) < Self.voterLimit }

    private func join(_ core: ClusterMember) -> MembershipProgress {
        let votes = facts.meta.role(of: core.id) == .voter
        let sessions = facts.sessions.group
        if votes, sessions.map({ $0.role(of: core.id) == .voter }) ?? true { return .done }
        guard facts.alive.contains(core.id) else { return .blocked(.isDown(core.name)) }
        if let change = Self.admit(core, to: facts.meta) { return .step(.change(.meta, change)) }
        if let change = sessions.flatMap({ Self.admit(core, to: $0) }) { return .step(.change(.sessions, change)) }
        let promotion = MembershipChange.assign(id: core.id, role: .voter)
        guard votes || hasRoom else { return .done }
        switch facts.sessions {
        case .leaderless: return .blocked(.noSessionLeader)
        case .absent: return .step(.change(.meta, promotion))
        case .led(_, _, let applied):
            guard applied[core.id] != nil else { return .blocked(.isCopying([core.name])) }
            if let reason = facts.unfit[core.id] { return .blocked(.isUnfit(core.name, reason)) }
            if !votes, let other = halfChanged { return .blocked(.waitsFor(other)) }
            return .step(.change(.sessions, promotion))
        }
    }

    /// Makes a core a standby, which receives the entries without counting for the majority.
    private static func admit(_ core: ClusterMember, to group: GroupMembership) -> MembershipChange? {
        switch group.role(of: core.id) {
        case nil: .add(id: core.id, name: core.name)
        case .spare: .assign(id: core.id, role: .standby)
        case .standby, .voter: nil
        }
    }

    /// A core whose vote has changed in one group, and is about to change in the other.
    private var halfChanged: String? {
        guard let sessions = facts.sessions.group else { return nil }
        return facts.state.members.values.filter { core in
            let hasHandedOver = facts.state.departures[core.id].map { $0 != .draining } ?? false
            return completion(of: core) != nil
                || hasHandedOver && facts.meta.role(of: core.id) == .voter && sessions.role(of: core.id) == nil
        }.map(\.name).min()
    }

    // MARK: Leaving

    private func leave(_ member: ClusterMember, _ departure: Departure) -> MembershipProgress {
        let check = RemovalCheck(facts, member: member, departure: departure, hasRoom: hasRoom)
        let sessions = facts.sessions.group
        if departure == .draining {
            if let obstacle = check.obstacle { return .blocked(obstacle) }
            guard let sessions, sessions.leaderID == member.id else { return .blocked(.isDraining(member.name)) }
            return remove(member, from: .sessions, sessions, check)
        }
        guard member.role == .core else { return .step(.remove(member)) }
        if let sessions, let role = sessions.role(of: member.id) {
            if role == .voter, let obstacle = check.obstacle ?? halfChanged.map(MetaFailure.waitsFor) {
                return .blocked(obstacle)
            }
            return remove(member, from: .sessions, sessions, check)
        }
        guard facts.meta.role(of: member.id) != nil else { return .step(.remove(member)) }
        // Once the session log has let it go, the other cores have all that it had.
        let isReleased = sessions.map { $0.role(of: member.id) == nil } ?? false
        let obstacle =
            isReleased ? check.quorumObstacle(in: facts.meta) : check.obstacle ?? halfChanged.map(MetaFailure.waitsFor)
        if let obstacle { return .blocked(obstacle) }
        // It would never learn of its removal from the cluster's log, so it transfers the leadership first.
        if sessions?.leaderID == member.id, departure != .forced { return .blocked(.noSuccessor(of: member.name)) }
        return remove(member, from: .meta, facts.meta, check)
    }

    private func remove(
        _ core: ClusterMember, from kind: MembershipGroup, _ group: GroupMembership, _ check: RemovalCheck
    ) -> MembershipProgress {
        guard group.leaderID == core.id else { return .step(.change(kind, .remove(id: core.id))) }
        guard let successor = check.successor(in: group) else { return .blocked(.noSuccessor(of: core.name)) }
        return .step(.change(kind, .transfer(to: successor)))
    }

    // MARK: The feature level

    /// The level that all members support, if it is above the cluster's.
    package static func raisedFeatureLevel(_ state: MetaState) -> UInt32? {
        guard state.clusterID != 0, let level = state.members.values.map(\.featureLevel).min() else { return nil }
        return level > state.featureLevel ? level : nil
    }
}

extension MetaState {
    /// The cores that vote once all have caught up. Unlike the Raft log's voters, a replicant knows it too.
    package var plannedVoters: Int { min(members.values.count { $0.role == .core }, MembershipPlan.voterLimit) }
}
