import Archive
import Buffers
import Dispatch
import Logging
import RowQueue

/// Finishes an archive's files and applies its retention, off the writing thread.
///
/// `@unchecked Sendable`: its variables are confined to `queue`.
final class ArchiveKeeper: @unchecked Sendable {
    private static let spaceInterval = 5
    private static let retentionInterval = Duration.seconds(60)
    /// So that an alarm about files that were deleted early lasts until somebody can have seen it.
    private static let alarmDuration = Duration.seconds(600)

    private let settings: ArchiveSink.Settings
    private let logger: Logger
    private let queue = DispatchQueue(label: "archive-keeper", qos: .utility)
    private var sealed: [ArchiveFile] = []
    private var failure: String?
    private var isRunning = false
    private var nextRetention = ContinuousClock.now
    private var shortOfSpaceUntil: ContinuousClock.Instant?

    init(_ settings: ArchiveSink.Settings, logger: Logger) { (self.settings, self.logger) = (settings, logger) }

    func add(_ file: ArchiveFile) {
        queue.async {
            self.sealed.append(file)
            self.work()
        }
    }

    func start() {
        queue.async {
            self.isRunning = true
            self.repeatWork()
        }
    }

    func wake() { queue.async { self.work() } }

    /// Waits for the files that have been added.
    func stop() {
        queue.sync {
            isRunning = false
            setAlarms(space: false, failure: nil)
        }
    }

    func waitUntilFinished() throws(SinkFailure) {
        if let failure = queue.sync(execute: { sealed.isEmpty ? nil : failure }) { throw SinkFailure(failure) }
    }

    private func repeatWork() {
        guard isRunning else { return }
        work()
        queue.asyncAfter(deadline: .now() + .seconds(Self.spaceInterval)) { [weak self] in self?.repeatWork() }
    }

    private func work() {
        guard isRunning else { return }
        failure = nil
        // First, because compressing needs room.
        applyRetentionIfDue()
        for file in exchange(&sealed, with: []) {
            do {
                try ArchiveFinisher.finish(file)
                nextRetention = .now
            } catch {
                failure = error.description
                sealed.append(file)
            }
        }
        applyRetentionIfDue()
        setAlarms(space: shortOfSpaceUntil.map { .now < $0 } ?? false, failure: failure)
    }

    private func applyRetentionIfDue() {
        do throws(ArchiveError) {
            let isShort = try settings.retention.isShortOfSpace(settings.directory)
            guard isShort || .now >= nextRetention else { return }
            let outcome = try settings.retention.apply(to: settings.directory, now: WallClock.microseconds / 1000)
            nextRetention = .now + min(Self.retentionInterval, settings.retention.maxAge ?? Self.retentionInterval)
            guard outcome.wasShortOfSpace else { return }
            shortOfSpaceUntil = .now + Self.alarmDuration
            guard outcome.deletedFiles > 0 else { return }
            logger.warning(
                "Archive files were deleted to free disk space.",
                metadata: ["archive.name": "\(settings.name)", "archive.files": "\(outcome.deletedFiles)"])
        } catch { failure = error.description }
    }

    private func setAlarms(space: Bool, failure: String?) {
        let advice =
            "the disk has less free space than retention.min_free, so the oldest files are deleted early; free space or lower retention.max_bytes"
        settings.setAlarm("archive_disk_low:\(settings.name)", space ? advice : nil)
        settings.setAlarm(
            "archive_maintenance:\(settings.name)", failure.map { "files cannot be compressed or deleted: \($0)" })
    }
}
