import RuleEngine

internal import Buffers

/// Windows that need each key's inputs in order of time.
protocol OrderedWindows: KeyLogic {
    var rows: WindowRows { get }
    /// Changes nothing if it rejects the input.
    /// - Parameter now: the time of the rows that it gives.
    func add(_ values: WindowInput, of input: StateInput, at time: Int64, now: Int64) throws(EvaluationError)
}

extension OrderedWindows {
    func holds(_ id: StateTraceID) -> Bool { rows.traces.key(of: id) != nil }
}

/// The stage before sliding, session and count windows. With `window.time` or a delay, it holds each input until `grace`
/// after its time. An entry is
///
///     time · is a report · number of the input  →  time · is a report · source · key · values
final class InputOrder: InputStage, KeyLogic {
    let keys: KeyStore
    private let context: OperatorContext
    private let shape: WindowShape
    private let windows: any OrderedWindows
    /// The same, if they slide by time.
    private let sliding: SlidingWindows?
    private let delay: Int64
    private let name = OutputBuffer()

    init(_ shape: WindowShape, before windows: any OrderedWindows, _ context: OperatorContext) {
        self.context = context
        self.shape = shape
        self.windows = windows
        keys = context.makeStore(.orderedInputs)
        if case .sliding(_, let delay) = shape.kind {
            sliding = windows as? SlidingWindows
            self.delay = delay
        } else {
            sliding = nil
            delay = 0
        }
    }

    /// A report comes after all inputs of its time, the last of which may arrive when that time is due.
    func deadline(of state: Bytes) -> Int64 { state.loadUnaligned(as: Int64.self) + Int64(state[8]) }
    func dueTime(of deadline: Int64) -> Int64 { deadline + context.settings.grace }
    func key(of slot: Int) -> Bytes { input(in: slot).key }

    func take(_ input: StateInput) throws(EvaluationError) {
        let now = context.clock.now
        let values = try WindowInput(input.values, shape, in: context.arena)
        var time = shape.hasTime ? try values.eventTime(in: context) : min(input.time, now)
        if dueTime(of: time) < now {
            guard !shape.hasTime else { throw WindowInput.late(time, now: now, advice: "raise window.grace") }
            time = now
        }
        let reports = sliding == nil ? false : try values.isTrigger(shape, in: context.arena)
        guard shape.hasTime || delay > 0 else {
            try windows.add(values, of: input, at: time, now: now)
            if reports { sliding?.report(input, at: time, now: now) }
            return
        }
        try context.requireRoom(
            for: 2 * (input.source.count + input.key.count + input.values.count + 40 + KeyStore.overhead))
        hold(input, until: time, isReport: false)
        if reports, delay > 0 { hold(input, until: time + delay, isReport: true) }
    }

    private func hold(_ input: StateInput, until time: Int64, isReport: Bool) {
        name.removeAll()
        name.append(bigEndian: time)
        name.append(flag: isReport)
        name.append(bigEndian: context.counters.inputs)
        let entry = context.scratch
        entry.removeAll()
        entry.append(littleEndian: time)
        entry.append(flag: isReport)
        ValueCodec.append(text: input.source, to: entry)
        ValueCodec.append(text: input.key, to: entry)
        if !isReport { entry.append(input.values) }
        keys.add(name.bytes, state: entry.bytes, deadline: deadline(of: entry.bytes))
    }

    private func input(in slot: Int) -> StateInput {
        var reader = StoredReader(keys.state(of: slot))
        var input = StateInput(.event, at: reader.integer())
        _ = reader.flag()
        input.source = ValueCodec.text(&reader)
        input.key = ValueCodec.text(&reader)
        input.values = reader.rest
        return input
    }

    func holds(_ id: StateTraceID) -> Bool {
        keys.slots.contains { InputSource.trace(in: input(in: $0).source)?.id == id }
    }

    func describe(_ slot: Int) -> KeyDescription {
        let input = input(in: slot)
        return KeyDescription(status: .active, since: input.time, due: dueTime(of: input.time)) {
            [context] () throws(EvaluationError) in
            try context.arena.array(try ValueCodec.values(input.values, in: context.arena))
        }
    }

    func expire(_ slot: Int, isClosing: Bool) {
        defer { keys.remove(slot) }
        let input = input(in: slot)
        let now = min(dueTime(of: input.time), context.clock.now)
        guard keys.index.key(of: slot)[8] == 0 else {
            sliding?.report(input, at: input.time, now: now)
            return
        }
        do throws(EvaluationError) {
            let values = try WindowInput(input.values, shape, in: context.arena)
            try windows.add(values, of: input, at: input.time, now: now)
            if delay == 0, try values.isTrigger(shape, in: context.arena) {
                sliding?.report(input, at: input.time, now: now)
            }
        } catch { context.reject(error, at: now, key: input.key, source: input.source, values: input.values) }
    }
}
