import Consensus
import Membership

/// What a node does in the session log, as follows from its cluster's state. [ADR-0032]
enum SessionRole: Equatable {
    /// It is joining or leaving, or does not know its cluster yet.
    case undecided
    /// It is the only core, or in no cluster: it runs the machine directly on its store.
    case lone
    /// One of several cores.
    /// - founds: the Raft group is to begin with this node's store.
    case member(founds: Bool)
    case replicant
    /// Its cluster goes on without it. It must not form a majority with other such cores.
    case excluded

    /// - Returns: the role, and the founder that this node should propose; see ``MetaState/sessionFounder``.
    static func decide(_ view: ClusterView) -> (role: SessionRole, claim: UInt64?) {
        guard !view.isExcluded else { return (.excluded, nil) }
        guard view.isSettled else { return (.undecided, nil) }
        guard view.role == .core else { return (view.clusterID == 0 ? .lone : .replicant, nil) }
        guard view.cores.contains(where: { $0.id == view.id }) else { return (.undecided, nil) }
        if view.cores.count == 1 {
            guard view.isCurrent else { return (.undecided, nil) }
            return view.founder == view.id ? (.lone, nil) : (.undecided, view.id)
        }
        guard view.founder == MetaState.sessionsFounded || view.cores.contains(where: { $0.id == view.founder }) else {
            return (.undecided, view.isLeader ? view.id : nil)
        }
        // A state that is not current may name a founder of long ago.
        guard view.isCurrent || view.founder == MetaState.sessionsFounded else { return (.undecided, nil) }
        return (.member(founds: view.founder == view.id), nil)
    }
}
