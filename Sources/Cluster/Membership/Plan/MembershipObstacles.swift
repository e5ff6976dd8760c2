/// Why a join or a leave does not proceed. A conflict is waited for; a refusal is answered at once.
extension MetaFailure {
    private static let watch = "try again; sluice ctl cluster status shows the progress"

    static let noSessionLeader = conflict(
        reason: "the session log has no leader",
        next: "check the cores, their disks and their links with sluice ctl cluster status; "
            + "if half of the cores are permanently lost, run sluice ctl cluster recover on a remaining one")

    static func isDown(_ name: String) -> MetaFailure {
        .conflict(reason: "\(name) is unreachable", next: "start it, or run sluice ctl cluster force-leave \(name)")
    }

    static func isDraining(_ name: String) -> MetaFailure {
        .conflict(reason: "\(name) is handing over its clients and data", next: watch)
    }

    static func isCopying(_ names: [String]) -> MetaFailure {
        .conflict(
            reason: "these cores are still copying sessions or retained messages: \(names.joined(separator: ", "))",
            next: "try again later; if it persists, check their disks and logs")
    }

    static func haveNoVote(_ names: [String]) -> MetaFailure {
        .conflict(
            reason:
                "these cores are still copying, or do not vote in the session log: \(names.joined(separator: ", "))",
            next: "wait until sluice ctl cluster status shows them as voters, or let them leave first")
    }

    static func isUnfit(_ name: String, _ reason: String) -> MetaFailure {
        .conflict(reason: "\(name) is not fit to vote: \(reason)", next: "repair it, or let it leave first")
    }

    static func waitsFor(_ name: String) -> MetaFailure {
        .conflict(reason: "the vote of \(name) changes first", next: watch)
    }

    static func noSuccessor(of name: String) -> MetaFailure {
        .conflict(reason: "no other core can lead in place of \(name) yet", next: watch)
    }

    static func isOnlyCore(_ name: String) -> MetaFailure {
        .refused(
            reason: "\(name) is the only core that would stay: the rules and sessions would be lost with it",
            next: "add another core first")
    }

    static func losesQuorum(without name: String, down: [String]) -> MetaFailure {
        let names = down.sorted().joined(separator: ", ")
        return .refused(
            reason: "without \(name) the cores would have no quorum: \(names) cannot be reached",
            next: "first start \(names), or run sluice ctl cluster force-leave")
    }

    var mayEndByItself: Bool { if case .conflict = self { true } else { false } }
}

extension MembershipProgress {
    /// For an operator; nil when there is nothing left to do.
    package var text: String? {
        switch self {
        case .done: nil
        case .blocked(let failure): failure.reason
        case .step(.change(.sessions, _)): "the members of the session log are changing"
        case .step(.change(.meta, _)), .step(.remove): "the members of the cluster's Raft log are changing"
        }
    }
}
