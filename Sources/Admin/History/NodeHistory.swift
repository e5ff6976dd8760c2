package import Archive
package import Broker
package import Control
package import Logging
package import Membership
import Streams
import Synchronization

/// Owns a node's searches, replays, streams and copies of its archives. Any thread. [ADR-0038]
package final class NodeHistory: HistoryService {
    package static let operations: [any AnyControlOperation] = [
        ArchiveOperations.all, ReplayOperations.all, TraceOperations.all, ArchiveFiles.all, ArchiveStatsOperations.all,
    ].flatMap { $0 }

    fileprivate let archive: LocalArchive
    /// Nil on a standalone node, and on one without threads.
    fileprivate let copier: ArchiveCopier?
    fileprivate let jobs: JobTable
    private let handover: ArchiveHandover
    private let isClustered: Bool
    private let node: BrokerNode
    private let logger: Logger
    /// Between the start and the stop of a node with threads.
    private let streams = Mutex<(hub: StreamHub, source: ClusterStreams)?>(nil)

    package init(node: BrokerNode, rules: RuleDeployment, cluster: ClusterNode?, dataDirectory: String, logger: Logger)
    {
        let archive = LocalArchive(node: node.name, rules: rules.active, coverage: rules.coverage) {
            rules.resources
        }
        let copier = (node.hasThreads ? cluster : nil).map {
            ArchiveCopier(archive, cluster: $0, alarms: node.alarms, logger: logger)
        }
        if cluster == nil { archive.store.origins = .init() }
        self.archive = archive
        self.copier = copier
        jobs = JobTable(ReplayStore(dataDirectory: dataDirectory, files: node.files))
        handover = ArchiveHandover(archive: archive, copier: copier, logger: logger)
        isClustered = cluster != nil
        self.node = node
        self.logger = logger
    }

    package var store: ArchiveStore { archive.store }
    package var uploadsArchives: Bool { !archive.uploadTargets.isEmpty }

    // MARK: Starting and stopping

    package func start(_ plane: ControlPlane) throws(ControlError) {
        try copier?.start()
        guard node.hasThreads else { return }
        jobs.load(plane)
        let source = ClusterStreams(plane, logger: logger)
        let hub = StreamHub(source: source, logger: logger)
        streams.withLock { $0 = (hub, source) }
        node.setStreams(hub)
    }

    package func resumeReplays(_ plane: ControlPlane) { jobs.resumeInterrupted(plane) }

    package func interruptReplays() { jobs.interrupt() }

    package func stop(stopPeers: () -> Void) {
        archive.beginStop()
        jobs.stop()
        if let (hub, source) = streams.withLock({ $0.take() }) {
            node.setStreams(nil)
            hub.stop()
            source.stop()
        }
        stopPeers()
        archive.stop()
    }

    package func stopArchives(handingOverUntil deadline: ContinuousClock.Instant?) {
        if let deadline, isClustered || uploadsArchives { handover.beforeStop(until: deadline) }
        copier?.stop()
    }

    // MARK: Leaving

    package var hasOtherCore: Bool { copier?.hasOtherCore == true }

    package func handOverBeforeLeaving(until deadline: ContinuousClock.Instant) -> Int? {
        handover.beforeLeaving(until: deadline)
    }

    package func endHandover() { copier?.endHandover() }
}

/// An operation gets only the control plane, and reaches this module's state through it.
extension ControlPlane {
    var archive: LocalArchive { nodeHistory.archive }
    var archiveCopier: ArchiveCopier? { nodeHistory.copier }
    var jobs: JobTable { nodeHistory.jobs }

    private var nodeHistory: NodeHistory {
        guard let history = history as? NodeHistory else {
            preconditionFailure("A node that runs History's operations is assembled with NodeHistory.")
        }
        return history
    }
}
