import Archive
import Broker
import Buffers
import Control
import Logging
import Membership
import Sinks
import Synchronization

/// Keeps each archive file on several nodes of a cluster. A thread runs a round every second. Any thread. [ADR-0038]
final class ArchiveCopier: Sendable {
    enum Handover {
        /// - isComplete: all rows are in files.
        case stopping(isComplete: Bool)
        case leaving
    }

    private struct State {
        var instance: String?
        var isFinal = false
        var isHandedOver = false
        /// It outlasts a `leave` that was refused for files without a copy, so that copying goes on for the next one.
        var leavesUntil: ContinuousClock.Instant?
        var isStopped = false
        var lastFailure: String?
        /// The warnings about `copies` that apply and have been logged.
        var warnings: Set<String> = []
        var thread: NamedThread?
    }

    private let reports: ReportBook
    private let archive: LocalArchive
    private let cluster: ClusterNode
    private let link: CopyLink
    private let logger: Logger
    private let state = Mutex(State())
    /// Held for a round.
    private let rounds: Mutex<CopyRounds>
    private let sleeper = Monitor()

    init(_ archive: LocalArchive, cluster: ClusterNode, alarms: AlarmTable, logger: Logger) {
        self.archive = archive
        self.cluster = cluster
        self.logger = logger
        reports = ReportBook(
            folder: cluster.options.role == .core ? archive.store.copies.root + "/.reports" : nil,
            time: cluster.runtime, logger: logger)
        link = CopyLink(cluster, reports: reports)
        rounds = Mutex(CopyRounds(archive, reports, link, alarms: alarms))
    }

    func start() throws(ControlError) {
        link.serve(report: { [self] in try listing().report }, receive: { [self] in try receive($0) })
        let thread = try NamedThread(
            "archive-copier", orThrow: { _ in ControlError(.failed, "cannot start a thread") }
        ) {
            [self] in
            while !state.withLock({ $0.isStopped }) {
                let isBehind = round(deadline: nil)?.isBehind ?? false
                sleeper.withLock {
                    if !state.withLock({ $0.isStopped }) { sleeper.wait(milliseconds: isBehind ? 50 : 1000) }
                }
            }
        }
        state.withLock { $0.thread = thread }
    }

    func stop() {
        sleeper.withLock {
            state.withLock { $0.isStopped = true }
            sleeper.wakeAll()
        }
        state.withLock { $0.thread.take() }?.join()
        link.stop()
    }

    var identity: LocalArchive.Identity {
        .init(
            instance: state.withLock { $0.instance } ?? "", cluster: String(cluster.store.state.clusterID, radix: 16),
            isCore: cluster.options.role == .core)
    }

    /// The last reports of the nodes that are down or gone.
    var absent: [NodeReport] {
        let members = members
        return reports.absent(cluster: members.cluster, running: members.all.intersection(members.linked))
    }

    /// Whether another core could take this node's files.
    var hasOtherCore: Bool { members.cores.contains { $0 != cluster.options.name } }

    // MARK: Stopping and leaving

    /// Sends until another core has each of the node's files, nothing more can be sent, or the deadline. The cores then have
    /// its last report.
    /// - Returns: the number of files that no other core has.
    func handOver(_ handover: Handover, until deadline: ContinuousClock.Instant) -> Int {
        state.withLock { state in
            switch handover {
            case .stopping(let isComplete):
                state.isFinal = isComplete
                // A replicant that stops leaves the cluster.
                if cluster.options.role == .replicant { state.leavesUntil = deadline + .seconds(600) }
            case .leaving:
                state.isFinal = true
                state.leavesUntil = deadline + .seconds(600)
            }
        }
        let left = hasOtherCore || cluster.options.role == .replicant ? sendAll(until: deadline) : 0
        state.withLock { $0.isHandedOver = left == 0 }
        return left
    }

    private func sendAll(until deadline: ContinuousClock.Instant) -> Int {
        while true {
            guard let outcome = round(deadline: deadline) else { return 1 }
            guard outcome.unprotected > 0, outcome.hasSent, .now < deadline else { return outcome.unprotected }
        }
    }

    /// After a `leave`, whether or not it has succeeded. The node may write rows again.
    func endHandover() {
        let hasLeft = !cluster.hasOthers
        state.withLock { state in
            state.isFinal = false
            if state.isHandedOver || hasLeft { state.leavesUntil = nil }
        }
    }

    // MARK: Rounds

    private var members: CopyRounds.Members {
        let all = cluster.store.state.members.values
        return .init(
            cluster: identity.cluster, all: Set(all.map(\.name)), linked: Set(cluster.alive.keys),
            cores: Set(all.filter { $0.role == .core }.map(\.name)))
    }

    /// Nil if it has failed.
    private func round(deadline: ContinuousClock.Instant?) -> CopyRounds.Outcome? {
        guard cluster.store.state.clusterID != 0 else { return .init() }
        warnOfFewCopies()
        do {
            let outcome = try rounds.withLock { rounds in
                // A node that has never had an archive writes and sends nothing.
                guard
                    try !(Folder.names(in: archive.store.own.root) + Folder.names(in: archive.store.copies.root))
                        .isEmpty
                else { return CopyRounds.Outcome() }
                let (report, files) = try listing()
                return try rounds.run(report, files, members, deadline: deadline)
            }
            state.withLock { $0.lastFailure = nil }
            return outcome
        } catch {
            if state.withLock({ exchange(&$0.lastFailure, with: "\(error)") }) != "\(error)" {
                logger.warning("Cannot copy archive files.", metadata: ["error": "\(error)"])
            }
            return nil
        }
    }

    /// Once for each archive, and again if its `copies` or the quorum change.
    private func warnOfFewCopies() {
        let voters = cluster.store.state.plannedVoters
        let warnings = archive.sinks.map(\.archive.settings).compactMap { settings in
            settings.copies.flatMap { CopyCount.warning(archive: settings.name, copies: $0, voters: voters) }
        }
        let logged = state.withLock { exchange(&$0.warnings, with: Set(warnings)) }
        for warning in warnings where !logged.contains(warning) {
            logger.warning("An archive survives fewer lost cores than the cluster.", metadata: ["reason": "\(warning)"])
        }
    }

    private func listing() throws(ArchiveError) -> (report: NodeReport, files: [ListedFile]) {
        // Before the files, so that a final report has them all.
        let (isFinal, leavesUntil, time) = try state.withLock { state throws(ArchiveError) in
            if state.instance == nil { state.instance = try loadInstance() }
            return (state.isFinal, state.leavesUntil, cluster.runtime.read().wall)
        }
        var listing = try archive.listing(identity)
        // Other nodes keep the latest report, so a final one must be later than any that another thread has begun.
        listing.report.time = isFinal ? time + 1 : time
        listing.report.isFinal = isFinal
        listing.report.defaultCopies = CopyCount.standard(voters: cluster.store.state.plannedVoters)
        listing.report.isLeaving = leavesUntil.map { .now < $0 } ?? false
        return listing
    }

    private func loadInstance() throws(ArchiveError) -> String {
        let path = archive.store.copies.root + "/.instance"
        if let known = try SmallFile.read(path), !known.isEmpty { return String(decoding: known, as: UTF8.self) }
        let instance = String(UInt64.random(in: 1 << 60 ... .max), radix: 16)
        try SmallFile.replace(path, with: Array(instance.utf8))
        return instance
    }

    private func receive(_ chunk: CopyChunk) throws(ArchiveError) -> CopyChunk.Receipt {
        let retention = archive.sinks.map(\.archive.settings).first { $0.name == chunk.name.archive }?.retention
        guard
            try !(retention ?? ArchiveRetention()).isShortOfSpace(
                archive.store.copies.root, after: chunk.remainingBytes)
        else { throw ArchiveError("its disk would have less free space than retention.min_free") }
        return try CopyReceiver(archive.store).receive(chunk)
    }
}
