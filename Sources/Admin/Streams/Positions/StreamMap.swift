import Archive
package import Broker

/// Where a stream's files are at one moment, and what the stream lacks. Times are milliseconds since 1970.
package final class StreamMap: Sendable {
    /// Members first.
    let lanes: [Lane]
    /// Rows up to this time may be in the bucket alone; nil if it has been listed, or there is none.
    let unlistedUntil: Int64?
    /// Those of all topics, without the time before the first file.
    let gaps: [StreamGap]
    /// The newest of the gaps before the first file whose messages had been recorded.
    let deletion: StreamGap?
    /// Changes when a node begins to record other topics, which may give a filter gaps of its own.
    let recordingRevision: Int
    private let findGaps: @Sendable (_ filter: String?) -> [StreamGap]

    /// - Parameter gaps: finds those of a filter, or of all recorded topics. One before the first file begins at 0.
    package init(
        lanes: [Lane], unlistedUntil: Int64?, recordingRevision: Int = 0,
        gaps: @escaping @Sendable (_ filter: String?) -> [StreamGap]
    ) {
        self.recordingRevision = recordingRevision
        self.lanes = lanes.sorted { ($0.state == .left ? 1 : 0, $0.node) < ($1.state == .left ? 1 : 0, $1.node) }
        self.unlistedUntil = unlistedUntil
        let all = gaps(nil)
        self.gaps = all.filter { $0.since > 0 }
        deletion = all.filter { $0.since == 0 && $0.cause != CoverageGap.Cause.notStarted.rawValue }
            .max { $0.until ?? .max < $1.until ?? .max }
        findGaps = gaps
    }

    var hasDownLane: Bool { lanes.contains { $0.state == .down } }

    func gaps(of filter: String) -> [StreamGap] { findGaps(filter) }

    /// Whether a reader of the rows since that time needs a map with the bucket.
    func lacksBucket(since time: Int64) -> Bool { unlistedUntil.map { $0 >= time } ?? false }
}
