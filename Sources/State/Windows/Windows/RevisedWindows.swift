import RuleEngine

internal import Buffers

/// Tumbling and hopping windows with `window.revise`. A key has a day's hops or more, so each is an entry of its own, and so
/// is each window that is to give a row. An entry's name is a time and the rule's key. [ADR-0050]
final class RevisedWindows: InputStage, KeyLogic {
    /// A window that is to give a row, under the time of its end.
    private struct Pending: BitwiseCopyable {
        var end: Int64
        /// When the row of a late input is due; 0 for the window's first close.
        var revisedAt: Int64
        /// The end of the key's last window with inputs.
        var idleSince: Int64
    }

    /// Milliseconds for which late inputs gather, so that an upload revises each window once.
    static let revisionDelay: Int64 = 2000

    let keys: KeyStore
    /// The stage of the hops.
    let retained: RetainedHops
    private let context: OperatorContext
    private let windows: AlignedWindows
    private let period: Int64
    private let name = OutputBuffer()

    init(_ windows: AlignedWindows, period: Int64, _ context: OperatorContext) {
        self.context = context
        self.windows = windows
        self.period = period
        keys = context.makeStore(.keys)
        retained = RetainedHops(windows, period: period, context)
        retained.willRemove = { [unowned self] key, start in emitWindows(of: key, withHopAt: start) }
    }

    func deadline(of state: Bytes) -> Int64 {
        let pending = state.loadUnaligned(as: Pending.self)
        return max(pending.end + context.settings.grace, pending.revisedAt)
    }

    func key(of slot: Int) -> Bytes { Bytes(rebasing: keys.index.key(of: slot).dropFirst(8)) }

    func prepare(isCurrent: Bool) -> Bool {
        if keys.count == 0, let end = windows.firstEmptyEnd {
            schedule(Pending(end: end, revisedAt: 0, idleSince: 0), of: Bytes(start: nil, count: 0))
        }
        return true
    }

    func take(_ input: StateInput) throws(EvaluationError) {
        let now = context.clock.now
        let grace = context.settings.grace
        let values = try WindowInput(input.values, windows.shape, in: context.arena)
        let time = try values.eventTime(in: context)
        let span = windows.grid.hop(at: time)
        guard span.upperBound + grace + period > now else {
            throw WindowInput.late(time, now: now, advice: "raise window.revise")
        }
        let growth =
            windows.aggregates.maxGrowth(of: input) + Int(windows.hops) * (input.key.count + 32 + KeyStore.overhead)
        while !context.hasRoom(for: growth), span.upperBound > context.clock.closedThrough, retained.removeOldest() {}
        guard span.upperBound > context.clock.closedThrough else {
            throw WindowInput.late(time, now: now, advice: "raise state.max_bytes, which has cut window.revise short")
        }
        try context.requireRoom(for: growth)
        let isNew = retained.add(values, of: input, at: time, start: span.lowerBound)
        // An edit that raises `grace` opens windows again that have given their row.
        let isLate =
            span.upperBound + grace <= now
            || !isNew && keys.index.find(RetainedHops.name(span.upperBound, input.key, in: name)) == nil
        if let message = InputSource.trace(in: input.source) {
            windows.rows.traces.count(
                message, of: input.key, at: time, in: windows, revisedAt: isLate ? now + Self.revisionDelay : nil)
        }
        guard isNew || isLate else { return }
        for hops in 1...windows.hops {
            let end = windows.grid.boundary(time, plus: hops)
            schedule(
                Pending(
                    end: end, revisedAt: end + grace <= now || !isNew ? now + Self.revisionDelay : 0, idleSince: end),
                of: input.key)
        }
    }

    /// Does nothing for a window that is to give a row already.
    private func schedule(_ pending: Pending, of key: Bytes) {
        let name = RetainedHops.name(pending.end, key, in: name)
        guard keys.index.find(name) == nil else { return }
        withUnsafeBytes(of: pending) { keys.set(name, at: nil, state: $0, deadline: deadline(of: $0)) }
    }

    func expire(_ slot: Int, isClosing: Bool) {
        let pending = keys.state(of: slot).loadUnaligned(as: Pending.self)
        let key = key(of: slot)
        let revision = pending.revisedAt == 0 ? 0 : retained.countRevision(of: key, endingAt: pending.end)
        let (window, isCutShort) = retained.window(endingAt: pending.end, of: key)
        if window.count > 0 || !isClosing && windows.emitsEmpty(endingAt: pending.end) {
            windows.rows.emit(
                window, at: min(keys.deadline(of: slot), context.clock.now), isCutShort: isCutShort, revision: revision,
                note: windows.rows.traces.note(window, on: windows.grid))
        }
        let idleSince = window.count > 0 ? pending.end : pending.idleSince
        if !isClosing,
            let next = windows.nextEmptyEnd(after: max(pending.end, emptyFrom(pending)), idleSince: idleSince)
        {
            schedule(Pending(end: next, revisedAt: 0, idleSince: idleSince), of: key)
        }
        keys.remove(slot)
    }

    /// The empty windows of a key that begins with a late input begin with the one that is open.
    private func emptyFrom(_ pending: Pending) -> Int64 {
        pending.revisedAt == 0 ? 0 : min(pending.revisedAt, context.clock.now) - context.settings.grace
    }

    private func emitWindows(of key: Bytes, withHopAt start: Int64) {
        for hops in 1...windows.hops {
            let end = windows.grid.boundary(start, plus: hops)
            if let slot = keys.index.find(RetainedHops.name(end, key, in: name)) { expire(slot, isClosing: true) }
        }
    }

    func holds(_ id: StateTraceID) -> Bool {
        windows.window(with: id).flatMap { keys.index.find(RetainedHops.name($0.end, $0.key, in: name)) } != nil
    }

    func describe(_ slot: Int) -> KeyDescription {
        let end = keys.state(of: slot).loadUnaligned(as: Pending.self).end
        return KeyDescription(
            status: .open, openWindows: 1, since: windows.window(endingAt: end).lowerBound, due: keys.deadline(of: slot)
        ) { [self] () throws(EvaluationError) in
            try windows.rows.summary(retained.window(endingAt: end, of: key(of: slot)).values)
        }
    }
}
