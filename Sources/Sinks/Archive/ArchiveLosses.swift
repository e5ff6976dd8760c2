import Archive
import Buffers
import Dispatcher

extension ArchiveSink.Settings {
    /// Adds rows that the archive's buffer has lost to its coverage record.
    func note(_ rows: LostRows) {
        let cause: CoverageGap.Cause =
            switch rows.cause {
            case .queueFull: .queueFull
            case .expired: .expired
            // Nodes of earlier versions cannot read a new cause.
            case .failed, .discarded: .failed
            case .stopped: .stopped
            }
        let last = min(rows.times?.upperBound ?? runtime.read().wall, .max - 1)
        coverage.note(CoverageGap(cause, since: rows.times?.lowerBound, until: last + 1, count: rows.count), of: name)
    }
}
