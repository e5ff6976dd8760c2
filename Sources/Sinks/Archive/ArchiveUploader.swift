import Archive
import Buffers
import Dispatch
import Glibc
import Logging
import Problems
import Synchronization

/// Uploads an archive's finished files in the background, and retries for as long as it takes. A file that fails holds up
/// no other.
///
/// `@unchecked Sendable`: its variables are confined to `queue`.
final class ArchiveUploader: @unchecked Sendable {
    private static let maxRetrySeconds = 15
    /// So many end a run, since each attempt reads and sends a whole file.
    private static let maxFailuresInARow = 5
    /// How long a damaged file waits for an intact copy to replace it.
    private static let repairWait = Duration.seconds(60)

    private let settings: ArchiveSink.Settings
    private let target: UploadTarget
    private let upload: ArchiveUpload
    private let logger: Logger
    private let queue = DispatchQueue(label: "archive-upload", qos: .utility)
    private let isStopped = Atomic(false)
    private var onUploaded: @Sendable () -> Void = {}
    /// Why the last run has ended early.
    private var outage: String?
    /// By file, its last attempt.
    private var failures: [ArchiveFileName: (reason: String, at: ContinuousClock.Instant)] = [:]
    private var loggedProblem: String?
    private var hasConditionalWrites = true
    private var isBackingOff = false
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

    /// During an outage it waits for its retry.
    func wake() { queue.async { if self.outage == nil { self.run(retries: false) } } }

    /// Cancels a running upload.
    func stop() {
        isStopped.store(true, ordering: .relaxed)
        queue.sync { settings.setAlarm(alarm, nil) }
    }

    /// - Returns: whether all files are uploaded.
    func flush(until deadline: ContinuousClock.Instant) -> Bool {
        let done = settings.runtime.makeSemaphore()
        queue.async {
            self.run(retries: true)
            done.signal()
        }
        let milliseconds = Int(max(.zero, deadline - .now) / .milliseconds(1))
        return done.wait(milliseconds: milliseconds)
            && (try? upload.pending())?.isEmpty == true
    }

    private var alarm: AlarmID { Alarms.archives.upload.id(of: settings.name) }
    private var isCancelled: Bool { isStopped.load(ordering: .relaxed) }

    /// - Parameter retries: false to leave the files that have failed to the next retry.
    private func run(retries: Bool) {
        guard target.isEnabled, !isCancelled else { return }
        do throws(ArchiveError) {
            try uploadPending(retries: retries)
            outage = nil
        } catch { outage = error.description }
        report()
        if outage == nil, failures.isEmpty {
            retrySeconds = Self.maxRetrySeconds
        } else if retries || !isBackingOff {
            retrySeconds = isBackingOff ? min(Self.maxRetrySeconds, retrySeconds * 2 + 1) : 1
        }
        isBackingOff = outage != nil || !failures.isEmpty
        guard !isCancelled, !exchange(&isRetryScheduled, with: true) else { return }
        // Also without a failure, for the files that other threads finish or receive.
        queue.asyncAfter(deadline: .now() + .seconds(1)) { [weak self] in self?.tick(after: 1) }
    }

    private func tick(after seconds: Int) {
        guard seconds >= retrySeconds else {
            return queue.asyncAfter(deadline: .now() + .seconds(1)) { [weak self] in self?.tick(after: seconds + 1) }
        }
        isRetryScheduled = false
        run(retries: true)
    }

    /// - Throws: if the remaining files are not worth trying in this run.
    private func uploadPending(retries: Bool) throws(ArchiveError) {
        let pending = try upload.pending()
        let names = Set(pending.map(\.file.name))
        conflicts = conflicts.filter { names.contains($0.key) }
        damaged = damaged.filter { names.contains($0.key) }
        failures = failures.filter { names.contains($0.key) }
        // The files that have failed take turns, after all others.
        let failed = pending.compactMap { listed in failures[listed.file.name].map { (listed: listed, at: $0.at) } }
        let due =
            pending.filter { failures[$0.file.name] == nil }
            + (retries ? failed.sorted { $0.at < $1.at }.map(\.listed) : [])
        guard !due.isEmpty else { return }
        let client = try S3Client(target) { [unowned self] in isCancelled }
        client.hasConditionalWrites = hasConditionalWrites
        defer { hasConditionalWrites = client.hasConditionalWrites }
        var failedInARow = 0
        for listed in due where !isCancelled && conflicts[listed.file.name].map({ .now >= $0 }) ?? true {
            do throws(ArchiveError) {
                try upload(listed, with: client)
                failedInARow = 0
            } catch {
                // Retention may have deleted it.
                guard !error.isMissing || access(listed.file.path, F_OK) == 0 else { continue }
                failures[listed.file.name] = (error.description, .now)
                failedInARow += 1
                guard !error.concernsBucket, failedInARow < Self.maxFailuresInARow else { throw error }
                report()
            }
        }
    }

    private func upload(_ listed: ListedFile, with client: S3Client) throws(ArchiveError) {
        let name = listed.file.name
        let isBeyondRepair = damaged[name].map { .now - $0 > Self.repairWait } ?? false
        switch try upload.upload(listed, to: client, acceptsDamage: isBeyondRepair) {
        case .uploaded:
            conflicts[name] = nil
            onUploaded()
        case .conflict: conflicts[name] = .now + .seconds(60)
        case .damaged: damaged[name] = damaged[name] ?? .now
        }
        failures[name] = nil
    }

    // MARK: The alarm and the log

    private var oldestFailure: (name: ArchiveFileName, reason: String)? {
        failures.min { $0.key < $1.key }.map { ($0.key, $0.value.reason) }
    }

    private func report() {
        guard !isCancelled else { return }
        let problem = outage ?? oldestFailure?.reason
        let metadata: Logger.Metadata = ["archive.name": "\(settings.name)", "archive.bucket": "\(target.bucket)"]
        if let problem, problem != loggedProblem {
            logger.warning(
                "Archive files cannot be uploaded.", metadata: metadata.merging(["error": "\(problem)"]) { $1 })
        } else if problem == nil, loggedProblem != nil {
            logger.notice("Archive uploads have resumed.", metadata: metadata)
        }
        loggedProblem = problem
        settings.setAlarm(alarm, alarmText.map { Alarms.archives.upload((archive: settings.name, cause: $0)) })
    }

    private var alarmText: String? {
        if let outage { return "files cannot be uploaded to \(target.bucket), and stay on this node: \(outage)" }
        if let (name, reason) = oldestFailure {
            let others = failures.count > 1 ? " and \(failures.count - 1) more" : ""
            return "\(target.location(of: name))\(others) cannot be uploaded: \(reason)"
        }
        return conflicts.keys.min().map {
            "\(target.location(of: $0)) exists with different content, so the file stays on this node;"
                + " move that object, or give each cluster its own upload.prefix"
        }
    }
}
