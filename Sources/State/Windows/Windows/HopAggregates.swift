import RuleEngine

internal import Buffers

/// Adds inputs to hops, and evaluates a window over its hops. A session or a count window is one hop.
final class HopAggregates {
    let layout: HopLayout
    let lists: HopLists?
    /// Those of the window that is being evaluated.
    private var hops: [UnsafeRawPointer] = []
    private var count = 0

    init(_ shape: WindowShape, _ context: OperatorContext) {
        layout = HopLayout(shape)
        lists = HopLists(shape, layout, context)
    }

    /// What an input can add to the state, with a new key.
    func maxGrowth(of input: StateInput) -> Int {
        2 * (layout.fixedSize + input.values.count) + input.key.count + KeyStore.overhead
            + (lists?.maxGrowth(of: input) ?? 0)
    }

    /// For a key whose state is one hop.
    func requireRoom(for input: StateInput, isNew: Bool, in keys: KeyStore, _ context: OperatorContext)
        throws(EvaluationError)
    {
        if isNew { try context.requireRoom(forKeyIn: keys) }
        if isNew || lists != nil || layout.hasEdges { try context.requireRoom(for: maxGrowth(of: input)) }
    }

    /// Appends a hop with one more input, counted. This changes the lists, so the caller has checked ``maxGrowth(of:)``.
    /// - Parameter hop: nil to begin one.
    func append(
        _ hop: Bytes?, start: Int64, adding values: WindowInput, of input: StateInput, at time: Int64,
        to output: OutputBuffer
    ) {
        let offset = output.count + 4
        layout.append(hop, start: start, adding: values.arguments, at: time, to: output)
        guard let lists, let place = output.bytes.baseAddress else { return }
        lists.add(values.arguments, of: input, at: time, to: UnsafeMutableRawPointer(mutating: place + offset))
    }

    // MARK: Windows

    func beginWindow() {
        hops.removeAll(keepingCapacity: true)
        count = 0
    }

    /// - Parameter hop: it follows its size, and is later than those before it.
    func include(_ hop: Bytes) {
        guard let place = hop.baseAddress else { return }
        hops.append(place)
        count += HopLayout.count(of: hop)
    }

    var isEmpty: Bool { hops.isEmpty }

    /// For a window that is one hop.
    func window(of hop: Bytes, endingAt end: Int64, key: Bytes, in arena: Arena) -> WindowValues {
        beginWindow()
        include(hop)
        return window(HopLayout.start(of: hop)..<end, of: key, in: arena)
    }

    /// Valid until the hops change.
    func window(_ span: Range<Int64>, of key: Bytes, in arena: Arena) -> WindowValues {
        WindowValues(key: key, start: span.lowerBound, end: span.upperBound, count: count) {
            [self] index throws(EvaluationError) in
            guard let lists, layout.listOffset(of: index) != nil else {
                return try layout.result(index, of: hops, in: arena)
            }
            return try lists.result(index, of: hops, key: key)
        }
    }
}
