/// Finds a follower that has lost entries which it acknowledged, as a restored backup has.
///
/// Guard: the core trusts its record of a follower's progress, and would never send those entries again.
struct LostEntriesWatch {
    /// A few such answers may be old ones that arrive late.
    private static let minAnswers = 5
    private static let minMilliseconds: Int64 = 1000

    private var term: UInt64 = 0
    /// By member, its latest run of answers that lack acknowledged entries. A run begins with the rejection of such an entry.
    private var runs: [UInt64: (since: Int64, answers: Int)] = [:]

    /// Call it before the core gets the answer.
    /// - Returns: true once the loss is certain.
    mutating func hasLostEntries(_ id: UInt64, answer: RaftMessage.AppendResult, term: UInt64, _ core: RaftCore) -> Bool
    {
        guard term == core.ballot.term, let match = core.matchIndex(of: id) else { return false }
        if exchange(&self.term, with: term) != term { runs = [:] }
        // A member that is installing a snapshot reports 0.
        guard answer.lastIndex < match, answer.rejected != 0 || answer.lastIndex != 0 else {
            if !runs.isEmpty { runs[id] = nil }
            return false
        }
        // A success only repeats its request's index, and on a slow link old requests keep arriving for seconds.
        guard runs[id] != nil || answer.rejected >= match else { return false }
        var run = runs[id] ?? (core.now, 0)
        run.answers += 1
        let isCertain = run.answers >= Self.minAnswers && core.now - run.since >= Self.minMilliseconds
        runs[id] = isCertain ? (core.now, 0) : run
        return isCertain
    }
}
