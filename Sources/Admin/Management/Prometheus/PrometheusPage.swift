import Control

/// The pages for Prometheus. Labels name rules, sinks and nodes, never topics, clients or users, which are unbounded.
enum PrometheusPage: String, CaseIterable {
    /// Counters as `sluice_…_total`, gauges as `sluice_…`. The others have EMQX's names, for its Grafana boards.
    case own
    case stats
    case auth
    case dataIntegration = "data_integration"

    private enum Mode: String {
        case node, aggregated = "all_nodes_aggregated", unaggregated = "all_nodes_unaggregated"
    }

    var path: String { self == .own ? "/metrics" : "/api/v5/prometheus/\(rawValue)" }

    var summary: String {
        switch self {
        case .own, .stats: "The broker's metrics for Prometheus"
        case .auth: "Authentication and authorization metrics"
        case .dataIntegration: "Rule, action and connector metrics"
        }
    }

    func reply(_ plane: ControlPlane, mode name: String?) throws -> HTTPReply {
        guard let mode = Mode(rawValue: self == .own ? "node" : name ?? "node") else {
            throw ControlError(.invalid, "mode must be node, all_nodes_aggregated or all_nodes_unaggregated")
        }
        let reports = try plane.gather(
            MetricOperations.report, Empty(), as: .local("prometheus"), on: mode == .node ? [plane.nodeName] : nil
        ).requiringAnswer()
        var writer = MetricWriter(hasOwnNames: self == .own)
        for report in reports.values {
            if mode == .unaggregated { writer.commonLabels = [("node", report.node)] }
            if self == .own { writer.addProcess(report) }
            if self == .own || self == .stats { writer.addBroker(report) }
            if self == .own || self == .auth { writer.addAccess(report) }
            if self != .auth { writer.addRules(report) }
            if self == .own { writer.addDeliveries(report) }
            if self == .own { writer.addPayloads(report.payloads) }
            if self == .own, let log = report.sessionLog { writer.addSessionLog(log, of: report.node) }
        }
        writer.commonLabels = []
        if self == .own {
            writer.addHealth(try plane.run(HealthOperations.verdicts, HealthQuery(), as: .local("prometheus")))
            let queues = try plane.gather(QueueOperations.here, Empty(), as: .local("prometheus"), on: [plane.nodeName])
            for list in queues.values { writer.addQueues(list) }
            // A shard that does not answer leaves the gauge out, and the rest of the page in place.
            let counts = try plane.gather(
                HealthOperations.subscribers, Empty(), as: .local("prometheus"), on: [plane.nodeName])
            for (state, count) in counts.values.joined().sorted(by: { $0.key < $1.key }) {
                writer.add("subscribers.health", .gauge, count, [("state", state)])
            }
        }
        if mode != .node { writer.add("scrape.missing_nodes", .gauge, reports.missingNodes.count) }
        return .text(writer.page.text, type: PrometheusText.contentType)
    }
}

/// Writes the values of reports under Prometheus names.
private struct MetricWriter {
    let hasOwnNames: Bool
    var commonLabels: PrometheusText.Labels = []
    var page = PrometheusText()

    /// Of rules and sinks: what goes down again.
    private static let gauges: Set<String> = ["actions.queued", "queuing", "queuing_bytes", "inflight"]
    /// Every node has the same value, so an aggregated page does not add them up.
    private static let shared: Set<String> = [
        "retained.count", "retained.max", "cluster.nodes_running", "cluster.nodes_stopped", "rules.count",
        "actions.count", "connectors.count",
        "authn.users_count", "authz.rules_count", "banned.count",
    ]

    mutating func add(_ key: String, _ kind: PrometheusText.Kind, _ value: Int, _ labels: PrometheusText.Labels = []) {
        add(key, kind, number: Double(value), labels)
    }

    private mutating func add(
        _ key: String, _ kind: PrometheusText.Kind, number: Double, _ labels: PrometheusText.Labels = []
    ) {
        var name = (key.hasPrefix("process.") ? "" : hasOwnNames ? "sluice_" : "emqx_") + key.replacing(".", with: "_")
        if hasOwnNames, kind == .counter, !name.hasSuffix("_total") { name += "_total" }
        let isFlag = key.hasSuffix(".status") || key.hasSuffix(".enable")
        page.add(name, kind, help: MetricHelp.text(key), commonLabels + labels, number) {
            isFlag ? min($0, $1) : Self.shared.contains(key) ? max($0, $1) : $0 + $1
        }
    }

    private mutating func add(_ key: String, _ flag: Bool, _ labels: PrometheusText.Labels = []) {
        add(key, .gauge, flag ? 1 : 0, labels)
    }

    mutating func addProcess(_ report: MetricsReport) {
        add("build_info", true, [("node", report.node), ("version", report.version)])
        add("uptime_seconds", .gauge, number: Double(report.uptimeMs) / 1000)
        if let seconds = report.host.cpuSeconds { add("process.cpu_seconds", .counter, number: seconds) }
        for (key, value) in [
            ("resident_memory_bytes", report.host.residentMemory), ("open_fds", report.host.openFiles),
            ("max_fds", report.host.maxFiles),
        ] {
            if let value { add("process.\(key)", .gauge, value) }
        }
        if let taken = report.snapshotsTaken { add("cluster.snapshots_taken", .counter, taken) }
        if let installed = report.snapshotsInstalled { add("cluster.snapshots_installed", .counter, installed) }
        if let paused = report.pausedMs { add("cluster.paused_seconds", .counter, number: Double(paused) / 1000) }
        if let sync = report.syncMs { add("cluster.sync_seconds", .gauge, number: Double(sync) / 1000) }
        add("rules.config.last_reload_successful", report.rulesLoaded)
        add("rules.config.last_success_timestamp_seconds", .gauge, report.rulesLoadedAt)
        add("rules.config.generation", .gauge, report.rulesGeneration, [("node", report.node)])
    }

    mutating func addBroker(_ report: MetricsReport) {
        for (key, value) in report.gauges.sorted(by: <) { add(key, .gauge, value) }
        for (key, value) in report.counters.sorted(by: <) { add(key, .counter, value) }
        for (id, counts) in report.refusals.sorted(by: { $0.key < $1.key }) {
            for (kind, count) in counts.sorted(by: <) {
                add("listener.refusals", .counter, count, [("id", id), ("kind", kind)])
            }
        }
        add("alarms.active", .gauge, report.activeAlarms)
        add("cluster.nodes_running", .gauge, report.runningNodes)
        add("cluster.nodes_stopped", .gauge, report.stoppedNodes)
        guard !hasOwnNames else { return }
        add("packets.connect", .counter, report.counters["packets.connect.received"] ?? 0)
        if let used = report.host.residentMemory { add("vm.used_memory", .gauge, used) }
        if let total = report.host.totalMemory { add("vm.total_memory", .gauge, total) }
    }

    mutating func addSessionLog(_ log: SessionLogRecord, of node: String) {
        add("session_log.has_leader", log.leader != nil)
        add("session_log.is_leader", log.leader == node)
        add("session_log.failed", log.failure != nil)
        add("session_log.voters", .gauge, log.voters.count)
        add("session_log.unconfirmed_bytes", .gauge, log.unconfirmedBytes)
        if let applied = log.applied { add("session_log.applied_entries", .gauge, applied) }
        if let lag = log.lag { add("session_log.lag_entries", .gauge, lag) }
    }

    mutating func addAccess(_ report: MetricsReport) {
        let chains = [
            ("authn", "id", "success", "failed", report.deciders.authentication),
            ("authz", "type", "allow", "deny", report.deciders.authorization),
        ]
        for (chain, label, allowed, denied, records) in chains {
            for record in records {
                let labels = [(name: label, value: record.id)]
                add("\(chain).enable", true, labels)
                add("\(chain).status", record.problem == nil, labels)
                let total = record.allowed + record.denied + record.unmatched
                for (key, value) in [
                    ("total", total), (allowed, record.allowed), (denied, record.denied), ("nomatch", record.unmatched),
                ] {
                    add("\(chain).\(key)", .counter, value, labels)
                }
            }
        }
        add("authn.users_count", .gauge, report.users)
        add("authz.rules_count", .gauge, report.accessRules)
        add("banned.count", .gauge, report.bans)
    }

    mutating func addRules(_ report: MetricsReport) {
        add("rules.count", .gauge, report.rules.count)
        for rule in report.rules {
            add("rule.enable", rule.enable, [("id", rule.id)])
            addCounters(
                "rule",
                hasOwnNames
                    ? rule.metrics : rule.emqxMetrics.filter { $0.key != "actions.dropped" && $0.key != "errors" },
                id: rule.id)
        }
        add("actions.count", .gauge, report.sinks.count)
        for sink in report.sinks {
            add("action.enable", true, [("id", sink.id)])
            add("action.status", sink.status == "connected", [("id", sink.id)])
            addCounters("action", hasOwnNames ? sink.metrics : sink.emqxMetrics, id: sink.id)
        }
        add("connectors.count", .gauge, report.connectors.count)
        for connector in report.connectors {
            add("connector.enable", connector.isEnabled, [("id", connector.id)])
            add("connector.status", connector.isConnected, [("id", connector.id)])
        }
    }

    mutating func addDeliveries(_ report: MetricsReport) {
        for sink in report.sinks where !sink.draining {
            let labels = [(name: "id", value: sink.id)]
            add("action.paused", sink.paused, labels)
            guard let requests = sink.requests else { continue }
            add("action.concurrency_limit", .gauge, sink.concurrencyLimit, labels)
            for (name, count) in requests.responses.sorted(by: <) {
                add("action.responses", .counter, count, labels + [("class", name)])
            }
            page.addHistogram(
                "sluice_action_request_duration_seconds", help: "Duration of a sink's requests.", labels,
                bounds: requests.bounds,
                counts: requests.buckets, sum: requests.totalSeconds)
        }
        for source in report.sources {
            add("source.status", source.status == "connected", [("id", source.id)])
            add("source.received", .counter, source.received, [("id", source.id)])
            add("source.dropped", .counter, source.dropped, [("id", source.id)])
            add("source.sessions_lost", .counter, source.sessionsLost, [("id", source.id)])
        }
        add("dead_letters", .gauge, report.deadLetters["count"] ?? 0)
        add("dead_letters.bytes", .gauge, report.deadLetters["bytes"] ?? 0)
        for reason in ["expired", "over_limit", "over_rule_limit", "unstored"] {
            add("dead_letters.dropped", .counter, report.deadLetters[reason] ?? 0, [("reason", reason)])
        }
    }

    mutating func addQueues(_ list: QueueList) {
        for budget in list.budgets {
            if let bytes = budget.freeBytes { add("queues.free_bytes", .gauge, bytes) }
            if let rows = budget.freeRows { add("queues.free_rows", .gauge, rows) }
        }
        if let sessions = list.sessions {
            add("queues.sessions", .gauge, sessions.count)
            add("queues.session_messages", .gauge, sessions.messages)
        }
        // The fullest session and the fullest broadcast stand for the others, without their names.
        var seen: Set<QueueRecord.Kind> = []
        for queue in list.queues {
            guard !queue.isOfSessions || seen.insert(queue.kind).inserted else { continue }
            let labels = [
                ("kind", queue.kind.rawValue), ("id", queue.isOfSessions ? "fullest" : queue.id),
                ("scope", queue.node == nil ? "cluster" : "node"),
            ]
            for (key, value) in [
                ("rows", Double(queue.rows)), ("dead_letters", Double(queue.deadLetters)),
                ("bytes", Double(queue.bytes)), ("capacity_bytes", queue.capacityBytes.map { Double($0) }),
                ("oldest_age_seconds", queue.oldestAgeMs.map { Double($0) / 1000 }),
                ("growth_bytes_per_second", queue.growthBytesPerSecond),
                ("full_in_seconds", queue.fullInMs.map { Double($0) / 1000 }),
            ] {
                if let value { add("queue.\(key)", .gauge, number: value, labels) }
            }
        }
    }

    mutating func addPayloads(_ checks: [PayloadCheckRecord]) {
        for check in checks {
            addCounters(
                "payload", ["checked": check.checked, "invalid": check.invalid, "rejected": check.rejected],
                id: check.id)
        }
    }

    mutating func addHealth(_ report: HealthReport) {
        for entry in report.verdicts {
            let health = entry.health
            add(
                "\(entry.kind.rawValue).health", true,
                [("id", entry.id), ("state", health.state.rawValue), ("reason", health.reason)])
        }
    }

    private mutating func addCounters(_ object: String, _ metrics: [String: Int], id: String) {
        for (key, value) in metrics.sorted(by: <) {
            add("\(object).\(key)", Self.gauges.contains(key) ? .gauge : .counter, value, [("id", id)])
        }
    }
}
