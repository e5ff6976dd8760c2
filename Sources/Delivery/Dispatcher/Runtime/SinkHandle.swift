package import RowQueue
package import RuleEngine

/// One version of a running action, as rules and operators use it. Its counters and rows outlast it. Any thread.
package final class SinkHandle: Sendable {
    let version: SinkVersion
    let control: WorkerControl
    let injector: RowInjector
    let deliveries: DeliveryLog
    package let queue: ActionQueue
    private let inbox: SinkInbox

    /// Whether its rows are in a log until they have their outcome.
    package let isStored: Bool
    /// Whether they go to the shared log, if there is one.
    package let mayReplicate: Bool
    /// Whether a QoS 1 or 2 message is refused while its rows cannot be replicated.
    package let requiresReplication: Bool
    /// `on_full: block`.
    package let blocks: Bool

    init(_ version: SinkVersion, _ control: WorkerControl, _ deliveries: DeliveryLog) {
        self.version = version
        self.control = control
        self.deliveries = deliveries
        queue = control.queue
        inbox = control.inbox
        injector = RowInjector(version, inbox, queue, runtime: control.runtime)
        isStored = version.settings.isStored
        mayReplicate = version.settings.replicates
        requiresReplication = version.settings.requiresReplication
        blocks = version.settings.onFull == .block
    }

    package var name: String { version.definition.name }
    package var type: String { version.definition.type }
    package var id: String { version.definition.id }
    /// See ``SinkDefinition/archiveKey``.
    package var archiveKey: UInt64 { version.definition.archiveKey }

    // MARK: Rules

    /// The use of this sink by a rule. Its counters are the same for the same id, place and generation.
    /// - Parameters:
    ///   - place: tells several uses by one rule apart.
    ///   - generation: changes with the rule, so that its counters begin at zero.
    package func use(
        ruleID: String, undefinedAs: JSON.UndefinedEncoding = .text, payloadEncoding: PayloadEncoding = .auto,
        jsonTextOutputs: Set<String>? = nil, fieldLists: FieldListOutputs = FieldListOutputs(), place: Int = 0,
        generation: Int = 0, hasErrorAction: Bool = false
    ) -> RuleUse {
        let index = inbox.withBuffer { $0.uses.index(of: UseKey(ruleID: ruleID, place: place, generation: generation)) }
        return RuleUse(
            ruleID: ruleID, undefinedAs: undefinedAs, payloadEncoding: payloadEncoding,
            jsonTextOutputs: jsonTextOutputs, fieldLists: fieldLists, hasErrorAction: hasErrorAction, index: index)
    }

    /// For rows that a replay gives to the sink without a rule.
    package var replayUse: RuleUse { injector.use(ruleID: "replay", undefinedAs: .text, payloadEncoding: .auto) }

    /// The payload formats of the active rule set.
    package var payloads: PayloadCatalog { version.format.catalog.current }

    /// For a rule's rows that are given to the sink again, and are counted apart from its own.
    package func replayUse(like use: RuleUse) -> RuleUse {
        injector.use(
            ruleID: use.ruleID, undefinedAs: use.undefinedAs, payloadEncoding: use.payloadEncoding,
            jsonTextOutputs: use.jsonTextOutputs, fieldLists: use.fieldLists, hasErrorAction: use.hasErrorAction)
    }

    /// While it is set, no batch waits for more rows.
    package func setUrgent(_ isUrgent: Bool) { control.order { $0.isUrgent = isUrgent } }

    package func counters(of use: RuleUse) -> SinkCounters { inbox.withBuffer { $0.uses[use.index] } }

    /// One for each shard.
    package func makeAppender(nanoseconds: NanosecondCounter? = nil) -> SinkAppender {
        SinkAppender(version, inbox, queue, runtime: control.runtime, nanoseconds: nanoseconds)
    }

    /// Whether ``isCongested`` can be true.
    package var canCongest: Bool { blocks || mayReplicate }

    /// Whether the publishers of its rules are to wait: the buffer is full with `on_full: block`, or the shared log is behind.
    package var isCongested: Bool {
        blocks && control.isFull || mayReplicate && queue.holdsPublishers
    }

    /// Whether it blocks, and its buffer is so far beyond its bound that publishers are to wait before their messages.
    package var isOverfull: Bool { blocks && (inbox.isOverfull || inbox.isBeyondShare || queue.isOverfull) }

    /// Whether QoS 1 and 2 messages are refused because its queue is full. See ``FullQueues/version``.
    package var isFull: Bool { version.settings.onFull == .refuse && control.isFull }

    /// Whether QoS 1 and 2 messages are refused because its rows cannot be replicated.
    package var refusesRows: Bool { requiresReplication && queue.refusesRows }

    /// Whether they have to wait until earlier rows are in the shared log.
    package var delaysRows: Bool { requiresReplication && queue.isMoving }

    /// Whether rows that must be replicated would overtake the node's own, which are on their way or cannot be read.
    package var wouldReorderRows: Bool { delaysRows || refusesRows && !queue.isSharedLogRefusing }

    /// A rule gives it the starts or ends of connections.
    package func noteConnectionEvents() { if mayReplicate { queue.noteConnectionEvents() } }

    /// Whether the node's own rows have yet to move into the shared log.
    package var isMovingRows: Bool { mayReplicate && queue.hasRowsToMove }

    /// It is true while the node's own buffer has rows that would move into a cluster's shared log.
    package var hasMovableRows: Bool { mayReplicate && queue.ownRows > 0 }

    /// In bytes. A replay leaves half of the buffer to live traffic.
    package var roomForReplay: Int { min(version.settings.maxBytes, queue.share.bytes) / 2 - injector.heldBytes }

    /// Makes ``roomForReplay`` count the appender's new rows at once, although the shared log reports them later. Before
    /// the appender stores them.
    package func noteReplayedRows(of appender: SinkAppender) {
        if mayReplicate, queue.isReplicated { injector.noteUnseen(bytes: appender.pendingBytes) }
    }

    // MARK: Operators

    /// See ``Sink/controls``.
    package var controls: (any Sendable)? { control.controls }

    /// Has an idle sink find out whether its receiver is there, for a later ``status()``.
    package func probe() {
        guard !queue.isConnectedElsewhere else { return }
        if control.report.health.connection == .connecting { control.order { $0.wantsProbe = true } }
    }

    /// Sends one request for a row, a JSON object. Blocks.
    package func sendTest(row: String) throws(SinkFailure) -> (request: RequestPreview?, attempt: DeliveryAttempt) {
        guard !version.definition.responseClasses.isEmpty else { throw SinkFailure("\(id) sends no requests") }
        return try send(TestCall(row: row, version.format, runtime: control.runtime))
    }

    /// Sends the row of a request in the delivery log once more, as the action is configured at this moment. Blocks.
    package func resend(_ webhookID: String) throws(SinkFailure) -> (request: RequestPreview?, attempt: DeliveryAttempt)
    {
        guard let attempt = deliveries.attempts.first(where: { $0.id.text == webhookID.lowercased() }) else {
            throw SinkFailure("this node's delivery log has no request with the webhook-id \(webhookID)")
        }
        return try send(TestCall(repeating: attempt, ruleID: queue.action.rules.first ?? "", version.format))
    }

    private func send(_ test: TestCall) throws(SinkFailure) -> (request: RequestPreview?, attempt: DeliveryAttempt) {
        if let reason = version.definition.unavailability { throw SinkFailure(reason) }
        control.order { $0.tests.append(test) }
        guard let answer = test.answer.wait(seconds: 120, on: control.runtime) else {
            throw SinkFailure("the request did not complete in 120 s")
        }
        return (test.request, try answer.get())
    }

    /// Makes failing rows dead letters. Blocks.
    /// - Parameter id: a request's `webhook-id`; nil for all stuck rows.
    /// - Returns: the `webhook-id`s of the skipped requests.
    package func skip(_ id: String?) throws(SinkFailure) -> [String] {
        let skip = SkipCall(id: id?.lowercased())
        control.order { $0.skips.append(skip) }
        guard let ids = skip.answer.wait(seconds: 10, on: control.runtime) else {
            throw SinkFailure("\(self.id) did not respond in 10 s")
        }
        return ids
    }

    /// Ends every delay that a failure has caused, but not an operator's pause. Blocks.
    /// - Returns: the rows that were waiting for a retry.
    package func retry() throws(SinkFailure) -> Int {
        let answer = WorkerAnswer<Int>()
        control.order { $0.retries.append(answer) }
        guard let rows = answer.wait(seconds: 10, on: control.runtime) else {
            throw SinkFailure("\(id) did not respond in 10 s")
        }
        return rows
    }

    /// Whether its action has `reply`.
    package var replies: Bool { version.definition.reply != nil }

    package func status() -> SinkStatus {
        var status = SinkStatus(name: name, type: type)
        let lease = control.orders.feed?.lease
        let (queued, hasLocalRows, hasAllRows) = inbox.withBuffer { buffer in
            status.counters = buffer.uses.total
            status.rules = buffer.uses.byRule
            status.bufferedBytes = buffer.bytes + buffer.takenBytes
            let hasAllRows = buffer.isCaughtUp && buffer.hasAllRows
            return (buffer.chunks.first?.firstQueuedAt, buffer.scannedEnds != nil, hasAllRows)
        }
        if let index = status.rules.firstIndex(where: { $0.ruleID == RowInjector.recordsRuleID }) {
            // They count while they are queued, but not as archived rows.
            let written = status.rules.remove(at: index).counters.success
            status.counters.ignoreDelivered(written)
            status.writtenRecords = written
        }
        let orders = control.orders
        let report = control.report
        let now = control.runtime.nanoseconds
        status.state = report.health.connection
        status.unavailability = version.definition.unavailability
        if let reason = status.unavailability, status.state != .stopped { status.state = .disconnected(reason: reason) }
        status.limiter = report.health.limiter
        status.problems = report.health.problems
        status.faultPause = report.health.faultPause
        status.refusedRows = report.health.refusedRows
        status.oldestAge = [report.oldest, queued].compactMap { $0 }.min().map { .nanoseconds(max(0, now - $0)) }
        status.nextAttempt = report.nextAttempt.map { .nanoseconds(max(0, $0 - now)) }
        let error = [report.lastError, inbox.renderError].compactMap { $0 }.max { $0.at < $1.at }
        (status.lastError, status.lastErrorAge) = (error?.text, error.map { .nanoseconds(max(0, now - $0.at)) })
        status.areFailuresOutdated = report.failuresEndedAt > max(error?.at ?? .min, report.lastLoss?.at ?? .min)
        status.concurrencyLimit = report.concurrencyLimit
        status.lossCause = [report.lastLoss, inbox.renderError].compactMap { $0 }.max { $0.at < $1.at }?.text
        status.isHalfFull = roomForReplay <= 0
        status.isRefusing = isFull
        status.isBatched = orders.version.settings.batch.isJoined
        status.isDraining = orders.mode != .running || orders.stopAt != nil
        status.isPaused = queue.isPaused
        status.replies = replies
        status.deliveries = version.definition.responseClasses.isEmpty ? nil : deliveries
        // If the lease has changed meanwhile, the counters may belong to either.
        addStoredRows(
            to: &status, hasAll: hasAllRows, hasLocalRows: hasLocalRows,
            lease: orders.feed?.lease === lease ? lease : nil)
        if status.state == .connecting, let probed = report.probed?.state(at: now) {
            status.state = probed
            status.isProbed = true
        }
        if status.state == .connected, awaitsSharedLog { status.state = .connecting }
        return status
    }

    /// Whether it has or may have rows that no node sends at present, so that its last success says nothing.
    private var awaitsSharedLog: Bool {
        mayReplicate && queue.isSharedLogRefusing && (requiresReplication || queue.view.sharedRows != 0)
    }

    /// Adds the rows that the worker does not have at present, and what the other senders say.
    private func addStoredRows(to status: inout SinkStatus, hasAll: Bool, hasLocalRows: Bool, lease: QueueLease?) {
        let hasSharedRows = lease.map { $0.hasShared && $0.slots.isAll } ?? false
        let view = queue.view
        let local = queue.localSize
        let sharedRows = queue.sharedRows
        let taken = status.counters.queuing + status.counters.inflight - status.counters.inMemory
        let missing =
            hasAll ? (hasLocalRows ? 0 : local.rows) : max(0, local.rows + (hasSharedRows ? sharedRows : 0) - taken)
        if missing > 0, status.state != .stopped {
            let bytes = local.bytes / max(1, local.rows) * missing
            status.counters.adopt(missing, bytes: bytes)
            status.bufferedBytes += bytes
        }
        status.clusterRows = status.counters.queuing + status.counters.inflight
        // Unless the worker has all shared rows, its counters may have any part of them, as when its lease has just ended.
        if sharedRows > 0, !hasSharedRows || lease?.isRevoked == true {
            status.clusterRows = max(status.clusterRows, local.rows + status.counters.inMemory + sharedRows)
        }
        status.clusterRows += view.peerRows
        status.counters.adopt(view.unattendedRows, bytes: 0)
        status.senders = queue.isReplicated ? view.senders : []
        guard let remote = view.remote else { return }
        if status.state.reason == nil, remote.connection != .connecting { status.state = remote.connection }
        status.limiter = status.limiter ?? remote.limiter
        status.faultPause = status.faultPause ?? remote.faultPause
        status.refusedRows = max(status.refusedRows, remote.refusedRows)
        status.problems += remote.problems.filter { problem in !status.problems.contains { $0.kind == problem.kind } }
    }
}
