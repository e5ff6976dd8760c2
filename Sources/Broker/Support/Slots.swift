/// The slots in a bit mask of nodes, in ascending order.
struct Slots: Sequence, IteratorProtocol {
    private var mask: UInt64

    @inline(__always)
    init(_ mask: UInt64) { self.mask = mask }

    @inline(__always)
    mutating func next() -> Int? {
        guard mask != 0 else { return nil }
        defer { mask &= mask &- 1 }
        return mask.trailingZeroBitCount
    }
}
