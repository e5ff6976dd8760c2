import RuleEngine

internal import Buffers

/// Tumbling and hopping windows. A key's state is the end of its next window, which is its deadline, and its hops in order
/// of time, each counted. A key that only gives empty windows has, in place of hops, the end of its last window with inputs.
final class WindowLogic: InputStage, KeyLogic {
    private static let idleSize = 16

    let keys: KeyStore
    private let context: OperatorContext
    private let windows: AlignedWindows
    private let shape: WindowShape
    private let grid: WindowGrid
    private let aggregates: HopAggregates
    /// Whether an input changes only bytes of its hop.
    private let addsInPlace: Bool

    init(_ windows: AlignedWindows, _ context: OperatorContext) {
        self.context = context
        self.windows = windows
        keys = context.makeStore(.keys)
        shape = windows.shape
        grid = windows.grid
        aggregates = windows.aggregates
        addsInPlace = !aggregates.layout.hasEdges && aggregates.lists == nil
    }

    func dueTime(of deadline: Int64) -> Int64 { deadline + context.settings.grace }

    private func hops(of state: Bytes) -> Bytes {
        Bytes(rebasing: state.dropFirst(state.count == Self.idleSize ? state.count : 8))
    }

    func prepare(isCurrent: Bool) -> Bool {
        if keys.count == 0, let end = windows.firstEmptyEnd {
            setIdle(Bytes(start: nil, count: 0), at: nil, until: end, since: 0)
        }
        return true
    }

    private func setIdle(_ key: Bytes, at slot: Int?, until end: Int64, since: Int64) {
        context.scratch.removeAll()
        context.scratch.append(littleEndian: end)
        context.scratch.append(littleEndian: since)
        keys.set(key, at: slot, state: context.scratch.bytes, deadline: end)
    }

    // MARK: Inputs

    func take(_ input: StateInput) throws(EvaluationError) {
        let values = try WindowInput(input.values, shape, in: context.arena)
        let time = shape.hasTime ? try eventTime(values) : arrivalTime(input.time)
        try add(values, of: input, at: time)
        guard let message = InputSource.trace(in: input.source) else { return }
        windows.rows.traces.count(message, of: input.key, at: time, in: windows)
    }

    @inline(__always)
    private func add(_ values: WindowInput, of input: StateInput, at time: Int64) throws(EvaluationError) {
        let span = grid.hop(at: time)
        let slot = keys.index.find(input.key)
        let all = slot.map { hops(of: keys.state(of: $0)) } ?? Bytes(start: nil, count: 0)
        var reader = StoredReader(all)
        var later = all
        var known: Bytes?
        while let hop = HopLayout.next(&reader), HopLayout.start(of: hop) <= span.lowerBound {
            if HopLayout.start(of: hop) == span.lowerBound { known = hop }
            later = reader.rest
        }
        if addsInPlace, let slot, let place = known?.baseAddress {
            aggregates.layout.add(values.arguments, to: UnsafeMutableRawPointer(mutating: place))
            return keys.noteChange(of: slot)
        }
        if aggregates.lists != nil {
            if slot == nil { try context.requireRoom(forKeyIn: keys) }
            try context.requireRoom(for: aggregates.maxGrowth(of: input))
        }
        let end = min(slot.map(keys.deadline) ?? .max, span.upperBound)
        let scratch = context.scratch
        scratch.removeAll()
        scratch.append(littleEndian: end)
        scratch.append(Bytes(rebasing: all.dropLast(later.count + (known.map { $0.count + 4 } ?? 0))))
        aggregates.append(known, start: span.lowerBound, adding: values, of: input, at: time, to: scratch)
        scratch.append(later)
        guard aggregates.lists != nil else { return try context.store(input.key, at: slot, in: keys, deadline: end) }
        keys.set(input.key, at: slot, state: scratch.bytes, deadline: end)
    }

    /// Whether the first window that has this time is closed.
    private func isClosed(_ time: Int64) -> Bool {
        let end = grid.hop(at: time).upperBound
        return end <= context.clock.closedThrough || dueTime(of: end) <= context.clock.now
    }

    private func arrivalTime(_ written: Int64) -> Int64 {
        let time = min(written, context.clock.now)
        return isClosed(time) ? max(context.clock.now, context.clock.closedThrough) : time
    }

    private func eventTime(_ values: WindowInput) throws(EvaluationError) -> Int64 {
        let time = try values.eventTime(in: context)
        guard !isClosed(time) else {
            throw WindowInput.late(time, now: context.clock.now, advice: "raise window.grace, or set window.revise")
        }
        return time
    }

    // MARK: Results

    func expire(_ slot: Int, isClosing: Bool) {
        let key = keys.index.key(of: slot)
        let state = keys.state(of: slot)
        let end = deadline(of: state)
        let window = nextWindow(of: slot)
        if !isClosing { context.clock.closedThrough = max(context.clock.closedThrough, end) }
        if !aggregates.isEmpty || !isClosing && windows.emitsEmpty(endingAt: end) {
            let note = windows.rows.traces.note(window, on: grid)
            windows.rows.emit(window, at: isClosing ? context.clock.now : dueTime(of: end), note: note)
        }
        let idleSince = state.count == Self.idleSize ? state.loadUnaligned(fromByteOffset: 8, as: Int64.self) : end
        let nextEmpty = isClosing ? nil : windows.nextEmptyEnd(after: end, idleSince: idleSince)
        var reader = StoredReader(hops(of: state))
        while case let rest = reader.rest, let hop = HopLayout.next(&reader) {
            guard HopLayout.start(of: hop) > window.start else {
                aggregates.lists?.remove(of: hop, key: key)
                continue
            }
            let next = min(nextEmpty ?? .max, grid.hop(at: max(end, HopLayout.start(of: hop))).upperBound)
            context.scratch.removeAll()
            context.scratch.append(littleEndian: next)
            context.scratch.append(rest)
            return keys.set(key, at: slot, state: context.scratch.bytes, deadline: next)
        }
        if let nextEmpty { setIdle(key, at: slot, until: nextEmpty, since: idleSince) } else { keys.remove(slot) }
    }

    private func nextWindow(of slot: Int) -> WindowValues {
        let span = windows.window(endingAt: keys.deadline(of: slot))
        aggregates.beginWindow()
        var reader = StoredReader(hops(of: keys.state(of: slot)))
        while let hop = HopLayout.next(&reader), HopLayout.start(of: hop) < span.upperBound { aggregates.include(hop) }
        return aggregates.window(span, of: keys.index.key(of: slot), in: context.arena)
    }

    func holds(_ id: StateTraceID) -> Bool {
        guard let (key, end) = windows.window(with: id), let slot = keys.index.find(key) else { return false }
        return keys.deadline(of: slot) <= end
    }

    func describe(_ slot: Int) -> KeyDescription {
        let end = keys.deadline(of: slot)
        var count = 0
        var counted = end - 1
        var reader = StoredReader(hops(of: keys.state(of: slot)))
        while let hop = HopLayout.next(&reader) {
            let start = HopLayout.start(of: hop)
            count += (1...windows.hops).count { grid.boundary(start, plus: $0) > counted }
            counted = grid.boundary(start, plus: windows.hops)
        }
        return KeyDescription(
            status: count > 0 ? .open : .active, openWindows: count, since: windows.window(endingAt: end).lowerBound,
            due: dueTime(of: end)
        ) { [self] () throws(EvaluationError) in try windows.rows.summary(nextWindow(of: slot)) }
    }
}
