import RuleEngine

internal import Buffers

/// `silent` and `sustained`. Their deadlines are in the rule's time without its outages. [ADR-0050]
final class AlarmLogic: InputStage, InheritingLogic {
    /// The range of milliseconds that a `firing` row which was held back waits at least. It grows with its age.
    private static let retryDelays: ClosedRange<Int64> = 1000...60_000

    let keys: KeyStore
    private let context: OperatorContext
    private let alarm: StateSettings.Alarm
    private let scope: AlarmScope
    private let aliases: StoredAliases
    private let rows: AlarmRows
    private let formula: ConditionFormula?
    private let hasClear: Bool
    private let hasOwnDurations: Bool
    private let pair = OutputBuffer()
    /// Of the keys' own, since the load.
    private(set) var longestDuration: Int64 = 0
    /// How many slots and then rows ``prepare(isCurrent:)`` has checked.
    private var compared = (slots: 0, rows: 0)

    init(_ alarm: StateSettings.Alarm, of rule: StatefulRule, _ context: OperatorContext) {
        self.context = context
        self.alarm = alarm
        keys = context.makeStore(.keys)
        scope = AlarmScope(rule, context)
        aliases = StoredAliases(rule, context)
        rows = AlarmRows(context: context, alarm: alarm)
        formula = rule.compiled.state?.alarm?.formula
        hasClear = rule.compiled.options.alarm?.clear != nil
        hasOwnDurations = rule.compiled.options.alarm?.duration != nil
    }

    func deadline(of state: Bytes) -> Int64 { deadline(AlarmState(state)) }
    func dueTime(of deadline: Int64) -> Int64 { deadline + context.clock.outage }

    private func deadline(_ state: AlarmState) -> Int64 {
        guard !state.isFiring else { return min(expiry(state), nextRowTime(state) ?? .max, clearTime(state)) }
        return state.base + (hasOwnDurations ? state.duration : alarm.duration)
    }

    private func clearTime(_ state: AlarmState) -> Int64 { state.clearingTime.map { $0 + alarm.clearDelay } ?? .max }

    private func expiry(_ state: AlarmState) -> Int64 {
        state.base + (alarm.table == nil ? context.settings.statusTTL : StateSettings.forever)
    }

    /// A receiver of `resolved` rows or reminders takes silence for good news, so a `firing` that was held back is tried again.
    private func nextRowTime(_ state: AlarmState) -> Int64? {
        guard state.verdict != .passes else { return alarm.reminderInterval.map { (state.rowTime ?? state.base) + $0 } }
        let isDelayed = state.verdict == .suppressed || state.verdict == .throttled
        return isDelayed && (alarm.resolves || alarm.reminderInterval != nil) ? state.rowTime : nil
    }

    private func store(_ state: AlarmState, of key: Bytes, at slot: Int?) throws(EvaluationError) {
        state.write(to: context.scratch)
        try context.store(key, at: slot, in: keys, deadline: deadline(state))
    }

    // MARK: Inputs

    func take(_ written: StateInput) throws(EvaluationError) {
        var input = written
        let message = InputSource.trace(in: input.source)
        guard scope.allows(input.key) else { return noteIgnored(message, .unwatched) }
        input.key = storedKey(of: input)
        var values = StoredReader(input.values)
        let row = ValueCodec.skip(&values)
        let mark = values.isAtEnd ? .true : try ValueCodec.read(&values, in: context.arena)
        let reading = mark.kind == .string ? AlarmReading(mark.bytes) : AlarmReading(holds: mark.isTrue)
        if let failure = reading.failure {
            context.reject(failure, at: context.clock.now, key: input.key, source: input.source, values: row)
        }
        var fresh = AlarmState(startingAt: context.clock, source: input.source, row: row, duration: reading.duration)
        fresh.terms = reading.terms
        let lacksDuration = hasOwnDurations && reading.holds && reading.duration == 0
        longestDuration = max(longestDuration, reading.duration)
        guard let slot = keys.index.find(input.key) else {
            guard reading.holds else { return noteIgnored(message, .none) }
            guard !lacksDuration else { throw AlarmReading.badDuration }
            join(message, &fresh)
            try store(fresh, of: input.key, at: nil)
            note(message, .started, in: fresh)
            if deadline(fresh) == fresh.base, let slot = keys.index.find(input.key) { expire(slot, isClosing: false) }
            return
        }
        var state = AlarmState(keys.state(of: slot))
        if lacksDuration {
            // The message still counts, with the key's earlier duration.
            context.reject(
                AlarmReading.badDuration, at: context.clock.now, key: input.key, source: input.source, values: row)
        } else if reading.holds {
            state.duration = reading.duration
        }
        let holds = !alarm.isSilence && continues(&state, with: reading)
        let waitsForClear = state.isFiring && hasClear
        var ends = waitsForClear ? reading.clears : !holds
        if ends || reading.holds || !reading.isUnknown && reading.terms?.known == formula?.terms {
            state.source = input.source
            state.row = row
            state.rowKind = .current
        }
        let isUndecided = waitsForClear ? reading.isClearUnknown && !reading.holds : reading.isUnknown
        if state.isFiring, alarm.clearDelay > 0, !isUndecided {
            state.clearingTime = ends ? state.clearingTime ?? context.clock.running : nil
            ends = false
        }
        guard ends else {
            if state.isFiring { state.base = context.clock.running }
            join(message, &state)
            try store(state, of: input.key, at: slot)
            return note(message, state.isFiring ? .firing : .running, in: state)
        }
        fresh.duration = state.duration
        if alarm.isSilence {
            join(message, &fresh)
            try store(fresh, of: input.key, at: slot)
        } else {
            keys.remove(slot)
        }
        if state.isFiring || !alarm.isSilence {
            join(message, &state)
            note(message, .cleared, in: state)
        }
        rows.resolved(state, reason: nil, key: input.key, at: context.clock.now)
        if alarm.isSilence { note(message, .started, in: fresh) }
    }

    /// The key under which the input's device has its state, or will have it.
    private func storedKey(of input: StateInput) -> Bytes {
        guard let devices = context.devices else { return input.key }
        let isFirst = isFirstDevice(of: input.key, input.source)
        guard isFirst != true else { return input.key }
        let key = devices.pair(input.key, input.source, in: pair)
        return isFirst == nil && keys.index.find(key) == nil ? input.key : key
    }

    /// Whether a source's device is the one that is stored under its client alone; nil if none is.
    private func isFirstDevice(of client: Bytes, _ source: Bytes) -> Bool? {
        guard let slot = keys.index.find(client) else { return nil }
        return context.devices?.isSameDevice(stored: AlarmState(keys.state(of: slot)).source, source)
    }

    /// Whether this version's inputs can reach a key. One that they cannot reach would fire and never end.
    private func isReachable(_ key: Bytes, _ state: AlarmState) -> Bool {
        guard DeviceKeys.isPair(key) else { return true }
        guard let current = context.devices?.pair(key, state.source, in: pair) else { return false }
        return compareBytes(current, key) == 0 && isFirstDevice(of: DeviceKeys.client(of: key), state.source) != true
    }

    func devicePair(of slot: Int) -> Bytes? {
        context.devices?.pair(key(of: slot), AlarmState(keys.state(of: slot)).source, in: pair)
    }

    /// Whether the condition still holds. The terms that the message does not decide keep their values.
    private func continues(_ state: inout AlarmState, with reading: AlarmReading) -> Bool {
        guard let formula, let decided = reading.terms else { return reading.holds || reading.isUnknown }
        // Release 0.3.0 has not stored which terms were true.
        guard state.terms != nil || decided.known & formula.guarded != 0 else { return formula.mayHold(decided) }
        let terms = decided.completed(by: state.terms ?? TermValues())
        state.terms = terms
        return reading.holds || formula.holds(terms)
    }

    // MARK: Traces

    /// Has the archives of a message record the alarm's rows.
    @inline(__always)
    private func join(_ message: StateTrace?, _ state: inout AlarmState) {
        guard let message else { return }
        let id = state.trace?.id ?? context.notes.makeID(at: context.clock.now)
        state.trace = StateTrace(id, archives: message.archives | (state.trace?.archives ?? 0))
    }

    @inline(__always)
    private func note(_ message: StateTrace?, _ label: StateNote.Label, in state: AlarmState) {
        guard let message else { return }
        var note = context.note(.timed, about: message, label)
        note.link = state.trace?.id
        if label == .started || label == .running { note.due = dueTime(of: deadline(state)) }
        context.notes.add(note)
    }

    private func noteIgnored(_ message: StateTrace?, _ label: StateNote.Label) {
        if let message { context.notes.add(context.note(.ignored, about: message, label)) }
    }

    func holds(_ id: StateTraceID) -> Bool { keys.slots.contains { AlarmState(keys.state(of: $0)).trace?.id == id } }

    // MARK: Timers

    func expire(_ slot: Int, isClosing: Bool) {
        guard !isClosing else { return end(slot, .ruleChanged, at: context.clock.now) }
        var state = AlarmState(keys.state(of: slot))
        let key = keys.index.key(of: slot)
        var time = deadline(state)
        guard time < clearTime(state) else { return end(slot, nil, at: dueTime(of: time)) }
        guard !state.isFiring || time < expiry(state) else { return end(slot, .expired, at: dueTime(of: time)) }
        var kind = StoredFilters.RowKind.ordinary
        if state.isFiring {
            // An edit that shortens `repeat` does not make up for the past.
            time = max(time, context.clock.previousRunning)
            kind = state.verdict == .passes ? .reminder : .retry
        } else {
            state.base = time
        }
        if kind == .reminder { state.reminders += 1 }
        let verdict = rows.firing(state, as: kind, key: key, at: dueTime(of: time))
        if kind != .reminder { state.verdict = verdict }
        state.isFiring = true
        state.rowTime = state.verdict == .passes ? time : retryTime(of: state, after: time)
        state.write(to: context.scratch)
        keys.set(key, at: slot, state: context.scratch.bytes, deadline: deadline(state))
    }

    private func retryTime(of state: AlarmState, after time: Int64) -> Int64 {
        let age = dueTime(of: time) - state.since
        let delay = min(max(age / 10, Self.retryDelays.lowerBound), Self.retryDelays.upperBound)
        return max(time + delay, (context.filters?.retryTime ?? 0) - context.clock.outage)
    }

    func forget(_ slot: Int) -> Bool {
        end(slot, .forgotten, at: context.clock.now)
        return true
    }

    private func end(_ slot: Int, _ reason: AlarmRows.Reason?, at time: Int64) {
        rows.resolved(AlarmState(keys.state(of: slot)), reason: reason, key: keys.index.key(of: slot), at: time)
        keys.remove(slot)
    }

    // MARK: Edits

    /// Ends the keys that an edit of the rule or of a table has excluded, and adds those of its table.
    func prepare(isCurrent: Bool) -> Bool {
        aliases.begin()
        guard isCurrent else { return true }
        let redefined = aliases.redefined
        while compared.slots < keys.index.slotLimit {
            guard !context.needsCheckpoint else { return false }
            context.arena.reset()
            if keys.index.isUsed(compared.slots) { review(compared.slots, redefined: redefined) }
            compared.slots += 1
        }
        aliases.update()
        while let table = scope.table, compared.rows < table.count, keys.count < context.settings.maxKeys {
            guard !context.needsCheckpoint else { return false }
            context.arena.reset()
            watch(table.key(ofRow: compared.rows))
            compared.rows += 1
        }
        compared = (0, 0)
        return true
    }

    private func review(_ slot: Int, redefined: Set<String>) {
        let key = key(of: slot)
        guard scope.allows(key) else { return end(slot, .forgotten, at: context.clock.now) }
        var state = AlarmState(keys.state(of: slot))
        guard isReachable(key, state), scope.keeps(key, &state, redefined: redefined) else {
            return expire(slot, isClosing: true)
        }
        guard !redefined.isEmpty else { return }
        state.write(to: context.scratch)
        keys.set(key, at: slot, state: context.scratch.bytes, deadline: keys.deadline(of: slot))
    }

    private func watch(_ name: Bytes) {
        let none = Bytes(start: nil, count: 0)
        var key = none
        do throws(EvaluationError) {
            key = try scope.copy { ValueCodec.append(.string(name), to: $0) }
            guard keys.index.find(key) == nil, let state = try scope.unseen(name) else { return }
            guard !hasOwnDurations || state.duration > 0 else { throw AlarmReading.badDuration }
            longestDuration = max(longestDuration, state.duration)
            try store(state, of: key, at: nil)
        } catch { context.reject(error, at: context.clock.now, key: key, source: none, values: none) }
    }

    /// A key that is not adopted ends with the earlier version.
    func wouldAdopt(_ slot: Int, from earlier: any InheritingLogic) -> Bool {
        guard let earlier = earlier as? AlarmLogic else { return false }
        var state = AlarmState(earlier.keys.state(of: slot))
        return scope.allows(earlier.key(of: slot)) && isReachable(earlier.key(of: slot), state)
            && !scope.hasDropped(state.source, of: earlier.scope.rule)
            && scope.keeps(earlier.key(of: slot), &state, redefined: aliases.redefined(since: earlier.aliases))
    }

    /// Of a key that both versions have, the state that has come further stays.
    func adopt(_ slot: Int, from earlier: any InheritingLogic) {
        guard let earlier = earlier as? AlarmLogic else { return }
        aliases.begin()
        let key = earlier.key(of: slot)
        var state = AlarmState(earlier.keys.state(of: slot))
        let known = keys.index.find(key)
        if let known, AlarmState(keys.state(of: known)).stage >= state.stage { return }
        // Without keys a version gets no ticks, and its next one would pass for the end of an outage.
        let isIdle = context.clock.startedAt == 0 || keys.count == 0
        if isIdle, case let gap = earlier.context.clock.now - context.clock.now, gap > 0 {
            context.clock.now += gap
            context.clock.outage += gap
        }
        let shift = earlier.context.clock.outage - context.clock.outage
        if !aliases.redefined(since: earlier.aliases).isEmpty { state.outdateRow() }
        state.base += shift
        state.rowTime? += shift
        state.clearingTime? += shift
        state.terms = state.terms.flatMap { terms in earlier.formula.flatMap { formula?.translate(terms, from: $0) } }
        if hasOwnDurations != earlier.hasOwnDurations { state.duration = hasOwnDurations ? earlier.alarm.duration : 0 }
        do throws(EvaluationError) { try store(state, of: key, at: known) } catch {
            context.reject(error, at: context.clock.now, key: key, source: state.source, values: state.row)
        }
    }

    /// An alarm that the other version has refused stays, so that it ends with a row.
    func remove(_ slot: Int, adoptedBy other: any InheritingLogic) {
        let adopted = other.keys.index.find(key(of: slot)).map { AlarmState(other.keys.state(of: $0)).stage }
        if adopted ?? -1 >= AlarmState(keys.state(of: slot)).stage { keys.remove(slot) }
    }

    func describe(_ slot: Int) -> KeyDescription {
        let state = AlarmState(keys.state(of: slot))
        return KeyDescription(
            status: state.isFiring ? .firing : alarm.isSilence ? .active : .pending, since: state.since,
            due: (state.isFiring ? nextRowTime(state) : deadline(state)).map(dueTime)
        ) { [context] () throws(EvaluationError) in try ValueCodec.value(state.row, in: context.arena) }
    }
}
