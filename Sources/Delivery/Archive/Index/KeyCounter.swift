import Buffers

/// Counts rows and bytes by a number and a text. It allocates only for a new group.
struct KeyCounter {
    struct Group {
        let tag: Int64
        fileprivate let key: Range<Int>
        fileprivate let hash: UInt64
        fileprivate(set) var rows = 0
        fileprivate(set) var bytes = 0
    }

    /// In the order in which they were first counted.
    private(set) var groups: [Group] = []
    private let seed = UInt64.random(in: .min ... .max)
    private let keys = OutputBuffer()
    /// An open hash table of indexes of ``groups``; -1 is free.
    private var slots = [Int32](repeating: -1, count: 1024)

    var keyBytes: Int { keys.count }

    /// Valid until the next row is added.
    func key(of group: Group) -> Bytes { Bytes(rebasing: keys.bytes[group.key]) }

    @inline(__always)
    mutating func add(tag: Int64, key: Bytes, rows: Int, bytes: Int) {
        let index = index(tag: tag, key: key)
        groups[index].rows += rows
        groups[index].bytes += bytes
    }

    /// The place of a group in ``groups``, to which it is added if it is new.
    mutating func index(tag: Int64, key: Bytes) -> Int {
        let hash = Self.hash(key, seed: seed ^ UInt64(truncatingIfNeeded: tag))
        var slot = Int(truncatingIfNeeded: hash) & (slots.count - 1)
        while case let index = Int(slots[slot]), index >= 0 {
            if groups[index].hash == hash, groups[index].tag == tag, compareBytes(self.key(of: groups[index]), key) == 0
            {
                return index
            }
            slot = (slot + 1) & (slots.count - 1)
        }
        slots[slot] = Int32(groups.count)
        groups.append(Group(tag: tag, key: keys.count..<keys.count + key.count, hash: hash))
        keys.append(key)
        if groups.count > slots.count / 2 { grow() }
        return groups.count - 1
    }

    /// Eight bytes a step. The last step overlaps the one before it.
    private static func hash(_ key: Bytes, seed: UInt64) -> UInt64 {
        guard key.count >= 8 else { return BloomFilter.hash(key, seed: seed) }
        var hash = seed &+ UInt64(key.count)
        for offset in stride(from: 0, to: key.count, by: 8) {
            let word = key.loadUnaligned(fromByteOffset: min(offset, key.count - 8), as: UInt64.self)
            let product = (hash ^ word).multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
            hash = product.high ^ product.low
        }
        return hash
    }

    private mutating func grow() {
        slots = [Int32](repeating: -1, count: slots.count * 4)
        for (index, group) in groups.enumerated() {
            var slot = Int(truncatingIfNeeded: group.hash) & (slots.count - 1)
            while slots[slot] >= 0 { slot = (slot + 1) & (slots.count - 1) }
            slots[slot] = Int32(index)
        }
    }
}
