package import Buffers
package import RuleEngine

/// Turns a stateful rule's inputs into results. It does no I/O and reads no clock: time comes with the inputs. Confined to
/// one thread. [ADR-0040]
package final class StateOperator {
    /// Milliseconds between two records that make an outage.
    package static let maxGap: Int64 = 5000
    /// Milliseconds by which the rule's clock may be ahead of the owner's before it is set back.
    private static let maxSkew: Int64 = 60_000
    private static let format: UInt8 = 1

    package let rule: StatefulRule
    let context: OperatorContext
    let stages: Stages
    private let firstStage: (any InputStage)?
    /// Those of the stages, and then those of the filters and the traces.
    private let timers: [(keys: KeyStore, logic: any TimedKeys)]
    private let stores: [KeyStore]
    /// Whether the stages have been prepared, and whether that was at the current time. Nil if they have not.
    private var wasPreparedCurrent: Bool?
    private let detectsOutages: Bool
    /// The next key that a rewrite adds to a checkpoint.
    private var rewrite: (store: Int, slot: Int)?

    /// - Parameters:
    ///   - evaluation: the operator resets its arena.
    ///   - detectsOutages: false if the inputs come without ticks.
    package init(_ rule: StatefulRule, in evaluation: EvaluationContext, detectsOutages: Bool = true) {
        let context = OperatorContext(rule, evaluation)
        self.rule = rule
        self.context = context
        self.detectsOutages = detectsOutages
        stages = Stages(rule, context)
        firstStage = stages.first
        var timed = stages.timers + (context.filters?.tables ?? [])
        if let traces = stages.windowTraces { timed.append(traces) }
        timers = timed.map { ($0.keys, $0) }
        stores = context.stores
    }

    /// The ``StateResult``s so far. The owner takes them away, together with a checkpoint.
    package var results: OutputBuffer { context.results }
    /// The ``StateNote``s that no result has, each counted. The owner takes them away with the results.
    package var notes: OutputBuffer { context.notes.buffer }
    package var counters: StateCounters { context.counters }
    package var now: Int64 { context.clock.now }
    /// Whether the last record was `close`, or there has been none.
    package var isClosed: Bool { context.clock.startedAt == 0 }
    package var keyCount: Int {
        (stages.logics.map(\.keys) + (context.filters?.stores ?? [])).reduce(0) { $0 + $1.count }
    }
    package var stateBytes: Int { stores.reduce(0) { $0 + $1.bytes } }
    /// The rule's time at which it needs a record.
    package var nextDeadline: Int64? {
        stages.timers.lazy.compactMap { timer in timer.keys.earliest.map { timer.dueTime(of: $0.deadline) } }.min()
    }
    /// Whether it needs a record each second, so that it can tell silence from an outage.
    package var needsTicks: Bool {
        (rule.settings.alarm != nil || rule.settings.emitsEmpty) && stages.logics.first?.keys.count ?? 0 > 0
    }

    /// Gets the span of each window that is to give a row. If it returns false, the window gives none, and the rule's
    /// filters do not see it.
    package var windowFilter: ((Range<Int64>) -> Bool)? {
        get { context.windowFilter }
        set { context.windowFilter = newValue }
    }

    // MARK: Inputs

    /// Fires the timers that are due at the record's time, and then takes the record.
    /// - Parameter limit: the owner's clock, which the rule's does not pass.
    /// - Returns: false if a checkpoint has to be taken first. The record is then to be applied again.
    package func apply(_ input: StateInput, limit: Int64) -> Bool {
        moveClock(to: min(input.time, limit), limit: limit, isAfterOutage: input.kind == .resume)
        guard wasPreparedCurrent == true || prepare(isCurrent: input.kind == .resume || !detectsOutages),
            expireKeys(isClosing: false)
        else { return false }
        switch input.kind {
        case .tick, .resume: break
        case .event: take(input)
        case .close:
            context.ending = .ruleChanged
            defer { context.ending = .none }
            guard expireKeys(isClosing: true) else { return false }
            context.clock.startedAt = 0
            wasPreparedCurrent = nil
        }
        return true
    }

    /// - Returns: false if it has stopped for a checkpoint.
    private func prepare(isCurrent: Bool) -> Bool {
        guard wasPreparedCurrent != isCurrent else { return true }
        guard stages.logics.allSatisfy({ $0.prepare(isCurrent: isCurrent) }) else { return false }
        wasPreparedCurrent = isCurrent
        return true
    }

    private func moveClock(to time: Int64, limit: Int64, isAfterOutage: Bool) {
        let gap = time - context.clock.now
        if limit < context.clock.now - Self.maxSkew {
            context.clock.outage += limit - context.clock.now
            context.clock.now = limit
            context.clock.closedThrough = min(context.clock.closedThrough, limit)
            context.clock.resumedAt = min(context.clock.resumedAt, limit)
        } else if gap > 0 {
            context.clock.previousRunning = context.clock.running
            if isAfterOutage || detectsOutages && gap > Self.maxGap {
                context.clock.outage += gap
                if gap > Self.maxGap { context.clock.resumedAt = time }
            }
            context.clock.now = time
        }
        if context.clock.startedAt == 0 { context.clock.startedAt = context.clock.now }
    }

    /// - Returns: false if it has stopped for a checkpoint.
    private func expireKeys(isClosing: Bool) -> Bool {
        while !context.needsCheckpoint {
            guard let (timer, slot) = nextExpiry(isClosing: isClosing) else { return true }
            context.arena.reset()
            timers[timer].logic.expire(slot, isClosing: isClosing)
        }
        return false
    }

    /// The entry that is due first; when closing, any entry of the first timer that has one.
    @inline(__always)
    private func nextExpiry(isClosing: Bool) -> (timer: Int, slot: Int)? {
        var found: (timer: Int, slot: Int)?
        var limit = context.clock.now + 1
        for index in timers.indices {
            guard let (slot, deadline) = timers[index].keys.earliest else { continue }
            guard !isClosing else { return (index, slot) }
            guard case let due = timers[index].logic.dueTime(of: deadline), due < limit else { continue }
            found = (index, slot)
            limit = due
        }
        return found
    }

    private func take(_ input: StateInput) {
        context.arena.reset()
        context.counters.inputs += 1
        do throws(EvaluationError) {
            if let firstStage { return try firstStage.take(input) }
            let row = try ValueCodec.value(input.values, in: context.arena)
            try context.emit(
                row, at: now, key: input.key, source: input.source, note: context.note(.row, source: input.source))
        } catch {
            context.reject(error, at: now, key: input.key, source: input.source, values: input.values)
        }
    }

    /// Ends all that the rule remembers of a key, as its removal would: a firing alarm is resolved, and open windows give
    /// their rows. The owner then takes a checkpoint.
    /// - Parameter key: as a report shows it.
    /// - Returns: whether the rule had it.
    package func forget(_ key: String) -> Bool {
        var isKnown = false
        context.ending = .forgotten
        defer { context.ending = .none }
        for timer in stages.timers {
            let slots = timer.keys.slots.filter { StateReport.isNamed(key, $0, in: timer, context) }
            // Entries of one key have names that begin with their time.
            for slot in slots.sorted(by: {
                compareBytes(timer.keys.index.key(of: $0), timer.keys.index.key(of: $1)) < 0
            }) {
                let pair = timer.devicePair(of: slot).map { _ in StateReport.name(of: slot, in: timer, context) }
                context.arena.reset()
                if timer.forget(slot) { isKnown = true }
                if let pair { _ = context.filters?.forget(pair) }
            }
        }
        // A window without keys begins again, so its current row is partial and its empty rows go on.
        if isKnown, key == "[]", rule.compiled.state?.window?.shape.keyCount == 0 {
            context.clock.startedAt = now
            if rule.settings.emitsEmpty { _ = stages.logics.first?.prepare(isCurrent: true) }
        }
        return context.filters?.forget(key) == true || isKnown
    }

    /// Whether it has a message that waits for its turn, an open window or an alarm with this id. Takes time in proportion
    /// to the keys.
    package func holds(_ id: StateTraceID) -> Bool { stages.logics.contains { $0.holds(id) } }

    // MARK: Checkpoints

    package var isRewriting: Bool { rewrite != nil }

    /// Has the next checkpoints hold the unchanged keys too. Once ``isRewriting`` ends, no earlier checkpoint is needed.
    package func beginRewrite() { rewrite = (0, 0) }

    /// Appends the clock, the counters, and the keys that have changed since the last call.
    /// - Parameter output: nil only forgets the changes.
    package func takeCheckpoint(into output: OutputBuffer?) {
        continueRewrite()
        if let output {
            let clock = context.clock
            output.append(Self.format)
            for time in [clock.now, clock.outage, clock.closedThrough, clock.startedAt] {
                output.append(littleEndian: time)
            }
            output.append(optional: context.filters?.seed.bytes)
            context.counters.append(to: output)
        }
        for store in stores { store.takeChanges(into: output) }
    }

    private func continueRewrite() {
        var budget = OperatorContext.checkpointBytes / 2
        while let (number, slot) = rewrite, budget > 0 {
            let store = stores[number]
            guard slot < store.index.slotLimit else {
                rewrite = number + 1 < stores.count ? (number + 1, 0) : nil
                continue
            }
            budget += store.changedBytes
            if store.index.isUsed(slot) { store.noteChange(of: slot) }
            budget -= store.changedBytes
            rewrite = (number, slot + 1)
        }
    }

    /// Applies a checkpoint of this rule, or of one with the same fingerprint, after those before it.
    /// - Returns: false if this version cannot read it.
    package func restore(_ checkpoint: Bytes) -> Bool {
        var input = StoredReader(checkpoint)
        guard input.byte() == Self.format else { return false }
        context.clock = StateClock(
            now: input.integer(), outage: input.integer(), closedThrough: input.integer(), startedAt: input.integer())
        context.clock.previousRunning = context.clock.running
        if let seed = input.optional() { context.filters?.seed = DigestSeed(bytes: seed) }
        context.counters = StateCounters(&input)
        while !input.isAtEnd {
            let head = input.byte()
            let key = ValueCodec.text(&input)
            let state = head & KeyStore.removalFlag == 0 ? ValueCodec.text(&input) : nil
            guard !input.hasFailed else { return false }
            // The keys of a filter that has been removed are skipped.
            guard let store = stores.first(where: { $0.role.rawValue == head & ~KeyStore.removalFlag }) else {
                continue
            }
            let slot = store.index.find(key)
            if let state {
                let logic = timers.first { $0.keys === store }?.logic
                guard logic == nil || state.count >= 8 else { return false }
                store.set(key, at: slot, state: state, deadline: logic?.deadline(of: state) ?? 0)
            } else if let slot {
                store.remove(slot)
            }
        }
        for store in stores { store.takeChanges(into: nil) }
        return !input.hasFailed
    }

    /// Takes time in proportion to the keys.
    /// - Parameter key: lists only the key with this text.
    package func report(key: String?, limit: Int) -> StateReport {
        var report = StateReport(self)
        report.list(context, stages.logics, key: key, limit: limit)
        return report
    }
}
