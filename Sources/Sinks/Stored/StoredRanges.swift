/// Where a record lies in the log: the number of its ``RecordSource`` and the position in that one's queue. Zero: it is in memory
/// alone.
struct StoredPlace: BitwiseCopyable {
    private static let positionBits: UInt64 = 44

    let rawValue: UInt64

    /// - Parameter source: from 1 on.
    init(source: Int, position: UInt64) { rawValue = UInt64(source) << Self.positionBits | position }

    init(rawValue: UInt64) { self.rawValue = rawValue }

    static let none = StoredPlace(rawValue: 0)

    var isStored: Bool { rawValue != 0 }
    var source: Int { Int(rawValue >> Self.positionBits) }
    var position: UInt64 { rawValue & (1 << Self.positionBits - 1) }
}

/// Places in the log, neighbours joined.
struct StoredRanges {
    private(set) var ranges: [(source: Int, positions: Range<UInt64>)] = []
    private(set) var count = 0
    /// Entries of ``SavedBatches`` that are removed together with these places.
    var batchKeys: [[UInt8]] = []

    var isEmpty: Bool { ranges.isEmpty && batchKeys.isEmpty }

    mutating func append(_ place: StoredPlace) {
        guard place.isStored else { return }
        count += 1
        let (source, position) = (place.source, place.position)
        if let last = ranges.last, last.source == source, last.positions.upperBound == position {
            ranges[ranges.count - 1].positions = last.positions.lowerBound..<position + 1
        } else {
            ranges.append((source, position..<position + 1))
        }
    }

    mutating func append(_ other: StoredRanges) {
        ranges += other.ranges
        count += other.count
        batchKeys += other.batchKeys
    }

    mutating func removeAll() {
        ranges.removeAll(keepingCapacity: true)
        count = 0
        batchKeys.removeAll()
    }
}
