/// The latest verdicts of shared subschemas on values.
///
/// Alternatives that share a recursive part would otherwise check a tree in time that is exponential in its depth.
struct JSONSchemaVerdicts {
    private struct Entry: BitwiseCopyable {
        var value = Value.undefined
        var node: Int32 = -1
        var passes = false
    }

    /// A validation uses the table only after this many steps, so that an ordinary message does not pay for it.
    static let stepsBeforeUse = 10_000
    private static let slotBits = 12

    private let entries: UnsafeMutableBufferPointer<Entry>

    init(in arena: Arena) throws(EvaluationError) {
        entries = try arena.allocate(Entry.self, count: 1 << Self.slotBits)
        entries.initialize(repeating: Entry())
    }

    /// Values do not change, so those with the same address are equal.
    func verdict(of node: Int, on value: Value) -> Bool? {
        let entry = entries[Self.slot(node, value)]
        let known = entry.value
        guard entry.node == node, known.bits == value.bits, known.count == value.count, known.kind == value.kind,
            known.flag == value.flag
        else { return nil }
        return entry.passes
    }

    func record(_ passes: Bool, of node: Int, on value: Value) {
        entries[Self.slot(node, value)] = Entry(value: value, node: Int32(node), passes: passes)
    }

    private static func slot(_ node: Int, _ value: Value) -> Int {
        let multiplier: UInt64 = 0x9E37_79B9_7F4A_7C15
        return Int(((value.bits &* multiplier &+ UInt64(node)) &* multiplier) >> (64 - slotBits))
    }
}
