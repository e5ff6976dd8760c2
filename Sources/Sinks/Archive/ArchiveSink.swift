package import Archive
import Buffers
package import Dispatcher
import Glibc
import Logging
package import RowQueue
import Synchronization

/// Writes the managed archive. A frame's body is a row, packed or as its line, which may be empty, and then any lines of
/// trace records.
///
/// `@unchecked Sendable`: `parts` is used under `lock`, by the worker's thread and by the methods for operators.
package final class ArchiveSink: Sink, @unchecked Sendable {
    package struct Settings: Sendable {
        /// Of its folder.
        package let name: String
        package let retention: ArchiveRetention
        package let upload: UploadTarget?
        let store: ArchiveStore
        let coverage: CoverageBook
        let node: String
        let limits: ArchiveWriter.Limits
        /// Nil for the default, which follows the cluster's cores.
        package let copies: Int?
        let runtime: any Runtime
        let setAlarm: SinkEnvironment.AlarmSetter
    }

    private struct Parts {
        let rows: ArchiveWriter
        let trace: ArchiveWriter
        let keeper: ArchiveKeeper

        @discardableResult
        func seal() -> Bool {
            trace.seal()
            return rows.seal()
        }
    }

    package static let typeName = "archive"

    package let settings: Settings
    private let logger: Logger
    private let lock = Mutex(())
    private var parts: Parts?
    /// Not under `lock`, which a write holds while it waits for the disk.
    private let keeper = Mutex<ArchiveKeeper?>(nil)

    init(_ settings: Settings, logger: Logger) { (self.settings, self.logger) = (settings, logger) }

    private var wallTime: Int64 { settings.runtime.read().wall }

    package func open() throws(SinkFailure) {
        let parts: Parts
        do throws(ArchiveError) {
            let keeper = try ArchiveKeeper(settings, logger: logger)
            func writer(_ series: ArchiveSeries) throws(ArchiveError) -> ArchiveWriter {
                try ArchiveWriter(
                    series, of: settings.name, in: settings.store, node: settings.node,
                    limits: settings.limits, onSealed: keeper.add)
            }
            parts = Parts(rows: try writer(.rows), trace: try writer(.trace), keeper: keeper)
        } catch { throw SinkFailure(error.description) }
        parts.keeper.start()
        lock.withLock { _ in self.parts = parts }
        keeper.withLock { [keeper = parts.keeper] in $0 = keeper }
    }

    package var controls: (any Sendable)? { self }

    package func write(_ batch: SinkBatch, completion: WriteCompletion) { completion(write(batch)) }

    /// The records go first. If the rows fail then, a retry writes the records again, and traces take them once.
    private func write(_ batch: SinkBatch) -> WriteOutcome {
        var (rows, records) = ([ArchiveWriter.Row](), [ArchiveWriter.Row]())
        rows.reserveCapacity(batch.count)
        for index in 0..<batch.count {
            let frame = batch[index]
            let (row, rest) = Self.split(frame)
            let id = RowID(producer: frame.id.high, number: frame.id.low)
            let time = frame.eventMilliseconds
            rows.append(.init(id: id, milliseconds: time, content: row, isPacked: frame.isPacked))
            if !rest.isEmpty { records.append(.init(id: id, milliseconds: time, content: rest, isPacked: false)) }
        }
        var (committed, committedRecords) = (0, 0)
        return lock.withLock { _ in
            guard let parts else { preconditionFailure("A sink is written to only while it is open.") }
            do throws(ArchiveError) {
                try parts.trace.append(records, committed: &committedRecords, now: wallTime)
                try parts.rows.append(rows, committed: &committed, now: wallTime)
            } catch {
                // Retention may make room.
                parts.keeper.wake()
                return WriteOutcome(.retryable(reason: error.description), delivered: committed)
            }
            return WriteOutcome(.delivered)
        }
    }

    private static func split(_ frame: RowFrame) -> (row: Bytes, records: Bytes) {
        let body = frame.body
        if frame.isPacked, let rest = PackedRow.unpack(body)?.rest {
            return (Bytes(rebasing: body.dropLast(rest.count)), rest)
        }
        guard let start = body.baseAddress, let feed = UnsafeRawPointer(memchr(start, 0x0A, body.count)) else {
            return (Bytes(start: nil, count: 0), Bytes(start: nil, count: 0))
        }
        let end = feed - start + 1
        return (Bytes(start: start, count: end > 1 ? end : 0), Bytes(rebasing: body[end...]))
    }

    package func tick(now: Int64) -> Int64? {
        let time = wallTime
        let due = lock.withLock { _ in [parts?.trace, parts?.rows].compactMap { $0?.sealIfDue(now: time) }.min() }
        // At least once a minute, in case the wall clock jumps.
        return due.map { now + min($0 - time, 60_000) * 1_000_000 }
    }

    package func close() {
        keeper.withLock { $0 = nil }
        lock.withLock { _ in
            parts?.seal()
            parts?.keeper.stop()
            parts = nil
        }
    }

    // MARK: Any thread

    /// Blocks until the open files are finished.
    /// - Returns: whether there was one with rows.
    package func finishOpenFile() throws(SinkFailure) -> Bool {
        let (wasOpen, keeper) = lock.withLock { _ in (parts?.seal() ?? false, parts?.keeper) }
        guard let keeper else {
            throw SinkFailure("the archive \(settings.name) is not open; see sluice ctl actions list")
        }
        try keeper.waitUntilFinished()
        return wasOpen
    }

    /// Has retention and uploads run soon, since what the other nodes hold has changed.
    package func reviewFiles() { keeper.withLock { $0 }?.review() }

    /// Blocks until all finished files are uploaded, an upload fails, or the deadline.
    /// - Returns: whether they are.
    package func awaitUploads(until deadline: ContinuousClock.Instant) -> Bool {
        keeper.withLock { $0 }?.uploader?.flush(until: deadline) ?? true
    }
}
