import Archive
import Broker
import Buffers
import Control
import RowQueue
import RuleEngine
import Windows

/// The part of a ``ReplayProgress`` for a stateful rule.
struct BackfillProgress: ControlMessage {
    /// A hash of all that decides the rule's results, except for its tables.
    var definition: UInt64
    var period: BackfillPeriod
    var file = BackfillFile.Mark()
    /// The last so many results of the file have not been sent.
    var unsent = 0
}

/// Runs a stateful rule over a period of the archive, and gives its results to the rule's actions. Results are saved
/// with the state before they are sent, so each is computed once. Confined to the job's thread. [ADR-0053]
final class Backfill {
    /// For how long results may gather while the pace holds the next message back.
    private static let maxDelay = Duration.milliseconds(100)

    private let job: ReplayRun
    private let target: ReplayTarget
    private let rule: StatefulRule
    private let reach: WindowReach?
    private let state: BackfillState
    private var file: BackfillFile
    private var saved: BackfillProgress
    private var pace: Pace
    /// The rows since the last checkpoint.
    private var read: (last: ArchivePosition?, taken: Int, skipped: Int, redacted: Int) = (nil, 0, 0, 0)
    private var paced = 0
    /// The last messages that the actions have republished. The next ones probably have the same subscribers.
    private var republished: [(topic: String, bytes: Int)] = []
    private var isProbing: Bool
    private var hasSoughtFirstRow = false
    private var checkpointedAt = ContinuousClock.now

    /// Makes a new replay read what the rule takes.
    static func prepare(_ progress: inout ReplayProgress, for rule: StatefulRule) throws(ControlError) {
        var filter = progress.filter
        if [filter.client, filter.topic, filter.id, filter.text, filter.condition].contains(where: { $0 != nil }) {
            guard rule.settings.alarm?.table == nil else {
                throw ControlError(
                    .invalid,
                    "with a filter, all other keys of silent.table would look silent\nNext: select only the period")
            }
            progress.add(notes: ["the results count only the messages that the filter selects"])
        }
        let sources = ArchiveFilter.Sources(rule.compiled.topics)
        filter.sources = sources
        filter.events = sources.events + (sources.filters.isEmpty ? [] : ["message.publish"])
        // The index can skip frames for it.
        if sources.filters.count == 1, sources.events.isEmpty { filter.topic = filter.topic ?? sources.filters[0] }
        let until = max(1, filter.until ?? 1)
        var since = (progress.after?.time ?? filter.since).map { min(max(0, $0), until) }
        // The cursor may lie within its millisecond.
        if WindowReach(rule) != nil, progress.after.take() != nil { since? += 1 }
        progress.filter = filter
        progress.backfill = .init(definition: definition(of: rule), period: .init(since: since, until: until))
        progress.record.backfill = BackfillCounts()
    }

    private static func definition(of rule: StatefulRule) -> UInt64 {
        OutputBuffer.encode { rule.append(to: $0) }.withUnsafeBytes { stableHash($0) }
    }

    /// The hashes that release 0.5.0 has saved for the same rule. It had 100,000 keys by default, and gave the filters of
    /// a node no `ttl`.
    private static func earlierDefinitions(of rule: StatefulRule) -> [UInt64] {
        let defaults = [Int.max, StateSettings().maxBytes / RowGateSettings.bytesPerKey]
        func earlier(_ limit: Int?) -> Int { limit.flatMap { defaults.contains($0) ? nil : $0 } ?? 100_000 }
        let filters = rule.settings.filters
        var settings = rule.settings
        settings.maxKeys = earlier(rule.settings.maxKeys)
        settings.filters.onChange?.maximumKeys = earlier(filters.onChange?.maximumKeys)
        settings.filters.suppress?.maximumKeys = earlier(filters.suppress?.maximumKeys)
        settings.filters.throttle?.maximumKeys = earlier(filters.throttle?.maximumKeys)
        var local = settings
        if rule.kind == .filter { local.ttl = StateSettings.forever }
        return [settings, local].map { definition(of: StatefulRule(rule.compiled, $0)) }
    }

    init(_ run: ReplayRun, to target: ReplayTarget) throws(ControlError) {
        guard let saved = run.progress.backfill else { preconditionFailure("The job is a backfill.") }
        let replayer = MessageReplayer(run.plane.node)
        job = run
        self.target = target
        self.saved = saved
        isProbing = target.publishes
        rule = try Self.currentRule(of: target, saved)
        reach = WindowReach(rule)
        state = BackfillState(
            rule, period: saved.period, counts: run.progress.record.backfill ?? BackfillCounts(),
            keepsLines: replayer.actionsReadMessages(of: rule.compiled.id),
            allowsPartial: run.progress.request.allowPartial == true, formats: target.formatHistory,
            makeContext: replayer.makeContext)
        file = BackfillFile(saved.file, of: run.job.id, in: run.job.store)
        pace = Pace(speed: run.progress.request.speed, rate: run.progress.request.rate)
    }

    /// The actions must not get the results of another statement.
    private static func currentRule(of target: ReplayTarget, _ saved: BackfillProgress) throws(ControlError)
        -> StatefulRule
    {
        guard let rule = target.statefulRule,
            definition(of: rule) == saved.definition || earlierDefinitions(of: rule).contains(saved.definition)
        else {
            throw ControlError(
                .conflict,
                "the rule was edited or removed during the replay\nNext: restore it and resume, or start a new replay")
        }
        return rule
    }

    func run() throws {
        try send(file.restore(state).suffix(max(0, saved.unsent)))
        let period = saved.period
        if let since = period.since, let before = reach?.before {
            _ = try feed(since: max(0, since - before), until: since, isBeforePeriod: true)
        }
        let now = job.progress.record.startedAt ?? period.until
        let readsUntil = max(period.until, min(period.until + (reach?.after ?? 0), now + 1))
        let cut = try feed(since: period.since, until: readsUntil, isBeforePeriod: false)
        if let cut { state.period.until = cut }
        // Without `window.time` nothing can join a window after its end, so its grace need not have passed.
        if let reach, reach.after == 0 {
            try advance(to: state.period.until + reach.closing)
        } else {
            try advance(to: cut ?? (reach == nil ? readsUntil - 1 : min(readsUntil, now)))
        }
        try checkpoint()
        try job.save()
        state.finish()
        job.progress.record.backfill = counts
    }

    // MARK: Reading

    /// - Returns: the time of the first message beyond the request's limit.
    private func feed(since: Int64?, until: Int64, isBeforePeriod: Bool) throws -> Int64? {
        var filter = job.progress.filter
        (filter.since, filter.until) = (since, until)
        var reader = ReplayReader(filter, after: read.last ?? job.progress.after, job)
        while let page = try reader.next() {
            try job.checkStop()
            if !isBeforePeriod { job.progress.add(problemsOf: page) }
            // The period's own pages tell whether anything was missed before the archives began.
            let isBeforeArchives = isBeforePeriod && until <= page.coverage.start ?? .min
            let holes = try (isBeforeArchives ? [] : page.holes) + (page.coverage.isKnown ? [] : timeBeforeArchive())
            state.period.add(holes, from: (read.last ?? job.progress.after)?.time ?? .min)
            state.period.began = state.period.began ?? page.coverage.start
            for match in page.matches {
                try stopAtGap(before: match.position.time)
                let isInPeriod = !isBeforePeriod && match.position.time < saved.period.until
                if isInPeriod {
                    let handled = job.progress.record.handled + read.taken + read.skipped
                    guard handled < job.progress.request.limit ?? .max else { return match.position.time }
                    try waitForTurn(of: match)
                }
                try feed(match, isInPeriod: isInPeriod)
            }
            if job.isSaveDue { try checkpoint() }
        }
        return nil
    }

    /// What `lag` and the `acc_` functions remember would reach across the gap, and give wrong results after it.
    private func stopAtGap(before time: Int64) throws {
        guard rule.compiled.hasAnalytics, job.progress.request.allowPartial != true,
            let gap = state.period.gaps.first, gap.since != .min, gap.since <= time
        else { return }
        try advance(to: gap.since)
        try checkpoint()
        throw ControlError(
            .conflict,
            "the archive lacks rows after this point, and the rule's analytic functions depend on them\n"
                + "Next: resume with --allow-partial, or start a new replay after the gap")
    }

    /// For an archive that has no record of its beginning. Later calls return nothing.
    private func timeBeforeArchive() throws -> [BackfillPeriod.Hole] {
        guard !exchange(&hasSoughtFirstRow, with: true), job.progress.after == nil else { return [] }
        job.progress.add(notes: ["a version before 0.4 wrote a part of the period, and did not record its gaps"])
        var filter = ArchiveFilter()
        filter.archive = job.progress.filter.archive
        filter.until = saved.period.until
        var reader = ReplayReader(filter, after: nil, job)
        reader.allowsPartial = true
        while let page = try reader.next(limit: 1) {
            try job.checkStop()
            if let first = page.matches.first { return [.init(since: .min, until: first.position.time)] }
        }
        return []
    }

    private func waitForTurn(of match: ArchivePage.Match) throws {
        guard !job.isDryRun else { return }
        try job.wait {
            guard !pace.isDue(match.position.time, number: paced) else { return true }
            let isDue = state.hasResults ? .now - checkpointedAt >= Self.maxDelay : job.isSaveDue && read.last != nil
            if isDue { try checkpoint() }
            return false
        }
        paced += 1
    }

    private func feed(_ match: ArchivePage.Match, isInPeriod: Bool) throws {
        try advance(to: match.position.time)
        let outcome = state.feed(match.json, isInPeriod: isInPeriod)
        read.last = match.position
        switch outcome {
        case .taken(let isRedacted) where isInPeriod:
            read.taken += 1
            if isRedacted { read.redacted += 1 }
        case .skipped(let reason) where isInPeriod:
            read.skipped += 1
            job.progress.add(notes: ["\(reason), and the results lack its message"])
        default: break
        }
    }

    private func advance(to time: Int64) throws {
        while !state.advance(to: time) {
            try job.checkStop()
            if state.isFull { try checkpoint() }
        }
    }

    // MARK: Saving and sending

    private var counts: BackfillCounts {
        var counts = state.counts
        counts.gaps = job.progress.request.allowPartial == true ? nil : state.period.gaps.count
        counts.results = job.progress.record.backfill?.results ?? 0
        return counts
    }

    private func checkpoint() throws {
        _ = try Self.currentRule(of: target, saved)
        let output = state.takeOutput()
        let generation = file.mark.generation
        if !job.isDryRun { try file.append(output, of: state) }
        (saved.file, saved.unsent, saved.period) = (file.mark, output.results.count, state.period)
        var progress = job.progress
        if let last = read.last { try progress.advance(to: last) }
        progress.record.replayed += read.taken
        progress.record.skipped += read.skipped
        progress.record.redacted = (progress.record.redacted ?? 0) + read.redacted
        (progress.record.backfill, progress.backfill) = (counts, saved)
        job.progress = progress
        read = (nil, 0, 0, 0)
        try job.save()
        if file.mark.generation != generation {
            try job.job.store.removeStates(of: job.job.id, except: file.mark.generation)
        }
        try send(output.results[...])
        checkpointedAt = .now
    }

    private func send(_ results: ArraySlice<BackfillState.Result>) throws {
        guard !job.isDryRun else { return noteSent(results.count, MessageReplayer.Receipt()) }
        var rest = results
        while !rest.isEmpty {
            let limit = try waitForSubscribers()
            try job.wait { target.room > 0 && target.isAdmitted }
            _ = try Self.currentRule(of: target, saved)
            let batch = nextBatch(of: rest.prefix(limit))
            noteSent(batch.count, try target.send(batch))
            rest = rest.dropFirst(batch.count)
            if job.isSaveDue { try job.save() }
        }
    }

    /// - Returns: how many results their queues take.
    private func waitForSubscribers() throws -> Int {
        // The first result shows where the messages go.
        guard !republished.isEmpty else { return isProbing ? 1 : ReplayRun.batchSize }
        let expected = (0..<ReplayRun.batchSize).map { republished[$0 % republished.count] }
        var room = 0
        try job.wait(every: 20_000) {
            room = try job.pacer.room(for: expected)
            return room > 0
        }
        return room
    }

    /// The first result, and those after it that fit into the target.
    private func nextBatch(of results: ArraySlice<BackfillState.Result>) -> [ReplayedResult] {
        var (room, batch) = (target.room, [ReplayedResult]())
        for (record, line) in results {
            room -= ReplayTarget.queuedSize(of: record.count)
            guard batch.isEmpty || room > 0 else { break }
            let number = counts.results + batch.count
            batch.append(ReplayedResult(record: record, line: line, replay: job.progress.number, number: number))
        }
        return batch
    }

    private func noteSent(_ count: Int, _ receipt: MessageReplayer.Receipt) {
        job.noteSent(count, to: receipt.sinks)
        if !receipt.republished.isEmpty { republished = receipt.republished }
        isProbing = false
        saved.unsent -= count
        var progress = job.progress
        progress.backfill = saved
        progress.record.backfill?.results += count
        progress.restarts = 0
        progress.add(
            notes: receipt.bypassedRules.sorted().map {
                "the rule \($0) has state, and did not get the republished results"
            })
        if let error = receipt.error {
            progress.add(notes: ["an action failed with \(error); see on_error, or sluice ctl dlq list"])
        }
        job.progress = progress
    }
}
