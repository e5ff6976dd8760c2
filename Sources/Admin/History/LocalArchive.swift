import Archive
import Buffers
import Control
import Dispatch
import Dispatcher
import Glibc
import RowQueue
import RuleEngine
import RuleSets
import Sinks
import Synchronization

/// This node's archives. Searches run on two threads of low priority, so that they take no time from clients.
final class LocalArchive: Sendable {
    /// Who makes a report.
    struct Identity {
        var instance = ""
        var cluster = ""
        var isCore = true
    }

    let store: ArchiveStore
    private let node: String
    private let rules: ActiveRules
    private let coverage: CoverageKeeper
    private let resources: @Sendable () -> RuleResources
    private let listings = ObjectListings()
    private let workers = WorkerPool("archive-query", threads: 2, queued: 16)
    private let isStopped = Atomic(false)

    init(node: String, rules: ActiveRules, coverage: CoverageKeeper, resources: @escaping @Sendable () -> RuleResources)
    {
        self.resources = resources
        self.coverage = coverage
        self.node = node
        self.rules = rules
        store = rules.environment.archives
    }

    var sinks: [(archive: ArchiveSink, worker: SinkHandle)] {
        handles.compactMap { sink in (sink.controls as? ArchiveSink).map { ($0, sink) } }
    }

    /// Also those whose sink cannot be opened.
    private var handles: [SinkHandle] {
        rules.runtime.sinks.filter { $0.archiveKey != 0 && !$0.queue.isRemoved }.sorted { $0.id < $1.id }
    }

    func handles(of archive: String) -> [SinkHandle] {
        handles.filter { $0.archiveKey == RowTrace.key(ofArchive: archive) }
    }

    /// By archive.
    var uploadTargets: [String: UploadTarget] {
        Dictionary(sinks.compactMap { sink in sink.archive.settings.upload.map { (sink.archive.settings.name, $0) } }) {
            $1
        }
    }

    /// Waits for the rows that are on their way, so that what has just happened is found.
    /// - Returns: whether they have been written.
    @discardableResult
    func awaitQueuedRows(until deadline: ContinuousClock.Instant = .now + .seconds(1)) -> Bool {
        rules.settle()
        return Self.awaitRows(of: handles, until: deadline)
    }

    /// The same without waiting for full batches. The other sinks' rows come first, for up to half of the time, so that
    /// their outcomes are written too. A sink that is paused or failing is not waited for.
    func flushQueuedRows(until deadline: ContinuousClock.Instant) -> Bool {
        guard !handles.isEmpty else { return true }
        let sinks = rules.runtime.sinks
        for sink in sinks { sink.setUrgent(true) }
        defer { for sink in sinks { sink.setUrgent(false) } }
        rules.settle()
        _ = Self.awaitRows(of: sinks.filter { $0.archiveKey == 0 }, until: deadline - (deadline - .now) / 2) {
            $0.isPaused || $0.nextAttempt != nil
        }
        return awaitQueuedRows(until: deadline)
    }

    /// - Returns: false if the time has run out before the rows that the sinks had at the start have ended.
    private static func awaitRows(
        of sinks: [SinkHandle], until deadline: ContinuousClock.Instant,
        unless isStalled: (SinkStatus) -> Bool = { _ in false }
    ) -> Bool {
        sinks.map { ($0, $0.status().counters.received) }.allSatisfy { sink, received in
            while case let status = sink.status(), case let counters = status.counters, !isStalled(status),
                counters.queuing + counters.inflight > 0,
                counters.success + counters.failed + counters.dropped < received
            {
                guard .now < deadline else { return false }
                usleep(5000)
            }
            return true
        }
    }

    /// For a search, with the archives' backlogs among their losses.
    /// - Parameters:
    ///   - identity: nil on a standalone node.
    ///   - isBehind: whether the search has waited in vain for queued rows. Otherwise only a stalled archive has a backlog.
    func report(_ identity: Identity?, isBehind: Bool) throws(ArchiveError) -> NodeReport {
        // Before the files, so that a row is either reported or found.
        let backlogs = rules.environment.coverage.records.compactMap { record in
            coverage.backlog(of: record).flatMap { isBehind || $0.detail != nil ? (record.archive, $0) : nil }
        }
        var report = try listing(identity ?? Identity()).report
        for (archive, gap) in backlogs {
            guard let index = report.coverage?.firstIndex(where: { $0.archive == archive }) else { continue }
            report.coverage?[index].losses.append(gap)
        }
        return report
    }

    func listing(_ identity: Identity) throws(ArchiveError) -> (report: NodeReport, files: [ListedFile]) {
        var report = NodeReport(
            node: node, instance: identity.instance, cluster: identity.cluster, isCore: identity.isCore,
            time: rules.environment.runtime.read().wall)
        let oldest = handles.compactMap { $0.status().oldestAge }.max() ?? .zero
        // A shard may hold rows for a moment.
        report.completeUntil -= Int64(oldest / .milliseconds(1)) + 100
        let (records, files) = try rules.environment.coverage.records(around: store.files)
        report.coverage = records
        report.hasBrokenRules = coverage.hasBrokenRules
        report.setFiles(files.map(\.entry))
        report.archives = try store.states()
        return (report, files)
    }

    // MARK: Searches

    /// On Linux this concerns only the calling thread.
    static func lowerThreadPriority() { setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, 10) }

    /// On the calling thread.
    func run(_ scan: FileScan) throws(ArchiveError) -> FileScan.Result {
        try scan.run(in: SearchSources(store, targets: scan.isObject ? uploadTargets : [:], connect: connect))
    }

    /// - Parameter scope: nil for the node's own files.
    func search<Value: Sendable>(_ scope: SearchScope?, _ body: @escaping @Sendable (SearchSources) throws -> Value)
        throws(ControlError) -> Value
    {
        let (outcome, done) = (Outcome<Value>(), DispatchSemaphore(value: 0))
        let targets = uploadTargets
        try workers.submit { [self] in
            Self.lowerThreadPriority()
            let sources = SearchSources(store, scope: scope, targets: targets, resources: resources(), connect: connect)
            let result = Result { try body(sources) }.mapError(ControlError.init)
            outcome.value.withLock { $0 = result }
            done.signal()
        }
        done.wait()
        guard let result = outcome.value.withLock({ $0 }) else { preconditionFailure("The search has ended.") }
        return try result.get()
    }

    func objects(of archive: String, in target: UploadTarget, for filter: ArchiveFilter, token: Int)
        throws(ArchiveError) -> [FileEntry]
    {
        try listings.files(of: archive, in: target, for: filter, token: token) { () throws(ArchiveError) in
            try connect(target)
        }
    }

    func unlistedObjects(
        of archive: String, in target: UploadTarget, for filter: ArchiveFilter, _ coverage: SearchCoverage
    )
        throws(ArchiveError) -> [FileEntry]
    {
        try listings.unlistedFiles(of: archive, in: target, for: filter) {
            coverage.unlistedFiles(of: archive, for: filter, besides: $0)
        } connect: { () throws(ArchiveError) in
            try connect(target)
        }
    }

    private func connect(_ target: UploadTarget) throws(ArchiveError) -> any ObjectStorage {
        try S3Client(target.forReading) { [self] in isStopped.load(ordering: .relaxed) }
    }

    /// Cancels the requests to buckets.
    func beginStop() { isStopped.store(true, ordering: .relaxed) }

    func stop() { workers.stop() }

    private final class Outcome<Value: Sendable>: Sendable {
        let value = Mutex<Result<Value, ControlError>?>(nil)
    }
}
