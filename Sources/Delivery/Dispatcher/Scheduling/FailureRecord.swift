/// What the ``RowJudge`` knows about the failures of one batch. Times are monotonic nanoseconds.
struct FailureRecord {
    /// The verdict of the last failure.
    private(set) var verdict: Verdict?
    /// Its fault; nil for an obstruction.
    private(set) var fault: Verdict.Fault?
    /// Since then, all failures have had the same fault, apart from stale connections.
    private(set) var faultSince = Int64.max
    private var lastingFault: Verdict.Fault?
    private(set) var failures = 0
    private(set) var firstFailure = Int64.max
    /// The batch is a half of one that has failed.
    let isPart: Bool
    /// An attempt may have stored the rows without a response that says so.
    var mayBeStored = false
    /// The failures that count towards `retry.max_attempts`.
    var attempts = 0
    /// The number of delays so far, which sets the length of the next.
    var delays = 0
    var strikes = 0
    /// An accepted request that begins from this time on makes the next failure a strike.
    var evidenceSince = Int64.max
    /// The time between the strikes.
    var suspectTime: Int64 = 0
    /// The failures, also of trials, that have followed each other without a delay.
    var quickFailures = 0
    /// The number of the key's later rows that have been refused in trials.
    var triedRows = 0
    /// The number of trials that the last round allowed, and whether that round goes on.
    var roundSize = 0
    var isInRound = false
    var nextRound = Int64.min

    init(isPart: Bool = false) { self.isPart = isPart }

    var isObstructed: Bool { verdict != nil && fault == nil }
    var isPaused: Bool { verdict?.isPause == true }
    /// Whether the rows may have caused the last failure.
    var mayBeAtFault: Bool { fault?.mayBeCausedByRows ?? isObstructed }
    var isSuspect: Bool { strikes > 0 && mayBeAtFault }

    mutating func note(_ verdict: Verdict, _ now: Int64) {
        // The second lost connection in a row gets a delay, since the rows themselves may end each one.
        let next = verdict.fault == .staleConnection && fault == .staleConnection ? .noResponse : verdict.fault
        // One strike decides about these faults, so it has to follow a failure of the same kind.
        if failures == 0 || next != fault && (next == .denied || next?.namesContent == true) { forgetEvidence(now) }
        if next != .staleConnection, exchange(&lastingFault, with: next) != next { faultSince = now }
        (self.verdict, fault) = (verdict, next)
        failures += 1
        firstFailure = min(firstFailure, now)
        if next == .receiver || next == .noResponse || next == .staleConnection { mayBeStored = true }
    }

    mutating func forgetEvidence(_ now: Int64) { (strikes, suspectTime, evidenceSince) = (0, 0, now) }

    /// Whether the rows keep failing, and may be the cause.
    func isStuck(rows: Int, _ now: Int64) -> Bool {
        guard failures > 0, now - firstFailure >= 5 * .second else { return false }
        return isObstructed || rows == 1 && failures >= 5 && (fault?.namesRequest == true || strikes > 0)
    }
}
