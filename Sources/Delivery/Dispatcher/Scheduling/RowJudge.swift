import RuleEngine

/// Decides whether a failure is the fault of its rows or of the receiver, and what happens to the rows next. It is pure: times
/// are parameters, in monotonic nanoseconds. [ADR-0078]
///
/// A *strike* is a failure of a row although the receiver has accepted another request since the row's previous strike, or since
/// its first failure. A broken instance causes a few strikes by chance, so a row fails only when they have gone on for
/// `retry.row_timeout`. If order holds back all rows that could be accepted, the next row of the key is sent once, as a *trial*.
struct RowJudge {
    /// The rows that have failed, and what else is queued.
    struct Situation {
        let count: Int
        /// The key that the rows hold up; nil if their failure says nothing about other rows.
        let key: UInt64?
        let queuedAt: Int64
        /// When the latest request began that the rows' own destination has accepted.
        let destinationAcceptedAt: Int64
        /// Whether rows of other keys are ready to be sent.
        let hasOtherRows: Bool
        /// The number of the key's later rows that could have a trial.
        let laterRows: Int
        let isNextRowForDestination: Bool
        /// Whether failing rows take so much memory that other rows may not be read, and so cannot give evidence.
        let isMemoryFull: Bool
    }

    enum Step: Equatable {
        /// The rows become dead letters. The cause is nil if the last response names it.
        case fail(cause: String?)
        /// The row becomes a dead letter, and so do the rows that have failed in its trials.
        case failWithTriedRows
        case halve
        case tryNextRow
        case retry(after: Int64)
        /// The circuit breaker times the next attempt.
        case pause
    }

    struct Ruling {
        var step: Step
        var blame: Blame
        /// The retry is due as soon as the receiver accepts any request.
        var awaitsAcceptance = false
    }

    /// What a failure says about the receiver.
    enum Blame {
        /// It says nothing, because the rows are the likely cause.
        case rows
        /// Rows that had failed before have failed again, which says nothing about new rows.
        case rowsOrReceiver
        case receiver
    }

    /// So many rows may be tried without waiting for the timeout, between two accepted requests.
    private static let promptTrials = 32
    private static let maxTrialsPerRound = 4096
    /// So many rows in a row may fail as invalid without evidence. More suggest that the server refuses everything.
    private static let maxUnproven = 8
    /// For this time, an accepted request shows that the receiver works.
    private static let acceptanceLifetime: Int64 = 60 * .second
    /// In a key with many bad rows, so many failures without a delay take the place of the timeout.
    private static let quickFailures = 8
    /// So many rows of halved batches may fail in a row before that suggests an outage.
    private static let maxSearchedRows = 256

    private let settings: WorkerSettings
    /// It is `.max` if rows never time out.
    private let rowTimeout: Int64
    private var random: RandomSource
    /// When the latest accepted request began, at any destination.
    private var acceptedAt = Int64.min
    /// When a row was last accepted that had met `retry_when`, as happens when throttling ends.
    private var recoveredAt = Int64.min
    /// The different rows that have failed alone since the last accepted request.
    private var failingRows = 0
    private var promptTrialsLeft = RowJudge.promptTrials
    /// No key begins a round of trials before this time.
    private var nextRound = Int64.min
    private var failedKeys: FailedKeys
    /// The last halving of a batch.
    private var lastSearch: (fault: Verdict.Fault?, at: Int64) = (nil, .min)

    init(_ settings: WorkerSettings, random: RandomSource) {
        self.settings = settings
        self.random = random
        rowTimeout = settings.retry.rowTimeout?.nanoseconds ?? .max
        failedKeys = FailedKeys(lifetime: settings.retry.rowTimeout.map { ($0 * 4).nanoseconds } ?? 0)
    }

    /// - Parameter keys: those of the accepted rows.
    mutating func noteAccepted(_ record: FailureRecord, keys: some Sequence<UInt64>, startedAt: Int64) {
        acceptedAt = max(acceptedAt, startedAt)
        if record.fault == .declined { recoveredAt = acceptedAt }
        (failingRows, promptTrialsLeft) = (0, Self.promptTrials)
        nextRound = min(nextRound, startedAt.addingSaturating(rowTimeout / 3))
        failedKeys.noteAccepted(keys)
    }

    /// A trial's row has been accepted, so the failing row and those tried before it are at fault.
    mutating func noteTrialAccepted(of rows: Situation, _ record: FailureRecord, _ now: Int64) {
        failedKeys.noteFailed(rows: 1 + record.triedRows, of: rows.key, record.fault, now)
    }

    /// Adds a failed attempt to the rows' record.
    mutating func rule(on verdict: Verdict, of rows: Situation, _ record: inout FailureRecord, _ now: Int64) -> Ruling {
        assert(rows.count > 0 && verdict != .delivered, "A failure has rows, and they have not arrived.")
        if case .permanent = verdict {
            return rows.count > 1
                ? Ruling(step: .halve, blame: .rows) : Ruling(step: .fail(cause: nil), blame: .receiver)
        }
        record.note(verdict, now)
        let limit = limit(for: rows, record, now)
        let isStrike = noteEvidence(rows, &record, timeout: limit.timeout, now)
        if !verdict.isPause || record.isSuspect && record.fault != .declined { record.attempts += 1 }
        let isLastAttempt = record.attempts >= settings.retry.maxAttempts ?? .max
        if rows.count > 1, settings.judgesRows, let step = search(record, isLastAttempt, timeout: limit.timeout, now) {
            if step == .halve { lastSearch = (record.fault, now) }
            return Ruling(step: step, blame: .rows)
        }
        if record.failures == 1, limit.failedKey == nil { failingRows += 1 }
        let blame = limit.failedKey == nil ? blame(rows, record, now) : .rows
        if rows.count == 1 || record.isObstructed, record.strikes >= settings.retry.skipAfter ?? .max {
            return Ruling(step: .fail(cause: RowFailure.skippedCause), blame: blame)
        }
        if isLastAttempt { return Ruling(step: .fail(cause: RowFailure.maxAttemptsCause), blame: blame) }
        guard rows.count == 1 else { return retry(&record, blame, isStrike: isStrike, limit) }
        record.quickFailures = limit.isQuick ? record.quickFailures + 1 : 0
        if !record.quickFailures.isMultiple(of: Self.quickFailures) {
            return Ruling(step: .retry(after: 0), blame: .rows)
        }
        if isProven(rows, record, isStrike: isStrike, limit, now) {
            assert(acceptedAt > .min, "Only an accepted request is evidence against a row.")
            failedKeys.noteFailed(rows: 1, of: rows.key, record.fault, now)
            return Ruling(step: .fail(cause: nil), blame: .rows)
        }
        if limit.timeout < .max { beginRoundIfDue(rows, &record, timeout: limit.timeout, now) }
        return trial(rows, &record, limit) ?? retry(&record, blame, isStrike: isStrike, limit)
    }

    /// Rules on a trial that has not shown that the receiver accepts rows. ``FailureRecord/triedRows`` rises if its row counts as refused.
    mutating func rule(onTrial verdict: Verdict, of rows: Situation, _ record: inout FailureRecord, _ now: Int64)
        -> Ruling
    {
        assert(rows.count == 1 && record.failures > 0, "A trial follows the failure of a single row.")
        let limit = limit(for: rows, record, now)
        let mayBeChance = verdict.fault?.namesContent == false
        guard verdict.concernsRows, !mayBeChance || record.fault?.namesContent != true else {
            return retry(&record, .receiver, isStrike: false, limit)
        }
        if limit.isQuick, mayBeChance {
            record.quickFailures += 1
            if !record.quickFailures.isMultiple(of: Self.quickFailures) {
                return Ruling(step: .tryNextRow, blame: .rows)
            }
        }
        record.triedRows += 1
        failingRows += 1
        return trial(rows, &record, limit) ?? retry(&record, .rowsOrReceiver, isStrike: false, limit)
    }

    // MARK: Evidence

    /// How long a row may fail.
    private struct Limit {
        /// The time of strikes after which the row fails; `.max` if it never does.
        var timeout = Int64.max
        /// Set if several rows of the key have recently failed in the same way. Waiting for each would starve the key.
        var failedKey: FailedKeys.Entry?
        /// Whether such a key's row has been queued long enough to be judged by quick failures.
        var isQuick = false
    }

    private func limit(for rows: Situation, _ record: FailureRecord, _ now: Int64) -> Limit {
        guard settings.judgesRows, record.mayBeAtFault, !record.isObstructed,
            record.isPaused || settings.retry.timesOutRetriedRows, let timeout = settings.retry.rowTimeout?.nanoseconds
        else { return Limit() }
        guard let failed = failedKeys.entry(for: rows.key, record.fault, now) else { return Limit(timeout: timeout) }
        guard failed.rows > 1 else { return Limit(timeout: timeout / 3) }
        let isQuick = now - rows.queuedAt >= timeout / 15 && !failed.fault.namesContent
        return Limit(timeout: timeout / 3, failedKey: failed, isQuick: isQuick)
    }

    private func receiverWorks(_ rows: Situation, _ now: Int64) -> Bool {
        now - Self.acceptanceLifetime < acceptedAt || rows.isMemoryFull
    }

    private func blame(_ rows: Situation, _ record: FailureRecord, _ now: Int64) -> Blame {
        if record.isSuspect && receiverWorks(rows, now) || record.fault == .staleConnection { return .rows }
        // An open breaker would stop the search before it has reached the good rows.
        let isSearching = record.isPart && record.failures == 1 || now - .second < lastSearch.at
        if isSearching, record.fault?.namesRequest == true, failingRows <= Self.maxSearchedRows { return .rows }
        return record.failures > 1 && record.mayBeAtFault ? .rowsOrReceiver : .receiver
    }

    private func acceptedAt(for rows: Situation, _ record: FailureRecord) -> Int64 {
        record.fault?.namesRequest ?? true ? acceptedAt : rows.destinationAcceptedAt
    }

    /// - Returns: whether the failure is a strike.
    private func noteEvidence(_ rows: Situation, _ record: inout FailureRecord, timeout: Int64, _ now: Int64) -> Bool {
        if record.fault == .declined, recoveredAt >= record.evidenceSince { record.forgetEvidence(now) }
        guard record.mayBeAtFault, record.evidenceSince < now,
            acceptedAt(for: rows, record) >= record.evidenceSince || record.strikes > 0 && rows.isMemoryFull
        else { return false }
        if record.strikes > 0 {
            // An outage between two strikes must not use up the timeout.
            record.suspectTime += min(now - record.evidenceSince, timeout / 2)
        } else if settings.retry.maxAttempts == nil {
            // An outage has ended, so the row gets as many chances within the timeout as a new one.
            record.delays = min(record.delays, 1)
        }
        record.strikes += 1
        record.evidenceSince = now
        return true
    }

    private func isProven(_ rows: Situation, _ record: FailureRecord, isStrike: Bool, _ limit: Limit, _ now: Int64)
        -> Bool
    {
        let namesContent = record.fault?.namesContent == true
        if isStrike, namesContent || record.suspectTime >= limit.timeout { return true }
        guard let key = limit.failedKey, namesContent || limit.isQuick else { return false }
        if record.isSuspect, receiverWorks(rows, now), failingRows == 0 { return true }
        // An unknown device has no good rows, and its backlog needs no new evidence for each row.
        return !key.hasGoodRows && failingRows == 0 && acceptedAt >= rows.queuedAt
    }

    // MARK: Batches

    /// - Returns: the next step of the search for a batch's bad rows; nil if the batch is retried whole.
    private func search(_ record: FailureRecord, _ isLastAttempt: Bool, timeout: Int64, _ now: Int64) -> Step? {
        guard let fault = record.fault, fault.mayBeCausedByRows else { return nil }
        guard fault.namesRequest, !(record.mayBeStored && settings.batchesAreRequests) || isLastAttempt else {
            // A receiver recognises a batch that it has stored by its idempotency key, but it would not recognise the halves.
            let hasStrikes = record.strikes >= (record.isPart || isLastAttempt || fault == .denied ? 1 : 2)
            let isRefusedOften = fault.namesRequest && fault != .declined && record.failures > 3
            let isSuspect =
                hasStrikes || isRefusedOften || record.isPart && fault == lastSearch.fault && fault != .denied
            return isSuspect || now - record.firstFailure >= timeout ? .halve : nil
        }
        // The repetition ends a batch that was stored in spite of the error.
        let repeats = fault == .processing && record.failures == 1 && !record.isPart && !isLastAttempt
        return repeats ? .retry(after: 0) : .halve
    }

    // MARK: Trials

    /// If the receiver recovers during a round, the round's rows fail. So the pauses double while nothing is accepted, and
    /// failures that may be slow, such as timeouts, get few trials.
    private mutating func beginRoundIfDue(
        _ rows: Situation, _ record: inout FailureRecord, timeout: Int64, _ now: Int64
    ) {
        let isAnswer = record.fault?.namesRequest == true
        // A long run of invalid rows is more likely than a server that calls all rows invalid.
        let pause = record.fault == .invalid ? timeout / 15 : timeout
        let elapsed = now - max(record.evidenceSince, record.faultSince)
        guard elapsed >= pause, now >= max(nextRound, record.nextRound), rows.laterRows > 0,
            isAnswer || rows.isNextRowForDestination
        else { return }
        let before = max(record.roundSize, record.triedRows)
        record.roundSize = min(max(before + 1, isAnswer ? 8 * before : 0), Self.maxTrialsPerRound)
        (record.triedRows, record.isInRound) = (0, true)
        nextRound = now + elapsed
        record.nextRound = nextRound
    }

    /// - Returns: nil if the rows are to wait for a retry.
    private mutating func trial(_ rows: Situation, _ record: inout FailureRecord, _ limit: Limit) -> Ruling? {
        guard record.mayBeAtFault else { return nil }
        let hasUntriedRow = record.triedRows < rows.laterRows
        if hasUntriedRow, record.isInRound, record.triedRows < record.roundSize {
            return Ruling(step: .tryNextRow, blame: .rows)
        }
        guard record.fault?.namesContent == true || limit.isQuick, !rows.hasOtherRows else { return nil }
        if hasUntriedRow, promptTrialsLeft > 0 {
            promptTrialsLeft -= 1
            return Ruling(step: .tryNextRow, blame: .rows)
        }
        let failsUnproven = record.fault == .invalid && failingRows <= Self.maxUnproven
        return failsUnproven ? Ruling(step: .failWithTriedRows, blame: .rows) : nil
    }

    // MARK: Pacing

    private mutating func retry(_ record: inout FailureRecord, _ blame: Blame, isStrike: Bool, _ limit: Limit) -> Ruling
    {
        if record.fault == .staleConnection { return Ruling(step: .retry(after: 0), blame: blame) }
        let isAnswer = record.fault?.namesRequest == true
        let isSuspect = record.isSuspect
        // The receiver may recover during the delay, so only an error about their content still speaks against the tried rows.
        (record.quickFailures, record.isInRound) = (0, false)
        if record.fault?.namesContent != true { record.triedRows = 0 }
        if record.isPaused, !isSuspect, !isAnswer { return Ruling(step: .pause, blame: blame) }
        record.delays += 1
        var delay = settings.retry.delay(afterAttempt: record.delays, using: &random)
        // A repair is noticed as soon as by the breaker's probes, unless that would use up limited attempts.
        let hasFreeAttempts = record.isPaused && !isSuspect || settings.retry.maxAttempts == nil
        if hasFreeAttempts, record.isObstructed || record.isPaused && !isSuspect {
            delay = min(delay, max(settings.breaker.openFor, settings.retry.initial).nanoseconds)
        }
        if isSuspect {
            let rest = isStrike ? max(limit.timeout - record.suspectTime, limit.timeout / 100) : .max
            delay = min(delay, limit.timeout / 4, rest)
        }
        if limit.failedKey != nil { delay = min(delay, limit.timeout / 10) }
        // The rows may have failed in an outage, whose end they should not miss.
        let mayBeOutage =
            isAnswer && hasFreeAttempts && acceptedAt < record.firstFailure && (record.isPaused || record.failures > 1)
        return Ruling(step: .retry(after: delay), blame: blame, awaitsAcceptance: mayBeOutage)
    }
}
