import RuleEngine

internal import Buffers

/// What the two logics of tumbling and hopping windows share.
struct AlignedWindows {
    let shape: WindowShape
    let grid: WindowGrid
    /// The number of hops in a window.
    let hops: Int64
    let aggregates: HopAggregates
    let rows: WindowRows
    private let context: OperatorContext

    init(_ shape: WindowShape, hop: WindowKind.Hop, hops: Int64, output: CompiledRule, _ context: OperatorContext) {
        self.shape = shape
        self.hops = hops
        self.context = context
        grid = WindowGrid(hop, in: context.settings.timeZone)
        aggregates = HopAggregates(shape, context)
        rows = WindowRows(shape, output: output, context)
    }

    func window(endingAt end: Int64) -> Range<Int64> { grid.boundary(end - 1, plus: 1 - hops)..<end }

    /// The key and the end of the window whose row has this id, unless the key has no open window with an archived message.
    func window(with id: StateTraceID) -> (key: Bytes, end: Int64)? {
        guard id.high <= StateClock.maxTime else { return nil }
        return rows.traces.key(of: id).map { ($0, grid.boundary(Int64(id.high), plus: hops)) }
    }

    /// The end of the first window of a rule whose only key exists without any input.
    var firstEmptyEnd: Int64? {
        context.settings.emitsEmpty && shape.keyCount == 0 ? grid.hop(at: context.clock.now).upperBound : nil
    }

    /// Whether a window without inputs gives a row. Nothing is known of one that has ended in an outage.
    func emitsEmpty(endingAt end: Int64) -> Bool {
        context.settings.emitsEmpty && end + context.settings.grace > context.clock.resumedAt
    }

    /// The end of the next window that gives a row even if it is empty; nil once the key has been idle for its `ttl`.
    /// - Parameter idleSince: the end of the key's last window with inputs.
    func nextEmptyEnd(after end: Int64, idleSince: Int64) -> Int64? {
        guard context.settings.emitsEmpty else { return nil }
        let next = grid.hop(at: max(end, context.clock.resumedAt - context.settings.grace)).upperBound
        return shape.keyCount == 0 || end < idleSince + context.settings.ttl ? next : nil
    }
}
