import Archive
import Buffers
import ConfigSchema
import Dispatch
import Logging
import Problems
import RowQueue

/// Finishes an archive's files and applies its retention, off the writing thread.
///
/// `@unchecked Sendable`: its variables and `retention` are confined to `queue`.
final class ArchiveKeeper: @unchecked Sendable {
    private static let spaceInterval = 5
    private static let retentionInterval = Duration.seconds(60)
    /// So that an alarm about files that were deleted early lasts until somebody can have seen it.
    private static let alarmDuration = Duration.seconds(600)

    /// Nil if the archive does not upload.
    let uploader: ArchiveUploader?
    private let settings: ArchiveSink.Settings
    private let logger: Logger
    private let queue = DispatchQueue(label: "archive-keeper", qos: .utility)
    private let retention: RetentionRun
    private var sealed: [SealedFile] = []
    private var failure: String?
    private var isRunning = false
    private var nextRetention = ContinuousClock.now
    private var shortOfSpace: (until: ContinuousClock.Instant, notUploaded: Int)?

    init(_ settings: ArchiveSink.Settings, logger: Logger) throws(ArchiveError) {
        self.settings = settings
        self.logger = logger
        retention = try RetentionRun(
            archive: settings.name, store: settings.store, policy: settings.retention, copies: settings.copies,
            upload: settings.upload)
        retention.coverage = settings.coverage
        uploader = settings.upload.map { ArchiveUploader(settings, target: $0, logger: logger) }
    }

    func add(_ file: SealedFile) {
        queue.async {
            self.sealed.append(file)
            self.work()
        }
    }

    func start() {
        uploader?.start { [weak self] in self?.applyRetentionSoon() }
        queue.async {
            self.isRunning = true
            self.repeatWork()
        }
    }

    func wake() { queue.async { self.work() } }

    func review() {
        applyRetentionSoon()
        uploader?.wake()
    }

    /// Waits for the files that have been added.
    func stop() {
        queue.sync {
            isRunning = false
            shortOfSpace = nil
            failure = nil
            setAlarms()
            do throws(ArchiveError) { try retention.end() } catch {
                logger.warning("The archive's state cannot be saved.", metadata: metadata(["error": "\(error)"]))
            }
        }
        uploader?.stop()
    }

    func waitUntilFinished() throws(SinkFailure) {
        if let failure = queue.sync(execute: { sealed.isEmpty ? nil : failure }) { throw SinkFailure(failure) }
    }

    private func applyRetentionSoon() {
        queue.async {
            self.nextRetention = .now
            self.queue.async { self.work() }
        }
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
                uploader?.wake()
            } catch {
                failure = error.description
                sealed.append(file)
            }
        }
        applyRetentionIfDue()
        setAlarms()
    }

    private func applyRetentionIfDue() {
        do throws(ArchiveError) {
            let isShort = try retention.isShortOfSpace()
            guard isShort || .now >= nextRetention else { return }
            let outcome = try retention.apply(
                wall: settings.runtime.read().wall, monotonic: MonotonicClock.milliseconds)
            nextRetention = .now + min(Self.retentionInterval, settings.retention.maxAge ?? Self.retentionInterval)
            for (cause, deleted) in outcome.deleted { log(deleted, cause) }
            guard outcome.wasShortOfSpace else { return }
            let notUploaded = (shortOfSpace?.notUploaded ?? 0) + (outcome.deleted[.minFree]?.notUploaded ?? 0)
            shortOfSpace = (.now + Self.alarmDuration, notUploaded)
        } catch { failure = error.description }
    }

    private func log(_ deleted: RetentionRun.Deleted, _ cause: ArchiveRetention.Cause) {
        let facts = metadata([
            "archive.cause": "\(cause.rawValue)", "archive.files": "\(deleted.files)",
            "archive.bytes": "\(deleted.bytes)",
            "archive.until": "\(Timestamp.rfc3339(milliseconds: max(0, deleted.latest)))",
        ])
        switch cause {
        case .minFree: logger.warning("Archive files were deleted to free disk space.", metadata: facts)
        // At the default level, so that the log explains missing rows.
        case .maxAge, .maxBytes: logger.warning("Retention deleted archive files.", metadata: facts)
        case .origin: logger.info("Retention deleted copies of archive files.", metadata: facts)
        }
    }

    private func metadata(_ more: Logger.Metadata) -> Logger.Metadata {
        more.merging(["archive.name": "\(settings.name)"]) { $1 }
    }

    private func setAlarms() {
        if let shortOfSpace, .now >= shortOfSpace.until { self.shortOfSpace = nil }
        let name = settings.name
        let diskLow = Alarms.archives.diskLow
        settings.setAlarm(
            diskLow.id(of: name), shortOfSpace.map { diskLow((archive: name, notUploaded: $0.notUploaded)) })
        let maintenance = Alarms.archives.maintenance
        settings.setAlarm(maintenance.id(of: name), failure.map { maintenance((archive: name, reason: $0)) })
    }
}
