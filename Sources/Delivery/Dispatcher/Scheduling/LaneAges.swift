import HeapModule

/// Gives rows their times, and finds the lane with the oldest one. Times are monotonic nanoseconds.
struct LaneAges {
    private struct Age: Comparable {
        let time: Int64
        let key: UInt64

        static func < (one: Age, other: Age) -> Bool { (one.time, one.key) < (other.time, other.key) }
    }

    /// No row is older.
    private(set) var oldestBound = Int64.max
    /// The time of the newest row. Each is later than the one before.
    private var newest = Int64.min
    /// The lanes by their oldest rows, built when it is needed. It lacks rows that are newer than ``through``.
    private var heap = Heap<Age>()
    private var through = Int64.min

    /// The time for a new row.
    mutating func stamp(_ time: Int64) -> Int64 {
        newest = max(newest + 1, time)
        oldestBound = min(oldestBound, newest)
        return newest
    }

    /// A row that is not new has become a lane's first.
    mutating func add(_ time: Int64, of key: UInt64) {
        oldestBound = min(oldestBound, time)
        if time <= through { heap.insert(Age(time: time, key: key)) }
    }

    mutating func oldest(among lanes: [UInt64: Lane]) -> Lane? {
        while true {
            if heap.min?.time ?? .max > through {
                heap = Heap(lanes.values.compactMap { lane in lane.oldest.map { Age(time: $0, key: lane.key) } })
                through = max(newest, heap.max?.time ?? .min)
            }
            guard let first = heap.min else {
                oldestBound = .max
                return nil
            }
            let lane = lanes[first.key]
            if lane?.oldest == first.time {
                oldestBound = first.time
                return lane
            }
            heap.removeMin()
            if let time = lane?.oldest { heap.insert(Age(time: time, key: first.key)) }
        }
    }
}
