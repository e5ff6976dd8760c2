import RuleEngine

internal import Buffers

/// Sliding windows, and count windows that overlap. A key's state is its ``InputLog``. [ADR-0050]
final class SlidingWindows: OrderedWindows {
    enum Extent {
        /// Milliseconds before the time of a report, both ends included.
        case time(Int64)
        case count(Int, interval: Int)
    }

    let keys: KeyStore
    private let context: OperatorContext
    private let extent: Extent
    private let layout: SlidingTotals.Layout
    private let chunks: ChunkStore
    let rows: WindowRows
    /// By slot; nil until they are needed.
    private var totals: [SlidingTotals?] = []
    private let buffer = OutputBuffer()

    init(_ shape: WindowShape, _ extent: Extent, output: CompiledRule, _ context: OperatorContext) {
        self.context = context
        self.extent = extent
        keys = context.makeStore(.keys)
        layout = SlidingTotals.Layout(shape)
        chunks = ChunkStore(context)
        rows = WindowRows(shape, output: output, context)
    }

    func dueTime(of deadline: Int64) -> Int64 {
        let idle = if case .time(let length) = extent { length + 1 } else { context.settings.ttl }
        return deadline + idle + context.settings.grace
    }

    func prepare(isCurrent: Bool) -> Bool {
        context.derivedBytes = keys.slots.reduce(0) { $0 + log($1).count } * layout.bytesPerInput
        return true
    }

    func add(_ values: WindowInput, of input: StateInput, at time: Int64, now: Int64) throws(EvaluationError) {
        let known = keys.index.find(input.key)
        // In a full count window, an input takes the place of another.
        let replaces = if case .count(let length, _) = extent, let known { log(known).count == length } else { false }
        if let known { try removeInputs(of: known, before: time) } else { try context.requireRoom(forKeyIn: keys) }
        if case .time = extent, let known, log(known).count >= context.settings.maxValues {
            throw StateRejection.limit.error("the window has \(log(known).count) messages; raise window.max_values")
        }
        let growth = ChunkStore.maxGrowth(entry: input.values.count + layout.bytesPerInput, key: input.key)
        if !replaces {
            try context.requireRoom(for: growth + (known == nil ? input.key.count + MemoryLayout<InputLog>.size : 0))
        }
        let slot = known ?? withUnsafeBytes(of: InputLog()) { keys.add(input.key, state: $0, deadline: time) }
        let totals = try totals(slot)
        var log = log(slot)
        let arguments = Bytes(rebasing: input.values.dropLast(values.restCount))
        totals.add(values.arguments, at: log.append(arguments, at: time, of: input.key, in: chunks, through: buffer))
        context.derivedBytes += layout.bytesPerInput
        store(log, at: slot)
        if let message = InputSource.trace(in: input.source) { count(message, of: input.key, in: log) }
        guard case .count(let length, let interval) = extent, log.count == length, log.total % interval == 0 else {
            return
        }
        let window = window(slot, endingAt: log.lastTime)
        let note = rows.traces.takeNote(window, as: .count, measure: Int64(log.total))
        rows.emit(window, at: now, source: input.source, note: note)
    }

    /// Notes the log's newest input. Windows are measured by their start, or by the number of their last input.
    private func count(_ message: StateTrace, of key: Bytes, in log: InputLog) {
        let time = log.lastTime
        switch extent {
        case .time(let length):
            rows.traces.count(message, of: key, as: .sliding, start: time, end: time + length, windows: 0, last: time)
        case .count(let length, let interval):
            let last = log.total + length - 1
            let windows = last / interval - (max(log.total, length) - 1) / interval
            rows.traces.count(message, of: key, as: .count, start: 0, windows: windows, last: Int64(last))
        }
    }

    /// Gives the row of the window that ends at this time.
    func report(_ input: StateInput, at time: Int64, now: Int64) {
        guard let slot = keys.index.find(input.key) else { return }
        let end = max(time, log(slot).lastTime)
        do throws(EvaluationError) { try removeInputs(of: slot, before: end) } catch {
            return context.reject(error, at: now, key: input.key, source: input.source, values: input.values)
        }
        let window = window(slot, endingAt: end)
        let note = rows.traces.takeNote(window, as: .sliding, measure: window.start)
        rows.emit(window, at: now, source: input.source, note: note)
    }

    func expire(_ slot: Int, isClosing: Bool) {
        rows.traces.end(key(of: slot))
        log(slot).removeAll(of: key(of: slot), in: chunks)
        context.derivedBytes -= log(slot).count * layout.bytesPerInput
        if slot < totals.count { totals[slot] = nil }
        keys.remove(slot)
    }

    /// Removes those that an input or a report at this time does not include.
    private func removeInputs(of slot: Int, before time: Int64) throws(EvaluationError) {
        let key = key(of: slot)
        var log = log(slot)
        defer { store(log, at: slot) }
        while let first = log.first(of: key, in: chunks) {
            switch extent {
            case .time(let length): guard first.time < time - length else { return }
            case .count(let length, _): guard log.count >= length else { return }
            }
            // Totals that a failure has left incomplete are derived again.
            if slot < totals.count, let kept = totals[slot].take() {
                try kept.remove(first, of: log, key: key, in: chunks, context.arena)
                totals[slot] = kept
            }
            log.removeFirst(of: key, in: chunks)
            context.derivedBytes -= layout.bytesPerInput
        }
    }

    private func log(_ slot: Int) -> InputLog { keys.state(of: slot).loadUnaligned(as: InputLog.self) }

    private func store(_ log: InputLog, at slot: Int) {
        withUnsafeBytes(of: log) { keys.set(key(of: slot), at: slot, state: $0, deadline: log.lastTime) }
    }

    private func totals(_ slot: Int) throws(EvaluationError) -> SlidingTotals {
        if slot >= totals.count { totals += repeatElement(nil, count: slot + 1 - totals.count) }
        if let known = totals[slot] { return known }
        let derived = try SlidingTotals(layout, of: log(slot), key: key(of: slot), in: chunks, context.arena)
        totals[slot] = derived
        return derived
    }

    private func window(_ slot: Int, endingAt end: Int64) -> WindowValues {
        let key = key(of: slot)
        let log = log(slot)
        let start =
            if case .time(let length) = extent { end - length } else { log.first(of: key, in: chunks)?.time ?? end }
        return WindowValues(key: key, start: start, end: end, count: log.count) {
            [self] index throws(EvaluationError) in
            try totals(slot).result(index, of: log, key: key, in: chunks, context.arena)
        }
    }

    func describe(_ slot: Int) -> KeyDescription {
        let window = window(slot, endingAt: log(slot).lastTime)
        return KeyDescription(status: .open, openWindows: 1, since: window.start) {
            [rows] () throws(EvaluationError) in try rows.summary(window)
        }
    }
}
