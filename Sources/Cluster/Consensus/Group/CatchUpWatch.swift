/// Tells when a member has applied everything that was committed before it started.
struct CatchUpWatch {
    /// Stays true: a node that has lost its leader knows as much as it can.
    private(set) var isCurrent = false
    private var term: UInt64 = 0
    /// The index to apply, once it is known for this term.
    private var target: UInt64?
    /// The first entry of this term that the leader has sent.
    private var termStart: UInt64?

    /// A leader's commit index covers earlier terms once it has reached an entry of its own, which every leader adds.
    mutating func heard(_ append: RaftMessage.Append, term: UInt64) {
        guard !isCurrent, term >= self.term else { return }
        begin(term)
        if termStart == nil, let position = append.entries.firstIndex(where: { $0.term == term }) {
            termStart = append.previousIndex + 1 + UInt64(position)
        }
        if termStart == nil, append.previousTerm == term { termStart = append.previousIndex }
        if target == nil, append.commitIndex >= termStart ?? .max { target = append.commitIndex }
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
        self.term = term
    }
}
