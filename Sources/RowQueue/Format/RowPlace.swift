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
}

/// Consecutive stored rows of one use that are not in memory. It takes 24 bytes.
package struct RowSpan: Sendable {
    private static let maxBytes: UInt32 = 64 << 10
    /// Nanoseconds by which a row may be younger than its span.
    private static let maxAgeGap: Int64 = 1_000_000_000

    package let first: RowPlace
    /// Monotonic nanoseconds; 0 if only the rows themselves tell.
    package let queuedAt: Int64
    private var size: UInt32
    private var useAndCount: UInt32

    package init(_ place: RowPlace, use: Int, bytes: Int, queuedAt: Int64 = 0) {
        first = place
        self.queuedAt = queuedAt
        size = UInt32(clamping: bytes)
        useAndCount = UInt32(truncatingIfNeeded: use) << 8 | 1
    }

    package var use: Int { Int(useAndCount >> 8) }
    package var count: Int { Int(useAndCount & 255) }
    package var bytes: Int { Int(size) }
    var positions: Range<UInt64> { first.position..<first.position + UInt64(count) }

    package func hasSameRows(as other: RowSpan) -> Bool { first == other.first && count == other.count }

    /// - Returns: false if `next` does not continue it.
    package mutating func join(_ next: RowSpan) -> Bool {
        guard first.isStored, next.first.rawValue == first.rawValue + UInt64(count), next.use == use,
            count + next.count <= 255, bytes + next.bytes <= Self.maxBytes,
            (queuedAt == 0) == (next.queuedAt == 0), next.queuedAt - queuedAt <= Self.maxAgeGap
        else { return false }
        size += next.size
        useAndCount += UInt32(next.count)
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

    package mutating func removeAll() {
        ranges.removeAll(keepingCapacity: true)
        batchKeys.removeAll()
    }
}
