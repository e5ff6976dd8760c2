import Access
import Broker
import Buffers

/// An authenticator or an authorization source, with this node's counts.
package struct DeciderRecord: ControlMessage {
    package var id: String
    /// Why it cannot be reached.
    package var problem: String?
    /// Why a stored row cannot be read, which concerns only that row's clients.
    package var rowProblem: String?
    package var allowed: Int
    package var denied: Int
    package var unmatched: Int
    package var rates: Rates
}

/// Everything that one node reports to Prometheus.
package struct MetricsReport: ControlMessage {
    package var node: String
    package var version: String
    package var uptimeMs: Int
    package var host: HostStatus
    package var gauges: [String: Int]
    package var counters: [String: Int]
    package var activeAlarms: Int
    package var runningNodes: Int
    package var stoppedNodes: Int
    package var snapshotsTaken: Int?
    package var snapshotsInstalled: Int?
    /// Since the start. Nil without a cluster, like the next.
    package var pausedMs: Int?
    package var syncMs: Int?
    package var sessionLog: SessionLogRecord?
    package var rulesGeneration: Int
    package var rulesLoaded: Bool
    /// Seconds since 1970.
    package var rulesLoadedAt: Int
    package var rules: [RuleRecord]
    package var sinks: [SinkRecord]
    package var sources: [SourceRecord]
    package var connectors: [ConnectorState]
    package var deadLetters: [String: Int]
    package var deciders: MetricOperations.Deciders
    package var users: Int
    package var accessRules: Int
    package var bans: Int
    /// Without their errors.
    package var payloads: [PayloadCheckRecord]
    /// The refusals are counted by listener and kind.
    package var refusals: [String: [String: Int]]

    package struct ConnectorState: ControlMessage {
        package var id: String
        package var isEnabled: Bool
        package var isConnected: Bool
    }
}

package enum MetricOperations {
    package struct History: ControlMessage {
        package var seconds: Int

        package init(seconds: Int) {
            self.seconds = seconds
        }
    }

    package struct Current: ControlMessage {
        package var rates: [String: Double]
        package var gauges: [String: Int]
        package var uptimeMs: Int
    }

    package struct Deciders: ControlMessage {
        package var authentication: [DeciderRecord]
        package var authorization: [DeciderRecord]
    }

    static let all: [any AnyControlOperation] = [statistics, counters, history, current, deciders, report]

    package static let statistics = ControlOperation<Empty, [String: Int]>.query("broker.stats") { plane, _, _ in
        Dictionary(uniqueKeysWithValues: plane.node.statistics)
    }

    package static let counters = ControlOperation<Empty, [String: Int]>.query("broker.metrics") { plane, _, _ in
        Dictionary(uniqueKeysWithValues: plane.node.metrics)
    }

    package static let history = ControlOperation<History, [MonitorSample]>.query("monitor.history") {
        plane, _, request in
        guard (0...1 << 32).contains(request.seconds) else {
            throw ControlError(.invalid, "the period is out of range")
        }
        return plane.monitor.samples(since: Int(plane.node.runtime.read().wall) - request.seconds * 1000)
    }.unredacted

    package static let current = ControlOperation<Empty, Current>.query("monitor.current") { plane, _, _ in
        Current(
            rates: Dictionary(
                uniqueKeysWithValues: MetricSampler.messageKeys.map { ($0, plane.monitor.rates($0).current) }),
            gauges: Dictionary(uniqueKeysWithValues: plane.node.statistics),
            uptimeMs: Int(plane.node.uptimeMilliseconds))
    }

    package static let deciders = ControlOperation<Empty, Deciders>.query("access.deciders") { plane, _, _ in
        let statuses = plane.access.access.statuses
        func records(_ kind: ChainKind) -> [DeciderRecord] {
            statuses.filter { $0.kind == kind }.map { entry in
                let counts = entry.counts.totals
                return DeciderRecord(
                    id: (entry.listener.map { "listener:\($0):" } ?? "") + entry.id, problem: entry.problem,
                    rowProblem: entry.rowProblem,
                    allowed: counts.allowed, denied: counts.denied, unmatched: counts.unmatched,
                    rates: plane.monitor.rates(entry.name))
            }
        }
        return Deciders(authentication: records(.authentication), authorization: records(.authorization))
    }

    package static let report = ControlOperation<Empty, MetricsReport>.query("metrics.report") { plane, caller, none in
        let (node, access, summary) = (plane.node, plane.access.access, plane.rules.summary)
        let (letters, members) = (plane.rules.active.runtime.queues.deadLetters, plane.cluster?.memberCounts)
        let (size, losses, snapshots) = (letters.size, letters.losses, plane.cluster?.logSnapshots)
        let sinks = try SinkOperations.list.body(plane, caller, .init())
        let sources = try SourceOperations.list.body(plane, caller, none)
        return MetricsReport(
            node: node.name, version: node.version, uptimeMs: Int(node.uptimeMilliseconds), host: .current,
            gauges: try statistics.body(plane, caller, none), counters: try counters.body(plane, caller, none),
            activeAlarms: node.alarms.activated.count, runningNodes: members?.running ?? 1,
            stoppedNodes: members?.stopped ?? 0,
            snapshotsTaken: snapshots.map { Int(clamping: $0.taken) },
            snapshotsInstalled: snapshots.map { Int(clamping: $0.installed) },
            pausedMs: plane.cluster.map { Int($0.pausedMilliseconds) },
            syncMs: plane.cluster?.syncMilliseconds.map(Int.init(clamping:)),
            sessionLog: SessionLogRecord(of: node),
            rulesGeneration: summary.generation, rulesLoaded: summary.lastFailure == nil,
            rulesLoadedAt: summary.lastSuccess,
            rules: plane.rules.ruleStatuses.map { RuleRecord($0, plane, caller) }, sinks: sinks,
            sources: sources, connectors: connectors(plane, sinks, sources),
            deadLetters: [
                "count": size.count, "bytes": size.bytes, "expired": losses.expired, "over_limit": losses.overLimit,
                "over_rule_limit": losses.overRuleLimit, "unstored": losses.unstored,
            ], deciders: try deciders.body(plane, caller, none), users: access.users.count,
            accessRules: access.rules.count,
            bans: access.bans.list(now: Int64(plane.node.runtime.unixSeconds)).count,
            payloads: try PayloadOperations.here.body(plane, caller, none).map { record in
                var record = record
                record.latestErrors = []
                return record
            },
            refusals: Dictionary(node.listeners.map { ($0.id, $0.refusals.map(RefusalRecord.init).counts) }) {
                first, _ in first
            })
    }

    /// A connector has no connection of its own: it counts as connected unless one of its actions or sources is disconnected.
    private static func connectors(_ plane: ControlPlane, _ sinks: [SinkRecord], _ sources: [SourceRecord])
        -> [MetricsReport.ConnectorState]
    {
        let documents = plane.rules.editor.catalog.entries.values.map(\.document)
        let down = Set(sinks.filter { $0.status == "disconnected" }.map(\.id))
        let failing = Set(
            documents.filter { $0.kind == .action && down.contains($0.typedName) }.compactMap(\.connectorID)
                + sources.filter { $0.status == "disconnected" }.map(\.connector))
        return documents.filter { $0.kind == .connector }.map {
            .init(
                id: $0.typedName, isEnabled: $0.isEnabled, isConnected: $0.isEnabled && !failing.contains($0.typedName))
        }.sorted { $0.id < $1.id }
    }
}
