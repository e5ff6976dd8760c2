package import Buffers

/// What a node tells each linked member of its clocks, when the link begins and then in place of its keep-alives.
///
/// On the wire, the fields in their order: eight bytes each, little-endian. A later version may append more. Times are
/// microseconds.
package struct ClockReport: Equatable {
    /// In the year 2255. It fits into an `Int64` as nanoseconds, and sums of a few such times cannot overflow.
    static let maxTime: Int64 = 9_000_000_000_000_000

    /// By the sender's monotonic clock.
    var sentAt: Int64
    /// Since 1970, like the next.
    package var systemTime: Int64
    var clusterTime: Int64
    /// See ``ClockSelection/round``.
    var round: Int64
    /// The ``sentAt`` of the last report that the sender has got on this link; 0 before the first.
    var echo: Int64 = 0
    /// When it got that report, by its monotonic clock.
    var echoReceivedAt: Int64 = 0
}

extension ClockReport {
    package var encoded: [UInt8] {
        var writer = MetaWriter()
        for field in [sentAt, systemTime, clusterTime, round, echo, echoReceivedAt] {
            writer.number(UInt64(bitPattern: field))
        }
        return writer.bytes
    }

    /// Nil if a field is missing or out of range.
    package init?(decoding bytes: Bytes) {
        var reader = StoredReader(bytes)
        let fields = (0..<6).map { _ in reader.integer(Int64.self) }
        guard !reader.hasFailed, fields.allSatisfy((0...Self.maxTime).contains) else { return nil }
        self.init(
            sentAt: fields[0], systemTime: fields[1], clusterTime: fields[2], round: fields[3], echo: fields[4],
            echoReceivedAt: fields[5])
    }
}
