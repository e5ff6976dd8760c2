import Archive
import Broker
import Buffers
import Streams
import Topics

/// Makes a ``StreamMap`` of what the nodes and the bucket have. It does no I/O.
struct StreamMapper {
    /// Milliseconds by which a copy's last write may follow its last row.
    private static let copyDelay: Int64 = 5000

    private let stream: StreamDefinition
    private let inventory: ArchiveInventory
    private let reader: String
    private let lacksBucket: Bool

    /// - Parameter lacksBucket: the archive has a bucket, which the inventory has not listed.
    init(_ stream: StreamDefinition, _ inventory: ArchiveInventory, reader: String, lacksBucket: Bool) {
        self.stream = stream
        self.inventory = inventory
        self.reader = reader
        self.lacksBucket = lacksBucket
    }

    var map: StreamMap {
        let nodeGaps = nodeGaps
        let records = inventory.reports.flatMap { $0.coverage ?? [] }.filter { $0.archive == stream.name }
        let revision = Set(records.map(\.periods)).hashValue
        return StreamMap(lanes: lanes, unlistedUntil: lacksBucket ? uploadedUntil : nil, recordingRevision: revision) {
            [stream, coverage = inventory.coverage, lacksBucket] filter in
            nodeGaps + Self.gaps(of: filter, in: stream, coverage, lacksBucket: lacksBucket)
        }
    }

    private func createdAt(_ report: NodeReport) -> Int64 {
        report.coverage?.first { $0.archive == stream.name }?.nodeCreatedAt ?? 0
    }

    /// The bucket may have files that retention has deleted from the disks, and those of nodes that are down or earlier.
    private var uploadedUntil: Int64 {
        let offloaded = (inventory.reports + inventory.absent).compactMap { $0.archives[stream.name]?.offloadedUntil }
        return (offloaded + inventory.absent.map(\.time) + inventory.reports.map(createdAt)).max() ?? 0
    }

    private var lanes: [Lane] {
        let held = inventory.reports.flatMap { report in report.files.map { Lane.Holder($0, on: report.node) } }
        let holders = Dictionary(
            grouping: held + inventory.objects.map { Lane.Holder($0, on: nil) }, by: \.entry.name.node)
        return Set(holders.keys + inventory.reports.map(\.node) + inventory.silent).map { node in
            let running = inventory.reports.first { $0.node == node }
            let last = inventory.absent.filter { $0.node == node }.max { $0.time < $1.time }
            let state: Lane.State = running != nil ? .running : inventory.silent.contains(node) ? .down : .left
            return Lane(
                node: node, state: state, createdAt: (running ?? last).map(createdAt) ?? 0,
                holders: holders[node] ?? [],
                unreachable: state == .down ? last.map(inventory.remainingFiles) ?? [] : [], reader: reader)
        }
    }

    /// The rows of a member that is down are delivered when it returns.
    private var nodeGaps: [StreamGap] {
        let gaps = inventory.plan(reader: reader, avoiding: []).plan.gaps
        let reported = gaps.map { gap in
            let mayReturn = inventory.silent.contains(gap.node) && (gap.until == nil || gap.cause == .noCopy)
            return StreamGap(
                mayReturn ? "node_down" : "node_lost", since: max(1, gap.since), until: gap.until.map { $0 + 1 })
        }
        // A node that has only just fallen silent is not among the absent ones yet, so its copies have to tell.
        let unreported = inventory.silent.filter { node in
            !inventory.absent.contains { $0.node == node && $0.endedAt == nil }
        }
        return reported
            + unreported.map { node in
                let copied = inventory.reports.flatMap(\.files).filter { $0.name.node == node }.map(\.latest).max()
                return StreamGap("node_down", since: max(1, (copied ?? 0) - Self.copyDelay), until: nil)
            }
    }

    /// A filter is narrowed to the recorded topics, since it narrows the stream and asks for no more.
    private static func gaps(
        of filter: String?, in stream: StreamDefinition, _ coverage: SearchCoverage, lacksBucket: Bool
    )
        -> [StreamGap]
    {
        var topics = stream.topics
        if let filter {
            topics = topics.compactMap { FilterRelation.intersection($0, filter) }
            if topics.isEmpty { topics = [filter] }
        }
        var wanted = ArchiveFilter()
        wanted.archive = stream.name
        wanted.sources = .init(filters: topics, events: [])
        let check = coverage.check(wanted)
        // An archive that samples its messages is meant to.
        let gaps = (check.gaps + check.hints.filter { $0.cause == .notStarted }).filter {
            $0.cause != .selective && ($0.cause != .bucketNotSearched || !lacksBucket)
        }
        return gaps.map { gap in
            let isBeforeFirstFile = [.notStarted, .retention, .otherBucket, .bucketNotSearched].contains(gap.cause)
            return StreamGap(gap.cause.rawValue, since: isBeforeFirstFile ? 0 : gap.since ?? 1, until: gap.until)
        }.uniqued()
    }
}
