import Logging
import RowQueue
import Sinks

/// Gets a node's last rows to another core and to the buckets, before it stops or leaves. [ADR-0038]
struct ArchiveHandover {
    let archive: LocalArchive
    let copier: ArchiveCopier?
    let logger: Logger

    /// Once the clients are closed. What does not arrive in time is sent after the next start.
    func beforeStop(until deadline: ContinuousClock.Instant) {
        let isComplete = finishFiles(until: deadline)
        let left = copier?.handOver(.stopping(isComplete: isComplete), until: deadline) ?? 0
        let notUploaded = awaitUploads(until: min(deadline, .now + .seconds(5)))
        guard !isComplete || left > 0 || !notUploaded.isEmpty else { return }
        logger.warning(
            "Some archived rows were not handed over; they are sent after the next start.",
            metadata: [
                "archive.has_queued_rows": "\(!isComplete)", "archive.not_copied": "\(left)",
                "archive.not_uploaded": "\(notUploaded.joined(separator: ","))",
            ])
    }

    /// - Returns: the number of files that no other core has yet, which go on being copied; nil if rows are still queued.
    func beforeLeaving(until deadline: ContinuousClock.Instant) -> Int? {
        guard finishFiles(until: deadline) else { return nil }
        return copier?.handOver(.leaving, until: deadline) ?? 0
    }

    /// - Returns: whether all rows so far are in files.
    private func finishFiles(until deadline: ContinuousClock.Instant) -> Bool {
        // The rest of the time is for copying.
        let isComplete = archive.flushQueuedRows(until: deadline - (deadline - .now) / 3)
        for (sink, _) in archive.sinks {
            do throws(SinkFailure) { _ = try sink.finishOpenFile() } catch {
                // An unfinished file is copied too.
                logger.warning(
                    "Cannot finish an archive's open file.", metadata: ["error": "\(error.reason)"])
            }
        }
        return isComplete
    }

    /// - Returns: the archives that have files left.
    private func awaitUploads(until deadline: ContinuousClock.Instant) -> [String] {
        archive.sinks.filter { !$0.archive.awaitUploads(until: deadline) }.map(\.archive.settings.name)
    }
}
