package import Broker
package import Cluster
import Sinks

/// The node's counters for Prometheus. They are served where `prometheus.listen` says.
///
/// | path | |
/// | --- | --- |
/// | `/metrics` | counters as `sluice_…_total`, gauges as `sluice_…` |
/// | `/api/v5/prometheus/stats` | as `emqx_…`, so that boards made for EMQX show them |
///
/// Labels are names of rules and sinks: no topics, clients or users, of which there may be any number.
package struct PrometheusPages: TextPages {
    private enum Names { case own, emqx }

    private let node: BrokerNode
    private let rules: RuleManager
    private let cluster: ClusterNode?

    /// - Parameter cluster: nil for a node on its own.
    package init(_ node: BrokerNode, _ rules: RuleManager, _ cluster: ClusterNode?) {
        self.node = node
        self.rules = rules
        self.cluster = cluster
    }

    package var paths: [String] { ["/metrics", "/api/v5/prometheus/stats"] }

    package func answer(_ path: String) -> TextAnswer? {
        switch path {
        case "/metrics": TextAnswer(type: PrometheusText.contentType, text: text(.own))
        case "/api/v5/prometheus/stats": TextAnswer(type: PrometheusText.contentType, text: text(.emqx))
        default: nil
        }
    }

    private func text(_ names: Names) -> String {
        var page = PrometheusText()
        func add(
            _ name: String, _ kind: PrometheusText.Kind, _ value: Int, _ labels: [(name: String, value: String)] = []
        ) {
            let name = PrometheusText.name(name)
            switch names {
            case .own:
                let end = kind == .counter && !name.hasSuffix("_total") ? "_total" : ""
                page.add("sluice_\(name)\(end)", kind, labels, Double(value))
            // The one name that its own page has for what it calls `dropped` elsewhere.
            case .emqx where name == "rule_actions_dropped":
                page.add("emqx_rule_actions_discarded", kind, labels, Double(value))
            case .emqx: page.add("emqx_\(name)", kind, labels, Double(value))
            }
        }
        if names == .own {
            page.add("sluice_build_info", .gauge, [("node", node.name), ("version", node.version)], 1)
            page.add("sluice_uptime_seconds", .gauge, [], Double(node.uptimeMilliseconds) / 1000)
            for figure in ProcessFigures().figures { page.add(figure.name, figure.kind, [], figure.value) }
        }
        for (name, value) in node.statistics { add(name, .gauge, value) }
        for (name, value) in node.metrics { add(name, .counter, value) }
        add("alarms.active", .gauge, node.alarms.activated.count)
        if let (running, stopped) = cluster?.memberCounts {
            add("cluster.nodes_running", .gauge, running)
            add("cluster.nodes_stopped", .gauge, stopped)
        }
        if names == .own, let snapshots = cluster?.logSnapshots {
            add("cluster.snapshots_taken", .counter, Int(clamping: snapshots.taken))
            add("cluster.snapshots_installed", .counter, Int(clamping: snapshots.installed))
        }
        if names == .own {
            let summary = rules.summary
            add("rules.config.last_reload_successful", .gauge, summary.lastFailure == nil ? 1 : 0)
            add("rules.config.last_success_timestamp_seconds", .gauge, summary.lastSuccess)
            add("rules.config.generation", .gauge, summary.generation, [("node", node.name)])
        }
        let statuses = rules.ruleStatuses
        add("rules.count", .gauge, statuses.count)
        for rule in statuses {
            for (name, value) in rule.metrics {
                add("rule.\(name)", Self.levels.contains(name) ? .gauge : .counter, value, [("id", rule.id)])
            }
        }
        let sinks = rules.sinkStatuses
        add("actions.count", .gauge, sinks.count)
        for sink in sinks {
            let labels = [(name: "id", value: sink.id)]
            add("action.status", .gauge, sink.state == .connected ? 1 : 0, labels)
            for (name, value) in sink.counters.named {
                add("action.\(name)", Self.levels.contains(name) ? .gauge : .counter, value, labels)
            }
        }
        if names == .own { addDeliveries(of: sinks, to: &page) }
        return page.text
    }

    private func addDeliveries(of sinks: [SinkStatus], to page: inout PrometheusText) {
        for sink in sinks where !sink.isDraining {
            let labels = [(name: "id", value: sink.id)]
            page.add("sluice_action_paused", .gauge, labels, sink.isPaused ? 1 : 0)
            guard let statistics = sink.deliveries?.statistics else { continue }
            page.add("sluice_action_concurrency_limit", .gauge, labels, Double(sink.concurrencyLimit))
            for (name, count) in statistics.statusClasses {
                page.add("sluice_action_responses_total", .counter, labels + [("class", name)], Double(count))
            }
            page.addHistogram(
                "sluice_action_request_duration_seconds", labels,
                bounds: DeliveryStatistics.bounds.map { Double($0) / 1e6 },
                counts: statistics.buckets, sum: Double(statistics.totalMicroseconds) / 1e6)
        }
        let (size, losses) = (rules.runtime.deadLetters.size, rules.runtime.deadLetters.losses)
        page.add("sluice_dead_letters", .gauge, [], Double(size.count))
        page.add("sluice_dead_letters_bytes", .gauge, [], Double(size.bytes))
        for (reason, count) in [
            ("expired", losses.expired), ("over_limit", losses.overLimit), ("unstored", losses.unstored),
        ] {
            page.add("sluice_dead_letters_dropped_total", .counter, [("reason", reason)], Double(count))
        }
    }

    /// Of rules and sinks: what goes down again.
    private static let levels: Set<String> = ["actions.queued", "queuing", "queuing_bytes", "inflight"]
}
