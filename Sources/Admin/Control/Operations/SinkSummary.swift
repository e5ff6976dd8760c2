import Buffers
import Dispatcher
import RowQueue
import RuleFiles
import RuleSets
import Sinks

/// A sink's definition, with its state and counters over all nodes.
package struct SinkSummary: ControlMessage {
    package var id: String
    package var type: String
    /// What the user calls it.
    package var name: String
    /// The name of the `webhooks` object that made it.
    @Nullable package var webhook: String?
    /// `file:line`, or `API`.
    package var origin: String
    @Nullable package var url: String?
    package var rules: [String]
    package var topics: [String]
    /// The worst of the nodes': `disconnected`, `stopped`, `connected` or `connecting`.
    package var status: String
    @Nullable package var statusReason: String?
    /// False if it or its rule is disabled.
    package var enable = true
    /// On any node.
    package var paused: Bool
    package var problems: [String]
    /// Rows without an outcome, including those in flight.
    package var queued: Int
    @Nullable package var oldestAgeMs: Int?
    /// Until the next retry or probe.
    @Nullable package var nextAttemptMs: Int?
    package var success: Int
    /// The part of `success` for which the statement has affected no row.
    package var unaffected: Int
    package var failed: Int
    package var dropped: Int
    package var retried: Int
    /// Rows received per second.
    package var rate: Double
    /// Rows delivered per second.
    package var deliveredRate = 0.0
    /// Estimated from the histogram of all requests since the sink started, like the next.
    @Nullable package var p50Ms: Double? = nil
    @Nullable package var p99Ms: Double? = nil
    package var deadLetters: Int
    /// The cores that send the replicated rows; nil if there is none.
    package var senders: [String]? = nil
    /// Nil in a node's ``Part``.
    package var health: Health? = nil

    /// All conditions must hold.
    package struct Query: ControlMessage {
        /// As ``SinkNames`` takes it.
        package var id: String?
        package var type: String?
        /// A part of the id, the name, the URL or a rule's id, in any letter case.
        package var search: String?

        package init(id: String? = nil, type: String? = nil, search: String? = nil) {
            self.id = id
            self.type = type
            self.search = search
        }
    }

    /// One node's share.
    package struct Part: ControlMessage {
        var summary: SinkSummary
        /// See ``DeliveryStatistics/buckets``; empty for a sink that sends no requests.
        var buckets: [Int]
    }
}

// MARK: One node

extension SinkSummary {
    private static let maxQueryBytes = 1024

    static func parts(_ query: Query, _ plane: ControlPlane, _ caller: Caller) throws -> [Part] {
        let sinks = try select(query, from: plane.rules.active.sinkDescriptions, caller)
        let statuses = Dictionary(grouping: plane.rules.active.sinkStatuses, by: \.id)
        let deadLetters = try plane.rules.active.runtime.queues.deadLetters.countsBySink()
        let idle = plane.rules.active.runtime.queues.idleRows
        let catalog = plane.rules.editor.catalog
        return sinks.map { sink in
            let owner = sink.owner.flatMap { catalog.entries["rule:\($0)"]?.document }
            let running = statuses[sink.id]?.first { !$0.isDraining }
            var summary = SinkSummary(sink, running, SinkBacklog(running.map { [$0] } ?? []))
            if running == nil { summary.queued = idle[sink.id] ?? 0 }
            summary.enable = sink.isEnabled && !sink.isInDisabledRule
            summary.webhook = owner?.kind == .webhook ? owner?.name : nil
            summary.rate = plane.monitor.rates("sink:\(sink.id)").current
            summary.deliveredRate = plane.monitor.rates("delivered:\(sink.id)").current
            summary.senders = running.flatMap { $0.senders.isEmpty ? nil : $0.senders }
            summary.deadLetters = deadLetters[sink.id] ?? 0
            return Part(summary: summary, buckets: running?.deliveries?.statistics.buckets ?? [])
        }
    }

    private static func select(_ query: Query, from all: [SinkDescription], _ caller: Caller) throws(ControlError)
        -> [SinkDescription]
    {
        guard [query.id, query.type, query.search].allSatisfy({ $0?.utf8.count ?? 0 <= maxQueryBytes }) else {
            throw ControlError(.invalid, "an id, a type and a search must each be at most \(maxQueryBytes) bytes")
        }
        var sinks = try query.id.map { id throws(ControlError) in [try SinkNames.one(id, among: all)] } ?? all
        if let type = query.type, !type.isEmpty {
            let name = SinkRegistry.type(named: type)?.name ?? type
            sinks = sinks.filter { $0.type == name }
        }
        guard let search = query.search?.lowercased(), !search.isEmpty else { return sinks }
        return sinks.filter { sink in
            // Repeated searches would reveal a hidden path.
            let url = caller.seesCredentials ? sink.url : sink.url.map(ViewerRedaction.origin(of:))
            return ([sink.id, SinkNames.displayName(of: sink.id), url ?? ""] + sink.rules).contains {
                $0.lowercased().hasSubstring(search)
            }
        }
    }

    private init(_ sink: SinkDescription, _ running: SinkStatus?, _ backlog: SinkBacklog) {
        let counters = running?.counters ?? SinkCounters()
        let reason: String? =
            switch running?.state {
            case .disconnected(let reason): reason
            case nil: sink.isEnabled ? "the action could not start" : "the action is disabled"
            default: nil
            }
        self.init(
            id: sink.id, type: sink.type, name: SinkNames.displayName(of: sink.id), webhook: nil,
            origin: APIRuleSet.isOrigin(sink.origin) ? "API" : sink.origin, url: sink.url, rules: sink.rules,
            topics: sink.topics, status: (running?.state ?? .stopped).name, statusReason: reason,
            paused: running?.isPaused ?? false, problems: running?.problems.map(\.message) ?? [], queued: backlog.rows,
            oldestAgeMs: backlog.oldestAgeMs, nextAttemptMs: running?.nextAttempt.map { Int($0 / .milliseconds(1)) },
            success: counters.success, unaffected: counters.unaffected, failed: counters.failed,
            dropped: counters.dropped, retried: counters.retried,
            rate: 0, deadLetters: 0)
    }
}

// MARK: All nodes

extension SinkSummary {
    /// A node that has had nothing to send is still `connecting`, which says the least.
    static func severity(of status: String) -> Int {
        ["connecting", "connected", "stopped", "disconnected"].firstIndex(of: status) ?? 0
    }

    /// One summary per sink, sorted by name.
    package static func merging(_ parts: [Part]) -> [SinkSummary] {
        Dictionary(grouping: parts, by: \.summary.id).values.map { parts in
            var sum = parts[0].summary
            for part in parts.dropFirst() { sum.add(part.summary) }
            let buckets = parts.map(\.buckets).filter { !$0.isEmpty }
            sum.p50Ms = DeliveryStatistics.milliseconds(atQuantile: 0.5, of: buckets)
            sum.p99Ms = DeliveryStatistics.milliseconds(atQuantile: 0.99, of: buckets)
            sum.rate = (sum.rate * 100).rounded() / 100
            sum.deliveredRate = (parts.map(\.summary.deliveredRate).reduce(0, +) * 100).rounded() / 100
            return (key: sum.name.lowercased(), sum: sum)
        }.sorted { ($0.key, $0.sum.id) < ($1.key, $1.sum.id) }.map(\.sum)
    }

    private mutating func add(_ other: SinkSummary) {
        if Self.severity(of: other.status) > Self.severity(of: status) {
            (status, statusReason) = (other.status, other.statusReason)
        }
        paused = paused || other.paused
        senders = senders ?? other.senders
        problems += other.problems.filter { !problems.contains($0) }
        oldestAgeMs = [oldestAgeMs, other.oldestAgeMs].compactMap { $0 }.max()
        nextAttemptMs = [nextAttemptMs, other.nextAttemptMs].compactMap { $0 }.min()
        rate += other.rate
        unaffected += other.unaffected
        for counter in [\Self.queued, \.success, \.failed, \.dropped, \.retried, \.deadLetters] {
            self[keyPath: counter] += other[keyPath: counter]
        }
    }
}
