package import Archive
package import Broker
package import Logging
package import Membership

/// A node's searches, traces, replays and copies of its archives, as its start, stop and leave see them. The module
/// History implements it on top of the control plane. Any thread; the calls may block.
package protocol HistoryService: Sendable {
    /// The operations that other nodes may ask for, beside ``ControlOperations/all``.
    static var operations: [any AnyControlOperation] { get }

    /// - Parameter cluster: nil for a standalone node.
    init(node: BrokerNode, rules: RuleDeployment, cluster: ClusterNode?, dataDirectory: String, logger: Logger)

    var store: ArchiveStore { get }
    /// Whether an archive sends its files to a bucket.
    var uploadsArchives: Bool { get }

    /// Starts copying, and loads the saved replays.
    func start(_ plane: ControlPlane) throws(ControlError)
    /// Resumes the replays that the node's last stop has interrupted.
    func resumeReplays(_ plane: ControlPlane)
    /// Tells the running replays to stop, so that the next start finds them interrupted.
    func interruptReplays()
    /// Cancels the requests to buckets, and waits for the replays and searches.
    /// - Parameter stopPeers: waits for the operations that other nodes have asked for, which may still search.
    func stop(stopPeers: () -> Void)
    /// Gives the last archived rows to another core and to the buckets, and ends copying. Follows ``stop(stopPeers:)``.
    /// - Parameter deadline: nil to hand over nothing.
    func stopArchives(handingOverUntil deadline: ContinuousClock.Instant?)

    /// Whether another core could take this node's files.
    var hasOtherCore: Bool { get }
    /// - Returns: the number of files that no other core has yet, which go on being copied; nil if rows are still queued.
    func handOverBeforeLeaving(until deadline: ContinuousClock.Instant) -> Int?
    /// Follows a `leave`, whether or not it has succeeded.
    func endHandover()
}
