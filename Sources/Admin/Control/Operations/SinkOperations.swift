import Buffers
package import Dispatcher
import RowQueue

/// One node's sinks, which are named as ``SinkNames`` says.
package enum SinkOperations {
    package struct PauseRequest: ControlMessage {
        package var id: String
        package var paused: Bool

        package init(id: String, paused: Bool) {
            self.id = id
            self.paused = paused
        }
    }

    package struct TestRequest: ControlMessage {
        package var id: String
        /// A JSON object.
        package var row: String?

        package init(id: String, row: String? = nil) {
            self.id = id
            self.row = row
        }
    }

    package struct SkipRequest: ControlMessage {
        package var id: String
        /// The `webhook-id` of a failing request; nil for all stuck rows.
        package var webhookId: String?
        /// Nil lets the node also ask the others.
        package var isLocal: Bool?

        package init(id: String, webhookId: String?, isLocal: Bool? = nil) {
            self.id = id
            self.webhookId = webhookId
            self.isLocal = isLocal
        }
    }

    package struct RetryRequest: ControlMessage {
        package var id: String
        /// Nil lets the node also ask the others.
        package var isLocal: Bool?

        package init(id: String, isLocal: Bool? = nil) {
            self.id = id
            self.isLocal = isLocal
        }
    }

    package struct Retried: ControlMessage {
        package var id: String
        /// Those that were waiting for a retry.
        package var rows: Int
        /// An operator has paused it, so nothing is sent until it is resumed.
        package var paused: Bool
        /// The nodes that have not answered; nil if there is none.
        package var missingNodes: [String]?
    }

    package struct ResendRequest: ControlMessage {
        package var id: String
        /// Of a request in this node's delivery log.
        package var webhookId: String

        package init(id: String, webhookId: String) {
            self.id = id
            self.webhookId = webhookId
        }
    }

    package struct Skipped: ControlMessage {
        package var id: String
        /// Their `webhook-id`s.
        package var skipped: [String]
        /// The nodes that have not answered; nil if there is none.
        package var missingNodes: [String]?
    }

    package struct TestResult: ControlMessage {
        @Nullable package var request: RequestRecord?
        package var response: AttemptRecord
    }

    static let all: [any AnyControlOperation] = [
        list, resetCounters, show, summaries, deliveries, pause, retry, skip, test, resend,
    ]

    package struct ListRequest: ControlMessage {
        /// Has the sinks that have had nothing to send connect to their receivers, so that a later answer has their state.
        package var probes: Bool?

        /// Adds the disabled actions that have rows.
        package var includesDisabled: Bool?

        package init(probes: Bool? = nil, includesDisabled: Bool? = nil) {
            self.probes = probes
            self.includesDisabled = includesDisabled
        }
    }

    package static let list = ControlOperation<ListRequest, [SinkRecord]>.query("sinks.list") {
        plane, caller, request in
        if request.probes == true { for sink in plane.rules.active.runtime.sinks { sink.probe() } }
        plane.rules.active.settle()
        let disabled = request.includesDisabled == true ? disabledQueues(plane).filter { $0.clusterRows > 0 } : []
        return (plane.rules.active.sinkStatuses + disabled.map(SinkStatus.init)).map { record($0, plane, caller) }
    }

    package static let show = ControlOperation<Target, SinkRecord>.query("sinks.show") { plane, caller, sink in
        plane.rules.active.settle()
        var record = record(try status(sink.id, plane), plane, caller)
        record.metrics = plane.baselines.sinceReset(
            "sink:\(record.id)", instance: instance(of: record.id, plane), record.metrics)
        return record
    }

    /// On this node.
    package static let resetCounters = ControlOperation<Target, Done>.change("sinks.reset-metrics", audit: \.id) {
        plane, caller, sink in
        plane.rules.active.settle()
        let record = record(try status(sink.id, plane), plane, caller)
        plane.baselines.reset("sink:\(record.id)", instance: instance(of: record.id, plane), to: record.metrics)
        return Done()
    }

    /// An action that is deleted and created again has another queue.
    private static func instance(of id: String, _ plane: ControlPlane) -> Int {
        let queue = plane.rules.active.runtime.queues.queues.first { !$0.isRemoved && $0.action.id == id }
        return queue.map { ObjectIdentifier($0).hashValue } ?? 0
    }

    /// This node's share of ``SinkSummary``.
    package static let summaries = ControlOperation<SinkSummary.Query, [SinkSummary.Part]>.query("sinks.summaries") {
        plane, caller, query in try SinkSummary.parts(query, plane, caller)
    }

    /// The newest first.
    package static let deliveries = ControlOperation<Target, [AttemptRecord]>.query("sinks.deliveries") {
        plane, caller, target in
        let sink = try status(target.id, plane)
        guard let log = sink.deliveries else {
            throw ControlError(.rejected, "\(ShortForm.naming(sink.id)) sends no requests")
        }
        return log.attempts.map { AttemptRecord(logged: $0, caller) }
    }

    package static let pause = ControlOperation<PauseRequest, PauseRequest>.change(
        "sinks.pause", audit: { "\($0.id) \($0.paused)" }
    ) { plane, _, request in
        let queue = try disabledQueue(request.id, plane) ?? sink(request.id, plane).queue
        let id = queue.action.id
        // The first batch after a pause then has all acknowledged rows.
        if !request.paused { plane.rules.active.settle() }
        guard plane.rules.active.runtime.queues.setPaused(request.paused, queue) else {
            throw ControlError(
                .unavailable,
                "\(request.id) is \(request.paused ? "paused" : "resumed") on this node, but a majority of the cores has not confirmed it\n"
                    + "Next: sluice ctl cluster status; the other nodes follow when there is a quorum")
        }
        return PauseRequest(id: id, paused: request.paused)
    }

    /// Ends every delay that a failure has caused.
    package static let retry: ControlOperation<RetryRequest, Retried> = ControlOperation<RetryRequest, Retried>.change(
        "sinks.retry", audit: \.id
    ) {
        plane, caller, request in
        let sink = try sink(request.id, plane)
        let rows = try sink.retry()
        let others = try plane.gather(
            retry, RetryRequest(id: sink.id, isLocal: true), as: caller, on: request.isLocal == true ? [] : plane.others
        )
        return Retried(
            id: sink.id, rows: others.values.reduce(rows) { $0 + $1.rows }, paused: sink.queue.isPaused,
            missingNodes: others.missingNodes.isEmpty ? nil : others.missingNodes)
    }.with(peerTimeout: .seconds(4))

    /// Makes failing rows dead letters, so that the rows behind them are sent.
    package static let skip: ControlOperation<SkipRequest, Skipped> = ControlOperation<SkipRequest, Skipped>.change(
        "sinks.skip", audit: { "\($0.id) \($0.webhookId ?? "")" }
    ) { plane, caller, request in
        let sink = try sink(request.id, plane)
        var ids = try sink.skip(request.webhookId)
        let isDone = request.isLocal == true || request.webhookId != nil && !ids.isEmpty
        let others = try plane.gather(
            skip, SkipRequest(id: sink.id, webhookId: request.webhookId, isLocal: true), as: caller,
            on: isDone ? [] : plane.others)
        ids += others.values.flatMap(\.skipped)
        let missing = others.missingNodes
        guard !ids.isEmpty else {
            let what = request.webhookId.map { "no failing request with the webhook-id \($0)" } ?? "no stuck row"
            let unknown = missing.isEmpty ? "" : ", but \(missing.joined(separator: ", ")) did not answer"
            throw ControlError(
                missing.isEmpty ? .notFound : .unavailable,
                "\(request.id) has \(what)\(unknown)\nNext: name a webhook-id that sluice ctl actions deliveries '\(request.id)' shows as a retry"
            )
        }
        return Skipped(id: sink.id, skipped: ids, missingNodes: missing.isEmpty ? nil : missing)
    }.with(peerTimeout: .seconds(4))

    /// Sends one real request. A refusal by the receiver is a result, not an error.
    package static let test = ControlOperation<TestRequest, TestResult>.change("sinks.test", audit: \.id) {
        plane, caller, request in
        try sendTest(sink(request.id, plane), row: request.row, caller)
    }

    /// Sends a logged request's row once more, with the same `webhook-id`. It is not queued and not retried.
    package static let resend = ControlOperation<ResendRequest, TestResult>.change(
        "sinks.resend", audit: { "\($0.id) \($0.webhookId)" }
    ) { plane, caller, request in
        let (sent, attempt) = try sink(request.id, plane).resend(request.webhookId)
        return TestResult(request: sent.map(RequestRecord.init), response: AttemptRecord(attempt, caller))
    }

    static func sendTest(_ worker: SinkHandle, row: String?, _ caller: Caller) throws(SinkFailure) -> TestResult {
        let (request, attempt) = try worker.sendTest(row: row ?? sampleRow)
        return TestResult(request: request.map(RequestRecord.init), response: AttemptRecord(attempt, caller))
    }

    private static let sampleRow =
        #"{"clientid":"sluice-test","event":"message.publish","payload":"{\"test\":true}","qos":0,"topic":"sluice/test"}"#

    private static func record(_ sink: SinkStatus, _ plane: ControlPlane, _ caller: Caller) -> SinkRecord {
        SinkRecord(sink, rates: sink.isDraining ? .zero : plane.monitor.rates("sink:\(sink.id)"), caller)
    }

    /// Also of a removed sink that is still delivering.
    package static func status(_ name: String, _ plane: ControlPlane) throws(ControlError) -> SinkStatus {
        let named = plane.rules.active.runtime.sinks.filter { $0.id == name }
        if let found = named.first(where: { !$0.queue.isRemoved }) ?? named.first { return found.status() }
        if let queue = disabledQueue(name, plane), queue.clusterRows > 0 { return SinkStatus(disabled: queue) }
        return try sink(name, plane).status()
    }

    private static func disabledQueues(_ plane: ControlPlane) -> [ActionQueue] {
        plane.rules.active.runtime.queues.queues.filter { !$0.isRemoved && !$0.action.isEnabled }
    }

    private static func disabledQueue(_ name: String, _ plane: ControlPlane) -> ActionQueue? {
        let found = SinkNames.find(name, among: plane.rules.active.sinkDescriptions)
        return found.count == 1 ? disabledQueues(plane).first { $0.action.id == found[0].id } : nil
    }

    static func sink(_ name: String, _ plane: ControlPlane) throws(ControlError) -> SinkHandle {
        let active = plane.rules.active
        if let sink = active.runtime.sink(name) { return sink }
        let described = try SinkNames.one(name, among: active.sinkDescriptions)
        guard let sink = active.runtime.sink(described.id) else {
            throw ControlError(
                .notFound,
                "\(name) is not running: " + (described.isEnabled ? "it could not start" : "it is disabled"))
        }
        return sink
    }
}
