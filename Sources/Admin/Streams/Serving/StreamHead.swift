import Archive

/// How far a stream's shared reader has come. The other readers read no further, and join it there.
struct StreamHead: Sendable {
    let cursor: StreamCursor
    let map: StreamMap
    /// The messages before this time precede the cursor, in milliseconds since 1970.
    let completeUntil: Int64

    /// A lane that only the bucket has is unknown to the shared reader, and does not grow.
    func limit(in lane: Lane) -> RowMark {
        lane.state == .left && !map.lanes.contains { $0.id == lane.id } ? lane.settledEnd : lane.mark(of: cursor)
    }

    /// The lanes in which the shared reader has moved on or has rows to give, and those whose files have changed.
    func lanes(changedBy merge: StreamMerge) -> Set<StreamCursor.LaneID> {
        var changed = merge.readers.filter { $0.nextTime != nil || $0.mark != cursor[$0.lane.id] }.map(\.lane.id)
        if let next = merge.map, next !== map { changed += next.lanes.filter { !map.lanes.contains($0) }.map(\.id) }
        return Set(changed)
    }

    /// Whether a reader that has come this far has missed nothing up to the other.
    func isAtSamePlace(as other: StreamHead) -> Bool { map === other.map && cursor.marks == other.cursor.marks }
}
