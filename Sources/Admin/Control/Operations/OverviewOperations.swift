import Archive
import Broker
import RuleEngine
import Sinks

/// The dashboard's first page. The sums are over the nodes that have answered.
package struct Overview: ControlMessage {
    /// The node that was asked.
    package var node: String
    package var version: String
    /// The node supports rules up to this version.
    package var ruleVersion: Int
    package var cluster: ClusterSummary
    package var missingNodes: [String]
    /// Messages per second: `received`, `sent` and `dropped`; `no_subscribers`; and `lost`, the dropped messages and
    /// deliveries that somebody wanted.
    package var rates: [String: Double]
    package var connections: Int
    package var sessions: Int
    /// Undelivered rows of all sinks except archives.
    package var queued: Int
    @Nullable package var oldestAgeMs: Int?
    package var deadLetters: Int
    /// False if `queued` and `dead_letters` lack the replicated rows, because no node that counts them has answered.
    /// They never have the rows that only one of the `missing_nodes` stores.
    package var isBacklogKnown: Bool
    package var archives: [ArchiveEntry]
    /// The archives that clients may subscribe to.
    package var streams: [StreamEntry]
    /// The active ones, at most 100.
    package var alarms: [AlarmRecord]
    package var nodes: [Node]

    package struct ArchiveEntry: ControlMessage {
        package var name: String
        /// Such as `30d, 1GB`; empty without a limit.
        package var retention: String
        /// The filters of the messages that it records.
        package var topics: [String]
    }

    package struct StreamEntry: ControlMessage {
        /// As in `$stream/<name>`.
        package var name: String
        /// The filters of the messages that it has.
        package var topics: [String]
    }

    /// Sizes are in bytes.
    package struct Node: ControlMessage {
        package var node: String
        package var role: String
        package var version: String
        package var uptimeMs: Int
        package var connections: Int
        package var sessions: Int
        /// Of one core.
        @Nullable package var cpuPercent: Double?
        @Nullable package var memory: Int?
        @Nullable package var memoryTotal: Int?
        /// Of the data directory's file system, like the next.
        @Nullable package var diskFree: Int?
        @Nullable package var diskTotal: Int?
        package var drain: Drain
        /// Null for a node that stores no sessions.
        @Nullable package var sessionLog: SessionLogRecord?
    }

    package struct Drain: ControlMessage {
        package var state: EvacuationPhase
        package var clients: Int
        package var sessions: Int
        package var moved: Int
    }
}

/// These are polled, so they read only counters, and wait for no shard.
package enum OverviewOperations {
    /// One node's share of an ``Overview``.
    private struct Part: ControlMessage {
        var node: Overview.Node
        var rates: [String: Double]
        var queued: Int
        var oldestAgeMs: Int?
        var deadLetters: Int
        var alarms: [AlarmRecord]
        /// See ``SinkBacklog/reporters(_:_:)``.
        var reporters: [String]?
        /// Nil with a single core node. The sums of `queued` and `deadLetters` apply then.
        var share: BacklogShare?

        var isLeading: Bool {
            if let share { return share.replicated != nil }
            return node.sessionLog?.part == "leader" || node.sessionLog?.part == "lone"
        }
    }

    private static let maxAlarms = 100

    static let all: [any AnyControlOperation] = [part]

    /// Waits a second for a node that does not answer.
    package static func overview(_ plane: ControlPlane, as caller: Caller) throws(ControlError) -> Overview {
        var summary: Result<ClusterSummary, ControlError>?
        let gathered = try plane.gather(
            part, Empty(), as: caller,
            meanwhile: { summary = Result { () throws(ControlError) in try ClusterSummary(plane) } })
        let cluster: ClusterSummary
        if let summary { cluster = try summary.get() } else { cluster = try ClusterSummary(plane) }
        let parts = gathered.values
        func sum(_ value: (Part) -> Int) -> Int { parts.reduce(0) { $0 + value($1) } }
        let rates = parts.reduce(into: [String: Double]()) { $0.merge($1.rates, uniquingKeysWith: +) }
        let total = BacklogShare.total(of: parts.map(\.share))
        // Of two leaders, one is outdated.
        let hasLeader = parts.count(where: \.isLeading) == 1 || parts.allSatisfy { $0.node.sessionLog == nil }
        let hasSenders = Set(parts.flatMap { $0.reporters ?? [] }).isDisjoint(with: gathered.missingNodes)
        // A node that is starting or joining may not know yet that rows are replicated.
        let lacksShare = parts.contains { $0.share != nil } && parts.contains { $0.share == nil }
        return Overview(
            node: plane.nodeName, version: plane.version, ruleVersion: RuleVersion.latest.number,
            cluster: cluster,
            missingNodes: gathered.missingNodes, rates: rates.mapValues { ($0 * 100).rounded() / 100 },
            connections: sum(\.node.connections), sessions: sum(\.node.sessions), queued: total?.rows ?? sum(\.queued),
            oldestAgeMs: parts.compactMap(\.oldestAgeMs).max(), deadLetters: total?.deadLetters ?? sum(\.deadLetters),
            isBacklogKnown: hasLeader && hasSenders && !lacksShare,
            archives: archives(plane),
            streams: plane.rules.active.streams.map { .init(name: $0.name, topics: $0.topics) },
            alarms: Array(parts.flatMap(\.alarms).prefix(maxAlarms)), nodes: parts.map(\.node))
    }

    private static let part = ControlOperation<Empty, Part>.query("node.overview") { plane, caller, none in
        let sinks = plane.rules.active.sinkStatuses
        let backlog = SinkBacklog(deliveriesOf: sinks)
        let reporters = SinkBacklog.reporters(plane.node, sinks)
        let alarms = try AlarmOperations.list.body(plane, caller, .init(activated: true))
        return Part(
            node: node(plane), rates: try MetricOperations.current.body(plane, caller, none).rates,
            queued: backlog.rows, oldestAgeMs: backlog.oldestAgeMs,
            deadLetters: plane.rules.active.runtime.queues.deadLetters.size.count,
            alarms: Array(alarms.prefix(maxAlarms)), reporters: reporters,
            share: BacklogShare(plane.rules.active.runtime.queues))
    }.with(peerTimeout: .seconds(1))

    private static func node(_ plane: ControlPlane) -> Overview.Node {
        let (host, disk) = (HostStatus.withoutOpenFiles, HostStatus.disk(of: plane.dataDirectory))
        let drain = plane.evacuation.status
        return Overview.Node(
            node: plane.nodeName, role: plane.role, version: plane.version,
            uptimeMs: Int(plane.node.uptimeMilliseconds), connections: drain.clients, sessions: drain.sessions,
            cpuPercent: plane.monitor.cpuPercent, memory: host.residentMemory, memoryTotal: host.totalMemory,
            diskFree: disk?.free, diskTotal: disk?.total,
            drain: .init(state: drain.phase, clients: drain.clients, sessions: drain.sessions, moved: drain.moved),
            sessionLog: SessionLogRecord(of: plane.node))
    }

    private static func archives(_ plane: ControlPlane) -> [Overview.ArchiveEntry] {
        plane.rules.active.sinkDescriptions.filter {
            $0.type == ArchiveSink.typeName && $0.isEnabled && !$0.isInDisabledRule
        }
        .map {
            .init(
                name: SinkNames.displayName(of: $0.id), retention: $0.retention ?? "",
                topics: $0.topics.filter { !$0.hasPrefix("$events/") })
        }
        .sorted { $0.name < $1.name }
    }
}
