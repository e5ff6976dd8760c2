import Buffers
import RowQueue

/// Notices a row that adds no value, because it overwrites a recent row: both have the same series, times and field keys.
/// InfluxDB does not report that. Pure.
struct RecentPoints {
    /// At least so many rows are remembered, and at most twice as many.
    static let capacity = 10_000

    private let checksAllRows: Bool
    /// By the hash of its points, the last row.
    private var latest: [UInt64: DeliveryID] = [:]
    private var earlier: [UInt64: DeliveryID] = [:]

    init(_ precision: TimePrecision) { checksAllRows = precision == .ns }

    /// - Parameter lines: of a stored row.
    /// - Returns: whether it has overwritten another row. A retry of the same row has not.
    mutating func note(_ lines: Bytes, of row: DeliveryID) -> Bool {
        // Other times have the digits that number the rows of a millisecond.
        guard checksAllRows || lines.suffix(4).elementsEqual("000\n".utf8) else { return false }
        if latest.count >= Self.capacity {
            swap(&latest, &earlier)
            latest.removeAll(keepingCapacity: true)
        }
        let points = WrittenPoint.hashWithoutValues(of: lines)
        return (latest.updateValue(row, forKey: points) ?? earlier[points] ?? row) != row
    }
}
