/// What the members of a group send each other. `RaftMessage+Coding.swift` has the bytes.
package struct RaftMessage: Sendable {
    enum Body: Sendable {
        case append(Append)
        case appendResult(AppendResult)
        case vote(VoteRequest)
        case voteResult(VoteResult)
        /// The state is in ``Chunks``.
        case snapshot(SnapshotPosition, state: ArraySlice<UInt8>)
        case timeoutNow(lastIndex: UInt64, lastTerm: UInt64)
    }

    struct Append: Sendable {
        var previousIndex: UInt64
        var previousTerm: UInt64
        var commitIndex: UInt64
        var entries: [RaftEntry]
    }

    struct AppendResult: Sendable {
        /// The previous index that did not match; 0 for a success.
        var rejected: UInt64
        var lastIndex: UInt64
        var disk: DiskReport
    }

    struct VoteRequest: Sendable {
        var candidate: UInt64
        var lastIndex: UInt64
        var lastTerm: UInt64
        var disruptsLeader: Bool
        var isPreVote: Bool
    }

    struct VoteResult: Sendable {
        var isGranted: Bool
        var isPreVote: Bool
        var disk: DiskReport
    }

    /// libraft's feature flags, and the kilobytes that the sender can still store.
    struct DiskReport: Sendable {
        var features: UInt16
        var capacity: UInt16
    }

    var term: UInt64
    var body: Body
}

/// A message with the member that it comes from or goes to.
struct Envelope: Sendable {
    var id: UInt64
    var name: String
    var message: RaftMessage
}

extension RaftMessage {
    /// For two messages of one member. A leader never replaces its entries, so their indexes identify them within a term.
    func isSameAppend(as other: RaftMessage) -> Bool {
        guard term == other.term, case .append(let first) = body, case .append(let second) = other.body else {
            return false
        }
        return first.previousIndex == second.previousIndex && first.previousTerm == second.previousTerm
            && first.commitIndex == second.commitIndex && first.entries.count == second.entries.count
    }
}
