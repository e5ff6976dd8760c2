/// What is replicated: a machine that all nodes feed with the same commands in the same order.
///
/// The calls come from the group's turns, one at a time; each must be short.
package protocol StateMachine: AnyObject, Sendable {
    /// Applies a committed command. Must not fail: a command that is wrong is answered in the result, which only the
    /// node that proposed it sees. Deterministic: no clock, no randomness, no hash order.
    /// - Parameter command: shares the memory of its entry, which may hold other commands.
    func apply(index: UInt64, command: ArraySlice<UInt8>) -> AppliedCommand

    /// The whole state, in chunks, as of the last command applied.
    func encodeSnapshot() -> [[UInt8]]

    /// Replaces the state.
    /// - Throws: when the bytes are damaged or of a version that is not known; the replica then stops.
    func restore(_ snapshot: [UInt8]) throws
}

package enum AppliedCommand: Sendable {
    /// The bytes are the proposer's answer.
    case result([UInt8])
    /// A command of a later version: this replica stops here, with this explanation, since to skip it would be to diverge.
    case unknown(String)
}

/// Why a proposal did not come to an answer.
package enum ProposalError: Error, Sendable, Equatable {
    /// This node does not lead; certainly not in the log. The leader's name, if one is known.
    case notLeader(String?)
    /// Certainly not in the log, for another reason: no quorum, no room, too large, stopping.
    case refused(String)
    /// It may still be committed: leadership was lost or the node stopped while it was under way.
    case outcomeUnknown
}

package struct ConsensusMember: Sendable, Equatable {
    package enum Role: UInt8, Sendable { case standby = 0, voter = 1, spare = 2 }

    /// Random, made with the data directory, so that a wiped directory is another member.
    package var id: UInt64
    /// The node's name; who dials resolves it.
    package var name: String
    package var role: Role

    package init(id: UInt64, name: String, role: Role) {
        self.id = id
        self.name = name
        self.role = role
    }
}

package struct ConsensusStatus: Sendable, Equatable {
    package enum State: UInt8, Sendable { case unavailable, follower, candidate, leader }

    package struct Disk: Sendable, Equatable {
        /// Monotonic milliseconds at which the running write began.
        package var writingSince: Int64?
        /// When the last write that synced records began and ended.
        package var lastWrite: Range<Int64>?
        /// The last write has failed, and is being retried.
        package var isFull = false
    }

    package var state = State.unavailable
    package var term: UInt64 = 0
    /// 0 and nil while no leader is known.
    package var leaderID: UInt64 = 0
    package var leader: String?
    package var lastIndex: UInt64 = 0
    package var commitIndex: UInt64 = 0
    package var appliedIndex: UInt64 = 0
    package var members: [ConsensusMember] = []
    /// Whether what is committed has been applied, as far as a leader has said since the start. Until then the state is what was
    /// last known here.
    package var isCurrent = false
    /// Why the replica has stopped for good, if it has.
    package var failure: String?
    /// The observer is not told of its changes.
    package var disk = Disk()

    package init() {}
}

/// How the log is kept short, and nodes that were away for long are brought up to date. Counters are since the start.
package struct ConsensusSnapshots: Sendable, Equatable {
    package struct Newest: Sendable, Equatable {
        /// The last entry in it.
        package var index: UInt64
        package var bytes: UInt64
        /// Seconds since 1970.
        package var time: Int64
    }

    /// On this node's disk; nil as long as the log has everything.
    package var newest: Newest?
    package var taken: UInt64 = 0
    /// From a leader, in place of entries that it has no more.
    package var installed: UInt64 = 0
    /// Passed over, since this node was writing one; the leader sends it again.
    package var dropped: UInt64 = 0
    /// Replaced by a newer one between the decision to send it and its reading.
    package var relabelled: UInt64 = 0
    /// Damaged on disk or on the way.
    package var refused: UInt64 = 0

    package init() {}
}

package enum MembershipChange: Sendable, Equatable {
    /// As a spare: it gets nothing yet.
    case add(id: UInt64, name: String)
    /// To voter: returns when it has caught up and votes.
    case assign(id: UInt64, role: ConsensusMember.Role)
    case remove(id: UInt64)
    /// Gives leadership away; nil leaves the choice to the engine.
    case transfer(to: UInt64?)
}

/// One replicated log. Thread-safe; completions are called in the group's turns and must be short.
package protocol Consensus: AnyObject, Sendable {
    /// Appends a command on the leader; completes when it has been applied here, with the machine's answer.
    func propose(_ command: [UInt8], completion: @escaping @Sendable (Result<[UInt8], ProposalError>) -> Void)

    /// As of the group's last turn.
    var status: ConsensusStatus { get }

    /// What an operator is shown.
    var snapshots: ConsensusSnapshots { get }

    /// On the leader, one at a time.
    func change(_ change: MembershipChange, completion: @escaping @Sendable (Result<Void, ProposalError>) -> Void)

    /// Called in the group's turn whenever ``status`` has changed. One observer; set before the start.
    func observe(_ body: @escaping @Sendable (ConsensusStatus) -> Void)

    /// Takes one message from an authenticated member. Never blocks: it drops messages while too many are queued.
    func receive(_ message: [UInt8], from id: UInt64, name: String)

    /// Calls `body`, and handles its small proposals and messages on the calling thread unless a turn is running. That saves a
    /// wake-up, and never waits for the disk. The caller must hold no lock that a completion or the state machine takes.
    func runInline(_ body: () -> Void)

    /// Blocks until the member has ended and its files are closed. What was not committed is answered with `outcomeUnknown`.
    func stop()
}

/// Carries a group's messages to its other members. Thread-safe.
package protocol RaftTransport: AnyObject, Sendable {
    /// Queues one message, and never blocks. The message may be lost.
    func send(_ message: [UInt8], to id: UInt64, name: String)

    /// Bytes for that member that the socket has not taken.
    func backlog(to id: UInt64) -> Int
}
