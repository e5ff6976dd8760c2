import Archive
import Buffers
package import Dispatcher
import Logging
package import RowQueue
import Synchronization

/// Writes the managed archive.
///
/// `@unchecked Sendable`: `writer` and `keeper` are used under `lock`, by the worker's thread and by ``finishOpenFile()``.
package final class ArchiveSink: Sink, @unchecked Sendable {
    struct Settings: Sendable {
        let name: String
        let directory: String
        let node: String
        let maxFileBytes: Int
        let retention: ArchiveRetention
        let setAlarm: SinkEnvironment.AlarmSetter
    }

    package static let typeName = "archive"

    private let settings: Settings
    private let logger: Logger
    private let lock = Mutex(())
    private var writer: ArchiveWriter?
    private var keeper: ArchiveKeeper?

    init(_ settings: Settings, logger: Logger) { (self.settings, self.logger) = (settings, logger) }

    /// Of its folder.
    package var name: String { settings.name }
    private var wallTime: Int64 { WallClock.microseconds / 1000 }

    package func open() throws(SinkFailure) {
        let keeper = ArchiveKeeper(settings, logger: logger)
        let writer: ArchiveWriter
        do {
            writer = try ArchiveWriter(
                directory: settings.directory, node: settings.node, maxFileBytes: settings.maxFileBytes,
                onSealed: keeper.add)
        } catch {
            throw SinkFailure(error.description)
        }
        keeper.start()
        lock.withLock { _ in (self.writer, self.keeper) = (writer, keeper) }
    }

    package var controls: (any Sendable)? { self }

    package func write(_ batch: SinkBatch, completion: WriteCompletion) { completion(write(batch)) }

    private func write(_ batch: SinkBatch) -> WriteOutcome {
        let rows = (0..<batch.count).map { index in
            let record = batch[index]
            return ArchiveWriter.Row(
                id: .init(producer: record.id.high, number: record.id.low), milliseconds: record.eventMilliseconds,
                line: record.body)
        }
        var committed = 0
        return lock.withLock { _ in
            guard let writer else { preconditionFailure("A sink is written to only while it is open.") }
            do throws(ArchiveError) { try writer.append(rows, committed: &committed, now: wallTime) } catch {
                // Retention may make room.
                keeper?.wake()
                return WriteOutcome(.retryable(reason: error.description), delivered: committed)
            }
            return WriteOutcome(.delivered)
        }
    }

    package func tick(now: Int64) -> Int64? {
        let time = wallTime
        // At least once a minute, in case the wall clock jumps.
        return lock.withLock { _ in writer?.sealIfDue(now: time) }.map { now + min($0 - time, 60_000) * 1_000_000 }
    }

    package func close() {
        lock.withLock { _ in
            writer?.seal()
            keeper?.stop()
            (writer, keeper) = (nil, nil)
        }
    }

    /// Blocks until the open file is compressed. Any thread.
    /// - Returns: whether there was one.
    package func finishOpenFile() throws(SinkFailure) -> Bool {
        let (wasOpen, keeper) = lock.withLock { _ in (writer?.seal() ?? false, self.keeper) }
        guard let keeper else { throw SinkFailure("the archive \(name) is not open; see sluice ctl sinks list") }
        try keeper.waitUntilFinished()
        return wasOpen
    }
}
