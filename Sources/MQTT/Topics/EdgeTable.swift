public import Buffers

/// Finds a ``FilterNode`` by its parent and the first level of its label: one open-addressing table for the whole trie.
/// The ``TopicIndex`` owns the table and the nodes.
@usableFromInline
struct EdgeTable<Element> {
    @usableFromInline typealias Node = FilterNode<Element>.Pointer
    /// The hash spares a search the nodes that it does not want, and a resize all of them.
    @usableFromInline typealias Slot = (hash: UInt64, node: Node?)

    private static var minCapacity: Int { 64 }

    /// Its size is a power of two, and at most three quarters are used.
    @usableFromInline var slots = Self.emptySlots(minCapacity)
    /// Random, so that a client cannot choose filters that collide.
    @usableFromInline let secrets = (UInt64.random(in: .min ... .max), UInt64.random(in: .min ... .max) | 1)
    private var count = 0

    var nodes: [Node] { slots.compactMap(\.node) }

    func deallocate() { slots.deallocate() }

    @inlinable @inline(__always)
    func child(of parent: Node, level: Bytes) -> Node? {
        let (hash, mask) = (hash(parent, level), slots.count &- 1)
        var position = Int(truncatingIfNeeded: hash) & mask
        while let node = slots[position].node {
            if slots[position].hash == hash, node.pointee.parent == parent,
                FilterLabel.level(of: node.pointee.label, from: 0).elementsEqual(level)
            {
                return node
            }
            position = (position &+ 1) & mask
        }
        return nil
    }

    mutating func insert(_ node: Node, below parent: Node, level: Bytes) {
        count += 1
        if count * 4 > slots.count * 3 { resize(to: slots.count * 2) }
        place((hash(parent, level), node))
    }

    /// Closes the gap by moving later entries back, so that churn leaves no tombstones.
    mutating func remove(_ node: Node, below parent: Node, level: Bytes) {
        let mask = slots.count - 1
        var gap = Int(truncatingIfNeeded: hash(parent, level)) & mask
        while slots[gap].node != node {
            assert(slots[gap].node != nil, "a linked node is in the table")
            gap = (gap + 1) & mask
        }
        var position = (gap + 1) & mask
        while slots[position].node != nil {
            let distanceFromHome = (position &- Int(truncatingIfNeeded: slots[position].hash)) & mask
            if distanceFromHome >= (position - gap) & mask {
                slots[gap] = slots[position]
                gap = position
            }
            position = (position + 1) & mask
        }
        slots[gap] = (0, nil)
        count -= 1
        if slots.count > Self.minCapacity, count * 8 < slots.count { resize(to: slots.count / 2) }
    }

    /// Folds words by multiplication with a secret. [wyhash]
    @inlinable @inline(__always)
    func hash(_ parent: Node, _ level: Bytes) -> UInt64 {
        func fold(_ word: UInt64) -> UInt64 {
            let product = word.multipliedFullWidth(by: secrets.1)
            return product.high ^ product.low
        }
        var hash = secrets.0 ^ UInt64(UInt(bitPattern: parent)) &* 0x9E37_79B9_7F4A_7C15
        var position = 0
        while position &+ 8 <= level.count {
            hash = fold(hash ^ level.loadUnaligned(fromByteOffset: position, as: UInt64.self))
            position &+= 8
        }
        // The length tells the last word from that of a longer level.
        var last = UInt64(truncatingIfNeeded: level.count) &<< 56
        for index in position..<level.count {
            last |= UInt64(level[index]) &<< UInt64(truncatingIfNeeded: 8 &* (index &- position))
        }
        return fold(fold(hash ^ last))
    }

    private func place(_ slot: Slot) {
        var position = Int(truncatingIfNeeded: slot.hash) & (slots.count - 1)
        while slots[position].node != nil { position = (position + 1) & (slots.count - 1) }
        slots[position] = slot
    }

    private mutating func resize(to capacity: Int) {
        let old = exchange(&slots, with: Self.emptySlots(capacity))
        for slot in old where slot.node != nil { place(slot) }
        old.deallocate()
    }

    private static func emptySlots(_ capacity: Int) -> UnsafeMutableBufferPointer<Slot> {
        let slots = UnsafeMutableBufferPointer<Slot>.allocate(capacity: capacity)
        slots.initialize(repeating: (0, nil))
        return slots
    }
}
