import Archive
import Control
import Logging
import RuleSets
import Streams

/// Gives the readers of streams the cluster's archives. Any thread. [ADR-0075]
final class ClusterStreams: StreamSource {
    private let plane: ControlPlane
    private let link: StreamLink
    private let logger: Logger
    /// A reader has one step in them at most, so `max_readers` bounds their queues.
    private let steps = WorkerPool("stream-read", threads: 2, queued: .max)
    private let bucketSteps = WorkerPool("stream-bucket", threads: 4, queued: .max)

    init(_ plane: ControlPlane, logger: Logger) {
        self.logger = logger
        self.plane = plane
        link = StreamLink(plane)
        link.serve()
    }

    /// After the subscriptions have been closed.
    func stop() {
        steps.stop()
        bucketSteps.stop()
        link.stop()
    }

    var streams: [StreamDefinition] { plane.rules.active.streams }
    var members: [String] { plane.members }
    var now: Int64 { plane.node.runtime.read().wall }

    func status(of stream: String, on node: String, reply: @escaping @Sendable (LaneStatus?) -> Void) {
        link.status(of: stream, on: node, reply: reply)
    }

    func map(of stream: StreamDefinition, excluding silent: Set<String>, bucketSince: Int64?) throws -> StreamMap {
        var filter = ArchiveFilter()
        filter.archive = stream.name
        filter.since = bucketSince
        let request = ArchiveInventory.Request(filter: filter, settles: false, checksFiles: true)
        let inventory = try ArchiveInventory(
            request, plane, .local("stream"), excluding: silent, listsObjects: bucketSince != nil)
        if case .failed = inventory.coverage.buckets[stream.name] {
            throw ArchiveError((inventory.notes.damage + inventory.notes.warnings).joined(separator: "; "))
        }
        let uploads = plane.archive.uploadTargets[stream.name] != nil
        return StreamMapper(stream, inventory, reader: plane.nodeName, lacksBucket: uploads && bucketSince == nil).map
    }

    func run(_ scan: FileScan, on node: String?, isLive: Bool) throws -> FileScan.Result {
        try link.run(scan, on: node, isLive: isLive)
    }

    func submit(readsBucket: Bool, _ step: @escaping @Sendable () -> Void) {
        // It fails only when the node stops or has no thread left.
        do throws(ControlError) {
            try (readsBucket ? bucketSteps : steps).submit {
                LocalArchive.lowerThreadPriority()
                step()
            }
        } catch { logger.warning("Cannot read a stream.", metadata: ["error": "\(error)"]) }
    }
}
