import RuleEngine

internal import Buffers

/// The hops of ``RevisedWindows``, until none of their windows takes late inputs. An entry is
///
///     end of the hop's last window · revisions of the window that ends with it · whether it has lost inputs ·
///     the hop, counted, if it has inputs
final class RetainedHops: TimedKeys {
    private static let lossOffset = 16
    private static let headSize = 17

    let keys: KeyStore
    /// Gets the key and the start of a hop that its windows are about to lose.
    var willRemove: (Bytes, Int64) -> Void = { _, _ in }
    private let context: OperatorContext
    private let windows: AlignedWindows
    private let period: Int64
    private let name = OutputBuffer()

    init(_ windows: AlignedWindows, period: Int64, _ context: OperatorContext) {
        self.context = context
        self.windows = windows
        self.period = period
        keys = context.makeStore(.retainedHops)
    }

    /// The order of the names is that of their times.
    static func name(_ time: Int64, _ key: Bytes, in buffer: OutputBuffer) -> Bytes {
        buffer.removeAll()
        buffer.append(bigEndian: time)
        buffer.append(key)
        return buffer.bytes
    }

    func dueTime(of deadline: Int64) -> Int64 { deadline + context.settings.grace + period }
    func key(of slot: Int) -> Bytes { Bytes(rebasing: keys.index.key(of: slot).dropFirst(8)) }

    /// - Returns: whether it is the hop's first input.
    func add(_ values: WindowInput, of input: StateInput, at time: Int64, start: Int64) -> Bool {
        let slot = slot(start, input.key)
        let known = hop(in: slot)
        let head = keys.state(of: slot).prefix(Self.headSize)
        context.scratch.removeAll()
        context.scratch.append(Bytes(rebasing: head))
        windows.aggregates.append(known, start: start, adding: values, of: input, at: time, to: context.scratch)
        keys.set(name.bytes, at: slot, state: context.scratch.bytes, deadline: keys.deadline(of: slot))
        return known == nil
    }

    /// - Returns: the number of the window's next row, from 1.
    func countRevision(of key: Bytes, endingAt end: Int64) -> Int {
        let slot = slot(windows.grid.hop(at: end - 1).lowerBound, key)
        let state = keys.index.state(of: slot)
        let revision = state.loadUnaligned(fromByteOffset: 8, as: Int.self) + 1
        state.storeBytes(of: revision, toByteOffset: 8, as: Int.self)
        keys.noteChange(of: slot)
        return revision
    }

    func window(endingAt end: Int64, of key: Bytes) -> (values: WindowValues, isCutShort: Bool) {
        let span = windows.window(endingAt: end)
        windows.aggregates.beginWindow()
        var isCutShort = false
        var start = span.lowerBound
        while start < end {
            if let slot = keys.index.find(Self.name(start, key, in: name)) {
                if let hop = hop(in: slot) { windows.aggregates.include(hop) }
                if keys.state(of: slot)[Self.lossOffset] != 0 { isCutShort = true }
            }
            start = windows.grid.hop(at: start).upperBound
        }
        return (windows.aggregates.window(span, of: key, in: context.arena), isCutShort)
    }

    /// Makes room for current inputs.
    /// - Returns: false if every hop has an open window.
    func removeOldest() -> Bool {
        guard let (slot, end) = keys.earliest, end + context.settings.grace <= context.clock.now else { return false }
        expire(slot, isClosing: false)
        return true
    }

    func expire(_ slot: Int, isClosing: Bool) {
        let key = key(of: slot)
        willRemove(key, Int64(bigEndian: keys.index.key(of: slot).loadUnaligned(as: Int64.self)))
        if !isClosing { context.clock.closedThrough = max(context.clock.closedThrough, keys.deadline(of: slot)) }
        if let hop = hop(in: slot) { windows.aggregates.lists?.remove(of: hop, key: key) }
        keys.remove(slot)
    }

    /// The entry's head stays, so that a later row of its windows does not pass for a complete one.
    func forget(_ slot: Int) -> Bool {
        guard let hop = hop(in: slot) else { return false }
        windows.aggregates.lists?.remove(of: hop, key: key(of: slot))
        context.scratch.removeAll()
        context.scratch.append(Bytes(rebasing: keys.state(of: slot).prefix(Self.lossOffset)))
        context.scratch.append(flag: true)
        keys.set(keys.index.key(of: slot), at: slot, state: context.scratch.bytes, deadline: keys.deadline(of: slot))
        return true
    }

    /// Adds the entry if there is none.
    private func slot(_ start: Int64, _ key: Bytes) -> Int {
        let name = Self.name(start, key, in: name)
        if let slot = keys.index.find(name) { return slot }
        let end = windows.grid.boundary(start, plus: windows.hops)
        return withUnsafeBytes(of: (end, 0 as Int64, false)) { keys.add(name, state: $0, deadline: end) }
    }

    private func hop(in slot: Int) -> Bytes? {
        var reader = StoredReader(Bytes(rebasing: keys.state(of: slot).dropFirst(Self.headSize)))
        return HopLayout.next(&reader)
    }
}
