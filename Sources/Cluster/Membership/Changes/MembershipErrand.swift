package import Consensus

/// A request on its way through the node that was asked: what is to be done next, as far as that node leads. Pure; moments are monotonic
/// milliseconds.
package struct MembershipErrand: Sendable {
    package enum Action: Sendable, Equatable {
        case wait(milliseconds: Int)
        case propose(MetaCommand)
        case change(MembershipChange)
        case reply(MembershipReply)
    }

    /// After a change that the log did not take: the engine works on another one, or the member is not up yet.
    package static let pauseMilliseconds = 200
    /// Milliseconds; after so long without a leader there is no majority that could elect one.
    package static let longestElection: Int64 = 3000

    private let request: MembershipRequest
    private let deadline: Int64
    /// Between two leaders there is none for a moment.
    private let electionMilliseconds: Int64
    private var electionEnds: Int64
    private var patience = 5
    /// Once something was done the request may have been carried out, whatever comes then.
    private var hasBegun = false

    package init(_ request: MembershipRequest, now: Int64, timeoutMilliseconds: Int) {
        self.request = request
        deadline = now + Int64(timeoutMilliseconds)
        electionMilliseconds = min(Self.longestElection, Int64(timeoutMilliseconds))
        electionEnds = now + electionMilliseconds
    }

    /// On the leader.
    package mutating func next(_ view: MembershipView, now: Int64) -> Action {
        guard now < deadline else { return .reply(Self.takesTooLong) }
        electionEnds = now + electionMilliseconds
        switch MembershipPlan.next(request, view) {
        case .done(let notes):
            return .reply(.accepted(MembershipReply.Cluster(view.state, notes: notes, alive: view.alive)))
        case .refuse(let failure): return .reply(.failed(failure))
        case .propose(let command):
            hasBegun = true
            return .propose(command)
        case .change(let change):
            hasBegun = true
            return .change(change)
        }
    }

    /// On a node that does not lead, or no more: one that leaves hands over first, so its request may go on at another node.
    /// - Parameters:
    ///   - elsewhere: where the request goes then.
    ///   - isKnown: whether another node leads, rather than none.
    package mutating func next(elsewhere: MembershipReply, isKnown: Bool, now: Int64) -> Action {
        guard now < deadline else { return .reply(Self.takesTooLong) }
        guard isKnown || now >= electionEnds else { return .wait(milliseconds: 50) }
        guard hasBegun else { return .reply(elsewhere) }
        switch elsewhere {
        case .failed(let failure):
            return .reply(.failed(.outcomeUnknown(reason: failure.description, next: "try again")))
        // Who joins would take what that one says for certain, be it that it can't be reached, and go back to its own cluster: its vote may
        // be in this one.
        case .leader(let leader, _) where request.join != nil:
            return .reply(.failed(.outcomeUnknown(reason: "\(leader) is now the leader", next: "try again")))
        default: return .reply(elsewhere)
        }
    }

    /// The log did not take a change.
    /// - Returns: the answer; nil while it is worth another try.
    package mutating func failed(_ failure: MetaFailure) -> MembershipReply? {
        patience -= 1
        return patience <= 0 ? .failed(failure) : nil
    }

    private static let takesTooLong = MembershipReply.failed(
        .outcomeUnknown(reason: "the change timed out", next: "try again: completed steps are not repeated"))
}

extension MembershipPlan {
    /// What a node answers that does not lead.
    /// - Parameters:
    ///   - leader: as far as it knows.
    ///   - core: one that it reaches; for a replicant, which knows no leader.
    package static func elsewhere(
        _ state: MetaState, name: String, role: NodeRole, isJoining: Bool, leader: String?, core: String?
    ) -> MembershipReply {
        if let leader, leader != name, let member = state.members[leader] {
            return .leader(name: leader, address: member.address)
        }
        if role == .replicant, let core {
            return .leader(name: core, address: state.members[core]?.address ?? "")
        }
        if role == .replicant, state.clusterID == 0, !isJoining {
            return .failed(.loneReplicant(name))
        }
        return .failed(
            .refused(
                reason: "the cores have no leader",
                next:
                    "start the cores that are down (sluice ctl cluster status), or, if they are permanently lost, run sluice ctl cluster recover on a remaining core"
            ))
    }

    /// At which the cluster can work from now on, when that is more than before.
    package static func raisedFeatureLevel(_ state: MetaState) -> UInt32? {
        guard state.clusterID != 0, let level = state.members.values.map(\.featureLevel).min() else { return nil }
        return level > state.featureLevel ? level : nil
    }
}
