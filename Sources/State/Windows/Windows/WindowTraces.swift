import RuleEngine

internal import Buffers

/// Tells the rows of windows with an archived message from the others, and gives them their ids. A key with such a
/// message has one ``Mark``, however many messages follow. [ADR-0038]
final class WindowTraces: TimedKeys {
    private struct Mark: BitwiseCopyable {
        /// Of aligned windows: the end of the last one with such a message. The other kinds remove their marks.
        var deadline: Int64
        /// The key's next row. The id of an aligned window has its start in place of the time.
        var trace: StateTrace
        /// Of windows that slide: the last one with such a message, in their own measure.
        var last: Int64
    }

    private static let never = StateClock.maxTime + StateSettings.forever

    let keys: KeyStore
    private let context: OperatorContext

    init(_ context: OperatorContext) {
        self.context = context
        keys = context.makeTraceStore()
    }

    /// After the window's own timer.
    func dueTime(of deadline: Int64) -> Int64 { deadline + context.settings.grace + 1 }
    func expire(_ slot: Int, isClosing: Bool) { keys.remove(slot) }

    /// The key whose next row has this id, or whose aligned windows may have it. Takes time in proportion to the keys.
    func key(of id: StateTraceID) -> Bytes? { keys.slots.first { mark($0).trace.id.low == id.low }.map(key(of:)) }

    // MARK: Inputs

    /// Notes that an archived message is in aligned windows.
    /// - Parameter revisedAt: when the first gives its row, if it had closed already.
    func count(
        _ message: StateTrace, of key: Bytes, at time: Int64, in windows: AlignedWindows, revisedAt: Int64? = nil
    ) {
        let first = windows.window(endingAt: windows.grid.hop(at: time).upperBound)
        let deadline = max(windows.grid.boundary(time, plus: windows.hops), revisedAt ?? 0)
        var note = context.note(.counted, about: message, revisedAt == nil ? .aligned : .revised)
        note.link = Self.id(startingAt: first.lowerBound, join(message, key, deadline: deadline, last: 0))
        (note.start, note.end, note.windows) = (first.lowerBound, first.upperBound, windows.hops)
        note.due = revisedAt ?? first.upperBound + context.settings.grace
        context.notes.add(note)
    }

    /// Notes that an archived message is in the key's next window, unless it is in none.
    /// - Parameters:
    ///   - windows: 0 for sliding windows.
    ///   - last: see ``Mark/last``.
    func count(
        _ message: StateTrace, of key: Bytes, as label: StateNote.Label, start: Int64, end: Int64 = 0, windows: Int = 1,
        last: Int64 = 0
    ) {
        var note = context.note(.counted, about: message, label)
        if windows > 0 || label == .sliding { note.link = join(message, key, deadline: Self.never, last: last) }
        (note.start, note.end, note.windows) = (start, end, Int64(windows))
        context.notes.add(note)
    }

    private func join(_ message: StateTrace, _ key: Bytes, deadline: Int64, last: Int64) -> StateTraceID {
        let slot = keys.index.find(key)
        let known = slot.map(mark)
        var mark =
            known
            ?? Mark(
                deadline: deadline, trace: StateTrace(context.notes.makeID(at: context.clock.now), archives: 0),
                last: last)
        mark.deadline = max(mark.deadline, deadline)
        mark.last = max(mark.last, last)
        mark.trace.archives |= message.archives
        if known?.deadline != mark.deadline || known?.last != mark.last || known?.trace != mark.trace {
            store(mark, of: key, at: slot)
        }
        return mark.trace.id
    }

    // MARK: Rows

    /// The note of an aligned window's row; nil if the key has no archived message.
    func note(_ window: WindowValues, on grid: WindowGrid) -> StateNote? {
        guard let slot = slot(of: window.key), window.count > 0 else { return nil }
        var trace = mark(slot).trace
        trace.id = Self.id(startingAt: window.start, trace.id)
        var note = note(window, about: trace, .aligned)
        note.link = Self.id(startingAt: grid.hop(at: window.start).upperBound, trace.id)
        return note
    }

    /// The note of the key's next row; nil if that has no archived message.
    /// - Parameter measure: of windows that slide: how far they have come. See ``Mark/last``.
    func takeNote(_ window: WindowValues, as label: StateNote.Label, measure: Int64? = nil) -> StateNote? {
        guard let slot = slot(of: window.key) else { return nil }
        var mark = mark(slot)
        guard measure ?? mark.last <= mark.last else {
            end(window.key)
            return nil
        }
        var note = note(window, about: mark.trace, label)
        guard measure != nil else {
            keys.remove(slot)
            return note
        }
        mark.trace.id = context.notes.makeID(at: context.clock.now)
        note.link = mark.trace.id
        store(mark, of: window.key, at: slot)
        return note
    }

    /// The key's archived messages are in no further row.
    func end(_ key: Bytes) {
        guard let slot = slot(of: key) else { return }
        var note = context.note(.ended, about: mark(slot).trace)
        note.ending = context.ending
        context.notes.add(note)
        keys.remove(slot)
    }

    private func note(_ window: WindowValues, about trace: StateTrace, _ label: StateNote.Label) -> StateNote {
        var note = context.note(.row, about: trace, label)
        (note.start, note.end) = (window.start, window.end)
        return note
    }

    private static func id(startingAt start: Int64, _ id: StateTraceID) -> StateTraceID {
        StateTraceID(high: UInt64(max(0, start)), low: id.low)
    }

    @inline(__always)
    private func slot(of key: Bytes) -> Int? { keys.count == 0 ? nil : keys.index.find(key) }
    private func mark(_ slot: Int) -> Mark { keys.state(of: slot).loadUnaligned(as: Mark.self) }

    private func store(_ mark: Mark, of key: Bytes, at slot: Int?) {
        withUnsafeBytes(of: mark) { keys.set(key, at: slot, state: $0, deadline: mark.deadline) }
    }
}
