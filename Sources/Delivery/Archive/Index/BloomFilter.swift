import Buffers

/// The keys of one frame: client ids, topic levels with their positions, and the ids of earlier messages. The hash and the
/// probes are part of the file format.
enum BloomFilter {
    /// With these, 0.15 % of the frames without a key are read for it.
    private static let bitsPerKey = 14
    private static let probes: UInt64 = 7

    static func key(client: Bytes) -> UInt64 { hash(client, seed: 1) }
    static func key(id: Bytes) -> UInt64 { hash(id, seed: 2) }
    static func key(level: Bytes, at position: Int) -> UInt64 { hash(level, seed: 3 + UInt64(position)) }

    static func collectKeys(of row: RowKeys, in keys: inout [UInt64]) {
        keys.append(key(client: row.clientID))
        collectKey(id: row.id, at: row.timestamp, in: &keys)
        var (start, position) = (0, 0)
        for end in 0...row.topic.count where end == row.topic.count || row.topic[end] == UInt8(ascii: "/") {
            keys.append(key(level: Bytes(rebasing: row.topic[start..<end]), at: position))
            (start, position) = (end + 1, position + 1)
        }
    }

    /// A line at the time in its id is found by that time.
    static func collectKey(id: Bytes, at time: Int64, in keys: inout [UInt64]) {
        if !id.isEmpty, ArchiveRow.time(ofID: id) != time { keys.append(key(id: id)) }
    }

    /// Appends the filter of the keys, and empties them.
    /// - Returns: its size.
    static func append(_ keys: inout [UInt64], to filters: inout [UInt8]) -> Int {
        defer { keys.removeAll(keepingCapacity: true) }
        removeDuplicates(&keys)
        let (start, size) = (filters.count, (keys.count * bitsPerKey + 7) / 8)
        filters += repeatElement(0, count: size)
        for key in keys {
            for probe in 0..<probes {
                let bit = bit(key, probe, size)
                filters[start + bit / 8] |= 1 << UInt8(bit % 8)
            }
        }
        return size
    }

    /// An empty filter says nothing.
    static func mayContain(_ key: UInt64, _ filter: ArraySlice<UInt8>) -> Bool {
        filter.isEmpty
            || (0..<probes).allSatisfy { probe in
                let bit = bit(key, probe, filter.count)
                return filter[filter.startIndex + bit / 8] & 1 << UInt8(bit % 8) != 0
            }
    }

    /// The keys are hashes already, so this is cheaper than a `Set`.
    private static func removeDuplicates(_ keys: inout [UInt64]) {
        var table = [UInt64](repeating: 0, count: 2 << (Int.bitWidth - keys.count.leadingZeroBitCount))
        keys.removeAll { key in
            var slot = Int(truncatingIfNeeded: key >> 8) & (table.count - 1)
            while table[slot] != 0, table[slot] != key { slot = (slot + 1) & (table.count - 1) }
            // 0 marks a free slot, so that key stays.
            return exchange(&table[slot], with: key) != 0
        }
    }

    private static func bit(_ key: UInt64, _ probe: UInt64, _ size: Int) -> Int {
        Int((key &+ probe &* (key << 32 | key >> 32)).multipliedFullWidth(by: UInt64(size * 8)).high)
    }

    /// FNV-1a, then MurmurHash3's finalizer.
    static func hash(_ bytes: Bytes, seed: UInt64) -> UInt64 {
        var hash = FNV1a.hash(bytes, from: FNV1a.basis ^ seed &* 0x9E37_79B9_7F4A_7C15)
        hash = (hash ^ hash >> 33) &* 0xFF51_AFD7_ED55_8CCD
        hash = (hash ^ hash >> 33) &* 0xC4CE_B9FE_1A85_EC53
        return hash ^ hash >> 33
    }
}
