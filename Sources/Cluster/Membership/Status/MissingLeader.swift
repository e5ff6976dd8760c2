/// Why a node's changes reach no leader, as far as it can tell. All advice about a lost quorum comes from here.
package enum MissingLeader: Sendable, Equatable {
    /// Some node follows this leader.
    case elsewhere(String)
    /// Enough cores are running to elect one.
    case electing
    case majorityDown

    /// - Parameters:
    ///   - leader: one that any known node follows.
    ///   - running: this node, the linked ones, and those that these reach.
    package init(leader: String?, voters: [String], running: Set<String>) {
        if let leader {
            self = .elsewhere(leader)
        } else {
            self =
                voters.isEmpty || 2 * voters.count(where: running.contains) > voters.count ? .electing : .majorityDown
        }
    }

    package var name: String {
        switch self {
        case .elsewhere: "elsewhere"
        case .electing: "electing"
        case .majorityDown: "majority_down"
        }
    }

    package var nextStep: String {
        switch self {
        case .elsewhere(let leader):
            "\(leader) leads the cluster; check this node's links to it in both directions, and the cores' disks: "
                + "sluice ctl cluster status"
        case .electing:
            "wait for the cores to elect a leader, and check their disks, pauses and links: sluice ctl cluster status"
        case .majorityDown:
            "start the cores that are down (sluice ctl cluster status), or, if they are permanently lost, "
                + "run sluice ctl cluster recover on a remaining core"
        }
    }
}
