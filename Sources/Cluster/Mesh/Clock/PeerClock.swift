/// The bounds of a difference between two clocks, in microseconds.
package typealias OffsetRange = ClosedRange<Int64>

extension OffsetRange {
    var middle: Int64 { lowerBound + (upperBound - lowerBound) / 2 }

    func widened(by margin: Int64) -> OffsetRange { lowerBound - margin...upperBound + margin }
    func shifted(by distance: Int64) -> OffsetRange { lowerBound + distance...upperBound + distance }
}

/// Measures the clocks at the other end of one link against this node's monotonic clock. Times are microseconds.
///
/// A report was sent before it arrived, and the report that it echoes likewise. That bounds the difference of the two monotonic
/// clocks from both sides. The bounds of successive reports are intersected, so a slow round trip costs no precision.
package struct PeerClock {
    /// A node's clocks, each minus this node's monotonic clock.
    package struct Sample {
        var name: NodeName
        package var system: OffsetRange
        var cluster: OffsetRange
        var round: Int64
    }

    /// An older report says nothing about the present.
    private static let maxAge: Int64 = 3_000_000
    private static let maxUncertainty: Int64 = 2_000_000
    /// Two monotonic clocks drift apart by at most one part in so many.
    private static let driftRatio: Int64 = 1000

    private var last: (report: ClockReport, receivedAt: Int64)?
    /// The peer's monotonic clock minus this node's, as of the last report.
    private var distance: OffsetRange?

    var hasReport: Bool { last != nil }

    /// Completes a report for this peer.
    func addEcho(to report: inout ClockReport) {
        report.echo = last?.report.sentAt ?? 0
        report.echoReceivedAt = last?.receivedAt ?? 0
    }

    package mutating func receive(_ report: ClockReport, now: Int64) {
        let known = distance?.widened(by: (now - (last?.receivedAt ?? now)) / Self.driftRatio)
        last = (report, now)
        distance = nil
        let drift = (now - report.echo) / Self.driftRatio
        let lower = report.sentAt - now
        let upper = report.echoReceivedAt - report.echo + drift
        // A monotonic clock stands still while its machine is suspended, so bounds can contradict each other.
        guard report.echo > 0, report.echo <= now, lower <= upper else { return }
        let measured = lower...upper
        distance = known.flatMap { $0.overlaps(measured) ? measured.clamped(to: $0) : nil } ?? measured
    }

    /// Nil without a recent round trip.
    package func sample(of name: NodeName, now: Int64) -> Sample? {
        guard let report = last?.report, let distance, now - report.echo <= Self.maxAge,
            distance.upperBound - distance.lowerBound <= Self.maxUncertainty
        else { return nil }
        return Sample(
            name: name, system: distance.shifted(by: report.systemTime - report.sentAt),
            cluster: distance.shifted(by: report.clusterTime - report.sentAt), round: report.round)
    }
}
