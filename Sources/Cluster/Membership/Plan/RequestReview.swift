import Consensus

/// Which intent a request to join or leave needs, and when it can be answered. Pure, so a request that was interrupted
/// continues when it is made again.
package enum RequestReview: Sendable, Equatable {
    case propose(MetaCommand)
    case record(Departure, id: UInt64)
    /// The intent is recorded. The failure is nil while the reconciler is taking steps.
    case wait(MetaFailure?)
    /// With notes for the operator.
    case done([String])
    case refuse(MetaFailure)

    /// - Parameters:
    ///   - replaceable: a replicant that has been down for so long that a new node may have its place.
    ///   - previous: the member's departure after the last review of this request.
    package init(
        _ request: MembershipRequest, _ plan: MembershipPlan, replaceable: ClusterMember? = nil,
        previous: Departure? = nil
    ) {
        self =
            switch request {
            case .join(let join): Self.review(join, plan, replaceable)
            case .leave(let leave): Self.review(leave, plan, previous)
            }
    }

    // MARK: Joining

    private static func review(_ join: MembershipRequest.Join, _ plan: MembershipPlan, _ replaceable: ClusterMember?)
        -> RequestReview
    {
        let state = plan.facts.state
        if let failure = refusal(of: join, plan.facts) { return .refuse(failure) }
        let known = state.members[join.name]
        if known == nil, state.members.count >= MetaLimits.places {
            guard let replaceable else { return .refuse(.isFull) }
            if join.id != 0 {
                return .propose(.removeMember(name: replaceable.name, id: replaceable.id, time: join.time))
            }
        }
        guard join.id != 0 else { return .done([]) }
        let member = ClusterMember(
            name: join.name, id: join.id, role: join.role, address: join.address, joined: known?.joined ?? join.time,
            version: join.version, featureLevel: join.featureLevel)
        if let known, known.id != join.id { return .propose(.replaceMember(id: known.id, by: member, time: join.time)) }
        guard known == member else { return .propose(.putMember(member)) }
        guard join.role == .core else { return .done([]) }
        // A standby receives the state. It needs the answer before it can copy the sessions.
        switch (plan.facts.meta.role(of: join.id), plan.progress(of: member)) {
        case (_, .step(.change(.meta, _))): return .wait(nil)
        case (nil, let progress), (.spare, let progress): return .wait(progress.failure)
        default: return .done(notes(on: member, plan.facts))
        }
    }

    private static func refusal(of join: MembershipRequest.Join, _ facts: MembershipFacts) -> MetaFailure? {
        let state = facts.state
        if join.featureLevel < state.featureLevel {
            return .refused(
                reason:
                    "the cluster is at feature level \(state.featureLevel), but \(join.name) (\(join.version)) supports only \(join.featureLevel)",
                next: "upgrade \(join.name) or remove its cluster.feature_level, then join again")
        }
        // The node that it asked first has joined another cluster since.
        if join.clusterID != 0, join.clusterID != state.clusterID { return .letInElsewhere(join.name) }
        if facts.isRemoved(join.id) {
            return .refused(
                reason: "\(join.name) with this data directory has been removed from the cluster",
                next: "run sluice ctl cluster join on \(join.name), which gives it a new identity")
        }
        guard let member = state.members[join.name], member.id != join.id, facts.alive.contains(member.id) else {
            return nil
        }
        return .isRunning(join.name)
    }

    private static func notes(on core: ClusterMember, _ facts: MembershipFacts) -> [String] {
        let limit = MembershipPlan.voterLimit
        let others = facts.meta.members.filter { $0.id != core.id && !facts.isRemoved($0.id) }
        if facts.meta.role(of: core.id) != .voter, others.count(where: { $0.role == .voter }) >= limit {
            return ["\(core.name) is a standby: \(limit) cores already vote, and it will replace one that leaves"]
        }
        return others.count == 1
            ? ["two cores cannot tolerate a failure: changes need both of them; add a third core"] : []
    }

    // MARK: Leaving

    private static func review(_ leave: MembershipRequest.Leave, _ plan: MembershipPlan, _ previous: Departure?)
        -> RequestReview
    {
        let facts = plan.facts
        guard let member = facts.state.members[leave.name], leave.id == 0 || leave.id == member.id else {
            let isRemoved = facts.state.removed.contains {
                $0.name == leave.name && (leave.id == 0 || leave.id == $0.id)
            }
            return isRemoved ? .done([]) : .refuse(.notFound("\(leave.name) is not in the cluster"))
        }
        let departure = facts.state.departures[member.id]
        if departure != .forced, leave.isForced, !leave.mayBeAlive, facts.alive.contains(member.id) {
            return .refuse(
                .refused(
                    reason: "\(leave.name) is running",
                    next: "run sluice ctl cluster leave on \(leave.name), or force-leave \(leave.name) --live"))
        }
        guard member.role == .core else {
            return .propose(.removeMember(name: member.name, id: member.id, time: leave.time))
        }
        if leave.isForced, departure != .forced { return .record(.forced, id: member.id) }
        guard departure == nil || departure == .draining else { return .wait(plan.progress(of: member).failure) }
        // A request can outlive the process that sent it, and must not undo the withdrawal by the node's next run.
        guard previous == nil || previous == departure else {
            return .refuse(.refused(reason: "the leave of \(leave.name) was withdrawn", next: "repeat the command"))
        }
        guard facts.sessions != .leaderless else { return .wait(.noSessionLeader) }
        return .record(.handedOver(sessionSequence: facts.sessions.sequence), id: member.id)
    }
}

extension MembershipProgress {
    var failure: MetaFailure? { if case .blocked(let failure) = self { failure } else { nil } }
}

extension MetaFailure {
    fileprivate static let isFull = refused(
        reason: "a cluster can have at most \(MetaLimits.places) nodes",
        next: "remove a node with sluice ctl cluster force-leave")

    static func isRunning(_ name: String) -> MetaFailure {
        .conflict(
            reason: "a node named \(name) is already running in the cluster",
            next: "give this node a different node.name, or stop the other")
    }

    static func loneReplicant(_ name: String) -> MetaFailure {
        .refused(reason: "\(name) is a replicant without a cluster", next: "name a core, or join \(name) to one")
    }

    /// The answer of a cluster other than the one that has accepted the node.
    static func letInElsewhere(_ name: String) -> MetaFailure {
        .refused(reason: "\(name) was accepted into another cluster", next: "join again")
    }
}
