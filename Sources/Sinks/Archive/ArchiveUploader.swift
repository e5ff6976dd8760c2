import Archive
import Buffers
import Dispatch
import Logging
import Synchronization

/// Uploads an archive's finished files in the background, and retries for as long as it takes.
///
/// `@unchecked Sendable`: its variables are confined to `queue`.
final class ArchiveUploader: @unchecked Sendable {
    private static let maxRetrySeconds = 15
    /// How long a damaged file waits for an intact copy to replace it.
    private static let repairWait = Duration.seconds(60)

    private let settings: ArchiveSink.Settings
    private let target: UploadTarget
    private let upload: ArchiveUpload
    private let logger: Logger
    private let queue = DispatchQueue(label: "archive-upload", qos: .utility)
    private let isStopped = Atomic(false)
    private var onUploaded: @Sendable () -> Void = {}
    private var failure: String?
    private var retrySeconds = 0
    private var isRetryScheduled = false
    /// By file, when to try again.
    private var conflicts: [ArchiveFileName: ContinuousClock.Instant] = [:]
    /// By file, since when.
    private var damaged: [ArchiveFileName: ContinuousClock.Instant] = [:]

    init(_ settings: ArchiveSink.Settings, target: UploadTarget, logger: Logger) {
        self.settings = settings
        self.target = target
        self.logger = logger
        upload = ArchiveUpload(archive: settings.name, store: settings.store, target: target)
    }

    func start(onUploaded: @escaping @Sendable () -> Void) {
        queue.async { self.onUploaded = onUploaded }
        wake()
    }

    /// After a failure it waits for its retry.
    func wake() { queue.async { if self.failure == nil { self.run() } } }

    /// Cancels a running upload.
    func stop() {
        isStopped.store(true, ordering: .relaxed)
        queue.sync { settings.setAlarm(alarm, nil) }
    }

    /// - Returns: whether all files are uploaded.
    func flush(until deadline: ContinuousClock.Instant) -> Bool {
        let done = settings.runtime.makeSemaphore()
        queue.async {
            self.run()
            done.signal()
        }
        let milliseconds = Int(max(.zero, deadline - .now) / .milliseconds(1))
        return done.wait(milliseconds: milliseconds)
            && (try? upload.pending())?.isEmpty == true
    }

    private var alarm: String { "archive_upload:\(settings.name)" }
    private var isCancelled: Bool { isStopped.load(ordering: .relaxed) }

    private func run() {
        guard target.isEnabled, !isCancelled else { return }
        var problem: String?
        do throws(ArchiveError) { try uploadPending() } catch { problem = error.description }
        guard !isCancelled else { return }
        let metadata: Logger.Metadata = ["archive.name": "\(settings.name)", "archive.bucket": "\(target.bucket)"]
        if let problem, problem != failure {
            logger.warning(
                "Archive files cannot be uploaded.", metadata: metadata.merging(["error": "\(problem)"]) { $1 })
        } else if problem == nil, failure != nil {
            logger.notice("Archive uploads have resumed.", metadata: metadata)
        }
        failure = problem
        settings.setAlarm(alarm, alarmText)
        retrySeconds =
            problem == nil
            ? Self.maxRetrySeconds : min(Self.maxRetrySeconds, retrySeconds % Self.maxRetrySeconds * 2 + 1)
        guard !exchange(&isRetryScheduled, with: true) else { return }
        // Also without a failure, for the files that other threads finish or receive.
        queue.asyncAfter(deadline: .now() + .seconds(1)) { [weak self] in self?.tick(after: 1) }
    }

    private func tick(after seconds: Int) {
        guard seconds >= retrySeconds else {
            return queue.asyncAfter(deadline: .now() + .seconds(1)) { [weak self] in self?.tick(after: seconds + 1) }
        }
        isRetryScheduled = false
        run()
    }

    private var alarmText: String? {
        if let failure { return "files cannot be uploaded to \(target.bucket), and stay on this node: \(failure)" }
        return conflicts.keys.min().map {
            "\(target.location(of: $0)) exists with different content, so the file stays on this node;"
                + " move that object, or give each cluster its own upload.prefix"
        }
    }

    private func uploadPending() throws(ArchiveError) {
        let pending = try upload.pending()
        let names = Set(pending.map(\.file.name))
        conflicts = conflicts.filter { names.contains($0.key) }
        damaged = damaged.filter { names.contains($0.key) }
        guard !pending.isEmpty else { return }
        let client = try S3Client(target) { [unowned self] in isCancelled }
        for listed in pending where !isCancelled && conflicts[listed.file.name].map({ .now >= $0 }) ?? true {
            let name = listed.file.name
            let isBeyondRepair = damaged[name].map { .now - $0 > Self.repairWait } ?? false
            do throws(ArchiveError) {
                switch try upload.upload(listed, to: client, acceptsDamage: isBeyondRepair) {
                case .uploaded:
                    conflicts[name] = nil
                    onUploaded()
                case .conflict: conflicts[name] = .now + .seconds(60)
                case .damaged: damaged[name] = damaged[name] ?? .now
                }
            } catch {
                // Retention may have deleted it.
                guard error.isMissing else { throw error }
            }
        }
    }
}
