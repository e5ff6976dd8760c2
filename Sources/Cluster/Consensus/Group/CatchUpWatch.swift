/// Tells when a member has applied everything that was committed before it started.
struct CatchUpWatch {
    /// Stays true: a node that has lost its leader knows as much as it can.
    private(set) var isCurrent = false
    private var term: UInt64 = 0
    /// The index to apply, once it is known for this term.
    private var target: UInt64?
    /// The first entry of this term that the leader has sent.
    private var termStart: UInt64?

    /// Since when the leader has sent only heartbeats that end at its commit index.
    private var idleSince: Int64?
    private let electionTimeout: Int64

    init(_ configuration: RaftConfiguration) { electionTimeout = Int64(configuration.electionMilliseconds) }

    /// A leader's commit index covers earlier terms once it has reached an entry of its own. A leader of 0.3 adds none if
    /// its whole log is committed, which shows as a long run of heartbeats.
    mutating func heard(_ append: RaftMessage.Append, term: UInt64, now: Int64) {
        guard !isCurrent, term >= self.term else { return }
        begin(term)
        if termStart == nil, let position = append.entries.firstIndex(where: { $0.term == term }) {
            termStart = append.previousIndex + 1 + UInt64(position)
        }
        if termStart == nil, append.previousTerm == term { termStart = append.previousIndex }
        idleSince = append.entries.isEmpty && append.previousIndex == append.commitIndex ? idleSince ?? now : nil
        let isComplete = now - (idleSince ?? now) >= electionTimeout
        if target == nil, isComplete || append.commitIndex >= termStart ?? .max { target = append.commitIndex }
    }

    mutating func update(_ member: RaftMember, applied: UInt64) {
        guard !isCurrent else { return }
        begin(member.term)
        if member.isLeader, target == nil { target = member.log.lastIndex }
        guard let target, member.isLeader || member.core.leaderID != 0 else { return }
        isCurrent = applied >= max(target, member.commitIndex)
    }

    private mutating func begin(_ term: UInt64) {
        guard term > self.term else { return }
        target = nil
        termStart = nil
        idleSince = nil
        self.term = term
    }
}
