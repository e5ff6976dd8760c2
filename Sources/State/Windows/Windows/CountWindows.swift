import RuleEngine

internal import Buffers

/// Count windows that do not overlap. A key's state is the time of its last input, and its window as one counted hop.
final class CountWindows: OrderedWindows {
    let keys: KeyStore
    private let context: OperatorContext
    private let length: Int
    private let aggregates: HopAggregates
    let rows: WindowRows

    init(_ shape: WindowShape, length: Int, output: CompiledRule, _ context: OperatorContext) {
        self.context = context
        self.length = length
        keys = context.makeStore(.keys)
        aggregates = HopAggregates(shape, context)
        rows = WindowRows(shape, output: output, context)
    }

    func dueTime(of deadline: Int64) -> Int64 { deadline + context.settings.ttl + context.settings.grace }

    func add(_ values: WindowInput, of input: StateInput, at written: Int64, now: Int64) throws(EvaluationError) {
        let known = keys.index.find(input.key)
        let hop = known.map(hop)
        // The input that completes a window frees its memory.
        let completes = (hop.map(HopLayout.count) ?? 0) + 1 == length
        if !completes { try aggregates.requireRoom(for: input, isNew: known == nil, in: keys, context) }
        let time = max(written, known.map(keys.deadline) ?? 0)
        context.scratch.removeAll()
        context.scratch.append(littleEndian: time)
        let start = hop.map(HopLayout.start) ?? time
        aggregates.append(hop, start: start, adding: values, of: input, at: time, to: context.scratch)
        keys.set(input.key, at: known, state: context.scratch.bytes, deadline: time)
        if let message = InputSource.trace(in: input.source) {
            rows.traces.count(message, of: input.key, as: .count, start: start)
        }
        guard completes, let slot = known ?? keys.index.find(input.key) else { return }
        let window = window(slot)
        rows.emit(window, at: now, source: input.source, note: rows.traces.takeNote(window, as: .count))
        remove(slot)
    }

    func expire(_ slot: Int, isClosing: Bool) {
        let window = window(slot)
        var note = rows.traces.takeNote(window, as: .count)
        note?.ending = .expired
        rows.emit(
            window, at: min(dueTime(of: keys.deadline(of: slot)), context.clock.now), isCutShort: true, note: note)
        remove(slot)
    }

    private func remove(_ slot: Int) {
        aggregates.lists?.remove(of: hop(slot), key: key(of: slot))
        keys.remove(slot)
    }

    private func hop(_ slot: Int) -> Bytes { Bytes(rebasing: keys.state(of: slot).dropFirst(12)) }

    private func window(_ slot: Int) -> WindowValues {
        aggregates.window(of: hop(slot), endingAt: keys.deadline(of: slot), key: key(of: slot), in: context.arena)
    }

    func describe(_ slot: Int) -> KeyDescription {
        KeyDescription(status: .open, openWindows: 1, since: HopLayout.start(of: hop(slot))) {
            [self] () throws(EvaluationError) in try rows.summary(window(slot))
        }
    }
}
