package import Mesh

/// What a node has measured about itself. [ADR-0036]
package struct NodeFacts: Sendable, Equatable {
    /// A node's part in one of the two Raft logs.
    package struct Log: Sendable, Equatable {
        /// Nil without a current copy.
        package var applied: UInt64?
        /// Entries that others have applied and this node has not; nil if either position is unknown.
        package var lag: UInt64?
        /// How long it takes to reach what others have applied.
        package var behindMilliseconds: Int64 = 0
        /// For how long it has been behind without applying anything.
        package var stuckMilliseconds: Int64 = 0
        package var isLeader = false
        /// The members to which it has kept sending Raft messages for some seconds.
        package var sendsTo: Set<String> = []
        /// The members whose Raft messages arrive.
        package var hears: Set<String> = []
    }

    /// What the session log does for a node.
    package enum Service: UInt8, Sendable {
        /// It confirms the node's writes promptly.
        case prompt
        /// It has confirmed nothing for a moment, as during an election or under overload.
        case waiting
        /// It has no leader, or no space.
        case refusing
        /// It serves other nodes, and not this one.
        case cutOff
    }

    /// The worst state of the WAL, the session store and the Raft logs.
    package struct Disk: Sendable, Equatable {
        package enum State: UInt8, Sendable { case ok, stalled, full, failed }

        package var state: State
        /// Which files have that state.
        package var detail: String

        package init(_ state: State = .ok, detail: String = "") {
            self.state = state
            self.detail = detail
        }
    }

    package var name: String
    package var role: NodeRole
    /// Positions in the Raft logs are comparable within one epoch.
    package var epoch: UInt64 = 0
    /// It is neither joining nor excluded.
    package var isMember = true
    /// The name of its `NodeState`.
    package var state = ""
    /// Nothing but its fitness keeps it from being ready.
    package var isOpen = true
    /// The Raft log of rules and members.
    package var meta = Log()
    /// The leader of that log, if this node is a core that follows one.
    package var leader: String?
    package var sessions = Log()
    package var service = Service.prompt
    package var disk = Disk()
    /// One of its shards has made no progress for many seconds.
    package var hasStalledShard = false
    /// Its system clock minus the cluster's time; nil if unknown.
    package var clockSkewMilliseconds: Int64?
    /// The members to which it has no link.
    package var unlinked: Set<String> = []
    /// Those of them that fell silent without a sign that their process has ended.
    package var silent: Set<String> = []
    package var verdict = FitnessVerdict()
    package var seniority = Seniority()
    package var delays = Delays()

    /// Whether this node's Raft messages get lost on their way to the other one.
    func isUnheard(by other: NodeFacts) -> Bool {
        meta.sendsTo.contains(other.name) && !other.meta.hears.contains(name)
            || sessions.sendsTo.contains(other.name) && !other.sessions.hears.contains(name)
    }
}
