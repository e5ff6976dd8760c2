import RuleEngine

internal import Buffers

/// Session windows. A key's state is the end of its session unless an input extends it, and the session as one counted hop.
final class SessionWindows: OrderedWindows {
    let keys: KeyStore
    private let context: OperatorContext
    private let maxLength: Int64
    private let timeout: Int64
    private let aggregates: HopAggregates
    let rows: WindowRows

    init(_ shape: WindowShape, maxLength: Int64, timeout: Int64, output: CompiledRule, _ context: OperatorContext) {
        self.context = context
        self.maxLength = maxLength
        self.timeout = timeout
        keys = context.makeStore(.keys)
        aggregates = HopAggregates(shape, context)
        rows = WindowRows(shape, output: output, context)
    }

    func dueTime(of deadline: Int64) -> Int64 { deadline + context.settings.grace }

    func add(_ values: WindowInput, of input: StateInput, at time: Int64, now: Int64) throws(EvaluationError) {
        var slot = keys.index.find(input.key)
        if let ended = slot, keys.deadline(of: ended) <= time {
            close(ended, at: now)
            slot = nil
        }
        try aggregates.requireRoom(for: input, isNew: slot == nil, in: keys, context)
        let hop = slot.map(hop)
        let start = hop.map(HopLayout.start) ?? time
        let end = max(slot.map(keys.deadline) ?? 0, min(time + timeout, start + maxLength))
        context.scratch.removeAll()
        context.scratch.append(littleEndian: end)
        aggregates.append(hop, start: start, adding: values, of: input, at: time, to: context.scratch)
        keys.set(input.key, at: slot, state: context.scratch.bytes, deadline: end)
        guard let message = InputSource.trace(in: input.source) else { return }
        rows.traces.count(message, of: input.key, as: .session, start: start)
    }

    func expire(_ slot: Int, isClosing: Bool) {
        close(slot, at: min(dueTime(of: keys.deadline(of: slot)), context.clock.now))
    }

    private func close(_ slot: Int, at time: Int64) {
        let window = window(slot)
        rows.emit(window, at: time, note: rows.traces.takeNote(window, as: .session))
        aggregates.lists?.remove(of: hop(slot), key: key(of: slot))
        keys.remove(slot)
    }

    private func hop(_ slot: Int) -> Bytes { Bytes(rebasing: keys.state(of: slot).dropFirst(12)) }

    private func window(_ slot: Int) -> WindowValues {
        aggregates.window(of: hop(slot), endingAt: keys.deadline(of: slot), key: key(of: slot), in: context.arena)
    }

    func describe(_ slot: Int) -> KeyDescription {
        KeyDescription(
            status: .open, openWindows: 1, since: HopLayout.start(of: hop(slot)),
            due: dueTime(of: keys.deadline(of: slot))
        ) { [self] () throws(EvaluationError) in try rows.summary(window(slot)) }
    }
}
