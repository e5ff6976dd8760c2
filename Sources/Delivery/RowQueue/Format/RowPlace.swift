/// Where a row is stored: whether in the shared log (1 bit), its stream's index in its queue (19), and its position (44).
public struct RowPlace: BitwiseCopyable, Sendable, Hashable {
    public let rawValue: UInt64

    @inlinable public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// - Parameter stream: from 1 on.
    init(stream: Int, isShared: Bool, position: UInt64) {
        assert((1..<1 << 19).contains(stream) && position < 1 << 44, "A place has room for its parts.")
        rawValue = (isShared ? 1 << 63 : 0) | UInt64(stream) << 44 | position
    }

    /// The row is in memory only.
    @inlinable public static var none: RowPlace { RowPlace(rawValue: 0) }

    @inlinable public var isStored: Bool { rawValue != 0 }
    @inlinable public var isShared: Bool { rawValue >> 63 != 0 }
    @inlinable public var stream: Int { Int(truncatingIfNeeded: rawValue >> 44) & (1 << 19 - 1) }
    @inlinable public var position: UInt64 { rawValue & (1 << 44 - 1) }

    /// Another place in the same stream.
    func moved(to other: UInt64) -> RowPlace { RowPlace(rawValue: rawValue - position + other) }
}

/// Stored rows of one use that are not in memory, among 64 consecutive positions. It takes 32 bytes.
package struct RowSpan: Sendable {
    private static let maxBytes: UInt32 = 64 << 10
    /// Nanoseconds by which a row may be younger than its span.
    private static let maxAgeGap: Int64 = 1_000_000_000

    package let first: RowPlace
    /// Monotonic nanoseconds; 0 if only the rows themselves tell.
    package let queuedAt: Int64
    /// A bit for each row, by its distance from the first.
    var rows: UInt64 = 1
    private var size: UInt32
    private let useIndex: UInt32

    package init(_ place: RowPlace, use: Int, bytes: Int, queuedAt: Int64 = 0) {
        first = place
        self.queuedAt = queuedAt
        size = UInt32(clamping: bytes)
        useIndex = UInt32(truncatingIfNeeded: use)
    }

    package var use: Int { Int(useIndex) }
    package var count: Int { rows.nonzeroBitCount }
    package var bytes: Int { Int(size) }
    private var width: UInt64 { UInt64(64 - rows.leadingZeroBitCount) }

    package func hasSameRows(as other: RowSpan) -> Bool { first == other.first && rows == other.rows }
    func contains(_ position: UInt64) -> Bool { rows >> (position &- first.position) & 1 != 0 }

    /// The runs of consecutive positions.
    var runs: [Range<UInt64>] {
        var runs: [Range<UInt64>] = []
        var rest = rows
        while rest != 0 {
            let start = rest.trailingZeroBitCount
            let end = start + (~(rest >> start)).trailingZeroBitCount
            runs.append(first.position + UInt64(start)..<first.position + UInt64(end))
            rest &= .max << end
        }
        return runs
    }

    /// The positions to read: with those in between, unless they are most.
    var reads: [Range<UInt64>] { width <= 8 * count ? [first.position..<first.position + width] : runs }

    /// - Returns: false if `next` does not follow it closely.
    package mutating func join(_ next: RowSpan) -> Bool {
        let distance = next.first.rawValue &- first.rawValue
        guard first.isStored, distance >= width, distance <= 64 - next.width, next.use == use,
            bytes + next.bytes <= Self.maxBytes,
            (queuedAt == 0) == (next.queuedAt == 0), next.queuedAt - queuedAt <= Self.maxAgeGap
        else { return false }
        size += next.size
        rows |= next.rows << distance
        return true
    }
}

/// Stored rows that have their final outcome, and the saved batches that have ended.
package struct SettledRows: Sendable {
    /// Of ``RowPlace/rawValue``.
    private(set) var ranges: [Range<UInt64>] = []
    package var batchKeys: [[UInt8]] = []

    package init() {}

    package var isEmpty: Bool { ranges.isEmpty && batchKeys.isEmpty }

    package mutating func append(_ place: RowPlace, count: Int = 1) {
        guard place.isStored else { return }
        let end = place.rawValue + UInt64(count)
        if let last = ranges.last, last.upperBound == place.rawValue {
            ranges[ranges.count - 1] = last.lowerBound..<end
        } else {
            ranges.append(place.rawValue..<end)
        }
    }

    package mutating func append(_ span: RowSpan) {
        for run in span.runs { append(span.first.moved(to: run.lowerBound), count: run.count) }
    }

    package mutating func removeAll() {
        ranges.removeAll(keepingCapacity: true)
        batchKeys.removeAll()
    }
}
