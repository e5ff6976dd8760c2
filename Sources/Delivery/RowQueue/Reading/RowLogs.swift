import Buffers
import Synchronization

/// A node's two logs, as its queues share them. Any thread.
final class RowLogs: Sendable {
    let signal = WorkSignal()
    let streams = LocalStreams()
    let fullQueues = FullQueues()
    let shared: SharedRowLog
    let runtime: any Runtime
    let timeouts: QueueTimeouts
    private let announcedCluster = Atomic<UInt64>(0)

    init(runtime: any Runtime, timeouts: QueueTimeouts) {
        self.timeouts = timeouts
        self.runtime = runtime
        shared = SharedRowLog(signal: signal)
    }

    var local: LocalRowLog { streams.log }

    func log(isShared: Bool) -> any RowLog { isShared ? shared : local }

    /// Whether the node's rules are its cluster's, and their manifest is ahead of all rows that it writes from here on.
    var isAnnounced: Bool {
        let cluster = announcedCluster.load(ordering: .acquiring)
        return cluster != 0 && cluster == shared.clusterID
    }

    /// - Parameter cluster: 0 for none.
    func setAnnounced(in cluster: UInt64) { announcedCluster.store(cluster, ordering: .releasing) }
}
