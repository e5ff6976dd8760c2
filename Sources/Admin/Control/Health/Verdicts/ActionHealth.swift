import Problems
import RowQueue

/// What one node knows about an action.
package struct ActionFacts: ControlMessage {
    /// What commands call it, if that is not its id.
    package var name: String?
    /// False if it or its rule is disabled.
    package var isEnabled = true
    package var isRunning = true
    /// Why it is not running, if the node queues its rows all the same.
    package var unavailability: String?
    /// By an operator.
    package var isPaused = false
    /// Why its receiver takes no rows.
    package var outage: String?
    /// By the kinds of its alarms, their messages.
    package var problems: [String: String] = [:]
    /// Delivered rows, and those that failed or expired.
    package var rows = Outcomes()
    /// Rows that a full buffer has dropped, as failures.
    package var overflows = Outcomes()
    package var lastError: String?
    /// Why a row has last failed or expired. It may quote a row, so a viewer gets only a final refusal.
    package var lossCause: String?
    package var queued = 0
    /// A buffer that has dropped rows counts as full until it is half empty.
    package var isHalfFull = false
    /// This is true while the action's full queue refuses QoS 1 and 2 messages.
    package var isRefusing: Bool?
    package var isRetrying = false
    /// What has kept the oldest row queued for longer than ``maxLag``.
    package var laggingBy: String?
    /// How long its latest successful request took; only while it lags.
    package var requestMs: Int?
    /// Whether it sends several rows at once; only while it lags.
    package var isBatched: Bool?
    /// True while rows are in flight, and one has been queued for more than a second.
    package var awaitsResponse: Bool?
    /// False while nobody counts the replicated rows, or the dead letters cannot be read.
    package var isBacklogKnown = true
    package var deadLetters = 0

    static let maxLag = Duration.seconds(60)
}

extension Health {
    /// For a rule or an action that a node cannot run.
    static let provideMissingValue = String(Alarms.Rules.provideMissingValue.asSentence.dropLast())

    package static func ofAction(_ id: String, _ cluster: ClusterFacts<ActionFacts>) -> Health {
        let name = cluster.all.first?.name ?? id
        return ActionVerdict(name: name, cluster: cluster).verdict.lacking(cluster.missingNodes)
            .mentioning(deadLetters: cluster.all.reduce(0) { $0 + $1.deadLetters }, of: name)
    }
}

private struct ActionVerdict {
    let name: String
    let cluster: ClusterFacts<ActionFacts>

    private var show: String { "sluice ctl actions show '\(name)'" }
    private var queued: Int { cluster.all.reduce(0) { $0 + $1.queued } }
    private var backlog: String { queued == 0 ? "" : queued == 1 ? " 1 row is queued." : " \(queued) rows are queued." }

    /// That of the last failed row on any node.
    private var cause: String? {
        cluster.all.max { $0.rows.failureBefore ?? 0 < $1.rows.failureBefore ?? 0 }?.lossCause
    }

    var verdict: Health {
        guard cluster.all.contains(where: \.isEnabled) else {
            return Health(.disabled, "The action or its rule is disabled." + backlog)
        }
        let trend = Trend(cluster.all.map(\.rows))
        let onNodes = Health.worst(on: cluster, problem)
        guard !cluster.all.contains(where: \.isPaused) else {
            // A pause explains old failures and a backlog, but not rows that are being dropped.
            var verdict =
                Health.worst(on: cluster, fullBuffer) ?? Health(.paused, "An operator has paused it." + backlog)
            verdict.next = "Resume it: sluice ctl actions resume '\(name)'"
            return verdict
        }
        return Health.worst([onNodes, problem(trend), unknownBacklog].compactMap { $0 }) ?? evidence(trend)
    }

    private func problem(_ node: ActionFacts) -> Health? {
        guard node.isEnabled else { return nil }
        if let cause = node.unavailability {
            let others =
                cluster.all.contains(where: \.isRunning) ? ", and another node sends those that are replicated" : ""
            return fullBuffer(node)
                ?? Health(
                    .cannotStart, "\(cause.asSentence) Its rows are queued\(others).", detail: cause,
                    next: Health.provideMissingValue)
        }
        guard node.isRunning else {
            return Health(
                .cannotStart, "The action could not start, so its rows fail.",
                next:
                    "Read the cause in the alarm \(Alarms.rules.incomplete.name): sluice ctl alarms activated --all-nodes"
            )
        }
        if let full = fullBuffer(node) { return full }
        if let outage = node.outage {
            return Health(
                .deliveriesFailing, "Deliveries are failing: \(outage).", detail: outage,
                next: "Fix the receiver or the action's settings: \(show)")
        }
        let alarms = Alarms.actions
        if let refusals = node.problems[alarms.rowsRefused.name] {
            return Health(
                .deliveriesFailing, refusals.asSentence, detail: cause,
                next: alarms.rowsRefused.kind.remedy(forAction: name))
        }
        let nonBlocking = [alarms.rowsLost.name, alarms.repliesFailed.name, alarms.rowsUnaffected.name]
        let blocking = node.problems.filter { !nonBlocking.contains($0.key) }
        if let blocked = blocking.min(by: { $0.key < $1.key }) {
            return Health(
                .rowsBlocked, blocked.value.asSentence, detail: node.lastError,
                next: AlarmKind.named(blocked.key).remedy(forAction: name) ?? "Check the failing requests: \(show)")
        }
        if let replies = node.problems[alarms.repliesFailed.name] {
            return Health(.repliesFailing, replies.asSentence, next: "Check the counters of its replies: \(show)")
        }
        if let unaffected = node.problems[alarms.rowsUnaffected.name] {
            return Health(
                .rowsUnaffected, unaffected.asSentence, next: alarms.rowsUnaffected.kind.remedy(forAction: name))
        }
        if node.isRetrying {
            return Health(
                .retrying, "Rows are waiting for a retry" + (node.lastError.map { ": \($0)." } ?? "."),
                detail: node.lastError, next: "If this lasts, check the receiver: \(show)")
        }
        return lag(node)
    }

    private func lag(_ node: ActionFacts) -> Health? {
        guard let limiter = node.laggingBy else { return nil }
        let batch =
            node.isBatched == true
            ? "" : ", or send several rows per request with batch.max_messages, if the receiver accepts batches"
        // After a restart, old rows wait behind the first request.
        let isUnanswered = node.awaitsResponse == true && node.rows.successBefore == nil
        let (cause, next): (String, String) =
            switch QueueHealth.Limiter(rawValue: limiter) {
            case .order where isUnanswered, .batchSize where isUnanswered:
                ("the receiver has not answered", "Check the receiver")
            case .order:
                (
                    "rows with the same order key, by default one client's rows, are sent one request at a time",
                    "Speed up the receiver, or set order: none if the order does not matter\(batch)"
                )
            case .rateLimit: ("the action has reached its rate_limit", "Raise rate_limit\(batch)")
            case .batchSize:
                (
                    "one batch is sent at a time, and each has the size that the action sets",
                    "Raise or remove batch.max_messages, batch.max_bytes or resource_opts.batch_size"
                )
            case .conflicts:
                (
                    "its transactions conflict with others, so they are small and some are repeated",
                    "Reduce the other writes to these rows of the table; in a cluster, write to one node"
                )
            case .breaker: ("requests have failed, so only probes are sent", "Fix the receiver")
            case .pause: ("the action is paused", "Resume it")
            case .receiver, nil: ("the receiver does not keep up", "Speed up the receiver\(batch)")
            }
        let duration = node.requestMs.map { " The latest successful request took \($0) ms." } ?? ""
        return Health(
            .fallingBehind, "Rows have been queued for more than a minute: \(cause).\(duration)",
            next: "\(next): \(show)")
    }

    private func fullBuffer(_ node: ActionFacts) -> Health? {
        let isDropping = node.overflows.recentFailures > 0 && node.isHalfFull
        let isHolding = node.problems[Alarms.actions.publishersHeld.name] != nil
        guard isDropping || isHolding || node.isRefusing == true else { return nil }
        let effect =
            node.isRefusing == true
            ? "QoS 1 and 2 messages are refused" + (isDropping ? ", and other rows are dropped" : "")
            : isDropping ? "rows are dropped" : "publishers are paused"
        return Health(
            .bufferFull, "The buffer is full, so \(effect)" + (node.outage.map { ": \($0)." } ?? "."),
            detail: node.outage, next: "Fix or speed up the receiver, or \(Alarms.Actions.raiseCapacity): \(show)")
    }

    private func problem(_ trend: Trend) -> Health? {
        var lost = cluster.all.reduce(0) { $0 + $1.overflows.recentFailures }
        var causes = lost > 0 ? ["the buffer was full"] : []
        switch trend {
        case .failing:
            return Health(
                .deliveriesFailing, "The latest rows have all failed" + (cause.map { ": \($0)." } ?? "."),
                detail: cause, next: "Fix the receiver or the action's settings: \(show)")
        case .mixed(let failures):
            lost += failures
            if let cause { causes.append(cause) }
        case .untried, .succeeding, .unconfirmed: break
        }
        guard lost > 0 else { return nil }
        return Health(
            .rowsLost,
            "\(lost) recent \(lost == 1 ? "row was" : "rows were") not delivered"
                + (causes.isEmpty ? "." : ": \(causes.joined(separator: "; "))."),
            detail: causes.last, next: "Check the failed and dropped rows: \(show)")
    }

    private var unknownBacklog: Health? {
        guard cluster.all.contains(where: { !$0.isBacklogKnown }) else { return nil }
        return Health(
            .backlogUnknown, "Its queued rows or dead letters cannot be counted.",
            next: "Check the core nodes and their disks: sluice ctl cluster status")
    }

    /// Dead letters outlast a restart, which forgets the outcomes. A success that was read with a failure may follow it.
    private var isUntestedSinceDeadLetters: Bool {
        let failure = cluster.all.compactMap(\.rows.failureBefore).max() ?? .min
        return cluster.all.contains { $0.deadLetters > 0 }
            && !cluster.all.contains { $0.rows.successBefore.map { $0 >= failure } ?? false }
    }

    private var deadLetters: Health {
        let hasFailed = cluster.all.contains { $0.rows.failureBefore != nil }
        let since = hasFailed ? "one failed" + (cause.map { " (\($0))" } ?? "") : "it was started or edited"
        let scope = cluster.nodes.count > 1 ? " --all-nodes" : ""
        return Health(
            .deadLetters, "No row has been delivered since \(since)." + backlog, detail: hasFailed ? cause : nil,
            next: "Fix the cause of the dead letters and replay them, or purge them: "
                + "sluice ctl dlq show\(scope) --action '\(name)'")
    }

    private func evidence(_ trend: Trend) -> Health {
        switch trend {
        case .succeeding: Health(.working, "The latest rows were delivered.")
        case _ where cluster.all.contains { $0.awaitsResponse == true }:
            Health(
                .awaitingResponse, "Rows were sent, and the action is waiting for a response." + backlog,
                next: "If this lasts, check the receiver: \(show)")
        case _ where isUntestedSinceDeadLetters: deadLetters
        case .untried: Health(.noTraffic, "No row has been delivered since it was started or edited." + backlog)
        case .unconfirmed, .mixed, .failing:
            Health(.unconfirmed, "A row failed earlier, and no later delivery shows that the action works." + backlog)
        }
    }
}
