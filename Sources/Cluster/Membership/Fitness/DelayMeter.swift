package import Mesh

/// Judges this node's pauses and the writes to its Raft logs. Pure; times are monotonic milliseconds.
package struct DelayMeter: Sendable {
    /// Fewer pauses are incidents, which the log output reports.
    private static let minPauses = 3

    private let timeouts: ClusterTimeouts
    private var latest: (write: Range<Int64>, milliseconds: Int64)?
    /// When the first of the present run of slow writes ended.
    private var slowSince: Int64?

    package init(_ timeouts: ClusterTimeouts) { self.timeouts = timeouts }

    /// - Parameter writes: the latest one of each log.
    package mutating func update(writes: [Range<Int64>], pauses: PauseMeter, now: Int64) -> Delays {
        for write in writes.sorted(by: { $0.upperBound < $1.upperBound })
        where write.upperBound > latest?.write.upperBound ?? .min {
            let milliseconds = Int64(write.count) - pauses.milliseconds(in: write)
            latest = (write, milliseconds)
            slowSince = milliseconds >= timeouts.slowSync ? slowSince ?? write.upperBound : nil
        }
        var delays = Delays()
        delays.pausedMilliseconds = pauses.recentMilliseconds
        delays.isStarved =
            pauses.count >= Self.minPauses && delays.pausedMilliseconds >= min(timeouts.silence, Delays.window / 2)
        delays.syncMilliseconds = latest?.milliseconds
        guard let write = latest?.write, let slowSince else { return delays }
        // One delay can hold up the writes of both logs.
        delays.isDiskSlow = write.lowerBound >= slowSince
        delays.staysSlow = write.lowerBound - slowSince >= timeouts.alarm && now - write.upperBound < Delays.window
        return delays
    }
}
