package import Dispatcher
import FoundationEssentials
import RowQueue

/// A sink with one node's counters, or with their sums.
package struct SinkRecord: ControlMessage {
    package var id: String
    package var type: String
    package var name: String
    package var status: String
    @Nullable package var statusReason: String?
    /// It has been removed, and delivers what it still has.
    package var draining: Bool
    package var paused: Bool
    package var concurrencyLimit: Int
    package var problems: [String]
    /// Short forms of the problems, such as `losing rows`.
    package var flags: [String]
    /// By EMQX's names.
    package var metrics: [String: Int]
    package var rates: Rates
    package var bufferedBytes: Int
    package var oldestAgeMs: Int?
    /// It may quote a row, so a viewer does not get it.
    @Nullable package var lastError: String?
    package var lastErrorAgeMs: Int?
    @Nullable package var lastRefusal: AttemptRecord?
    package var rules: [Use]
    /// Nil for a sink that sends no requests.
    package var requests: Requests?
    /// The rows without an outcome on all nodes.
    package var clusterQueued: Int
    /// The first of ``senders``.
    package var sender: String?
    /// The cores that send the replicated rows; nil if there is none.
    package var senders: [String]?
    /// What keeps queued rows from being sent sooner: `order`, `receiver`, `rate_limit`, `breaker` or `pause`.
    package var limitedBy: String?
    /// The verdict over all nodes, which the command line adds; nil in a node's own answer.
    package var health: Health?
    /// The large parts of its queue, which `actions show` adds.
    package var queues: [QueueRecord]?
    /// The nodes whose counters the sums lack; nil if there is none.
    package var missingNodes: [String]?

    package struct Use: ControlMessage {
        package var id: String
        package var metrics: [String: Int]
    }

    package struct Requests: ControlMessage {
        /// By class: `2xx` to `5xx`, or `none`.
        package var responses: [String: Int]
        /// The upper bounds of the buckets, in seconds.
        package var bounds: [Double]
        /// Not cumulative; the last one has no bound.
        package var buckets: [Int]
        package var totalSeconds: Double
    }

    /// The keys of ``metrics`` in the order in which they are shown.
    package static let metricNames = (SinkCounters().named + SinkCounters().replies.named).map(\.name)
}

extension SinkRecord {
    init(_ sink: SinkStatus, rates: Rates, _ caller: Caller) {
        let requests = sink.deliveries.map(\.statistics).map {
            Requests(
                responses: Dictionary(uniqueKeysWithValues: $0.responses),
                bounds: DeliveryStatistics.bounds.map { Double($0) / 1e6 },
                buckets: $0.buckets, totalSeconds: Double($0.totalMicroseconds) / 1e6)
        }
        func metrics(_ counters: SinkCounters) -> [String: Int] {
            Dictionary(uniqueKeysWithValues: counters.named + (sink.replies ? counters.replies.named : []))
        }
        self.init(
            id: sink.id, type: sink.type, name: sink.name, status: sink.isDisabled ? "disabled" : sink.state.name,
            statusReason: sink.state.reason,
            draining: sink.isDraining,
            paused: sink.isPaused, concurrencyLimit: sink.concurrencyLimit, problems: sink.problems.map(\.message),
            flags: sink.problems.map(\.flag),
            metrics: metrics(sink.counters), rates: rates,
            bufferedBytes: sink.bufferedBytes,
            oldestAgeMs: sink.oldestAge.map { Int($0 / .milliseconds(1)) },
            lastError: caller.seesPayloads ? sink.lastError : nil,
            lastErrorAgeMs: sink.lastErrorAge.map { Int($0 / .milliseconds(1)) },
            lastRefusal: sink.deliveries?.lastRefusal.map { AttemptRecord($0, caller) },
            rules: sink.rules.map { Use(id: $0.ruleID, metrics: metrics($0.counters)) },
            requests: requests, clusterQueued: sink.clusterRows, sender: sink.sender,
            senders: sink.senders.isEmpty ? nil : sink.senders, limitedBy: sink.limiter?.rawValue)
    }
}

/// One request of a webhook. A receiver may echo the payload, so a viewer sees neither `response` nor `location`.
package struct AttemptRecord: ControlMessage {
    /// Milliseconds since 1970.
    package var at: Int
    /// The request's `webhook-id`.
    package var id: String
    @Nullable package var messageId: String?
    package var rows: Int
    package var attempt: Int
    @Nullable package var status: Int?
    /// `delivered`, `refused` or `retry`.
    package var outcome: String
    @Nullable package var error: String?
    @Nullable package var location: String?
    package var response: String
    package var timingsMs: [String: Double]
    /// Of the first row, which may have it from the payload. Only the delivery log has this member and the following
    /// ones, and not for a viewer.
    package var topic: String?
    package var clientid: String?
    package var request: RequestRecord?
    package var requestTruncated: Bool?
    /// The node that sent it; only in a log of several nodes.
    package var node: String?
}

extension AttemptRecord {
    init(logged attempt: DeliveryAttempt, _ caller: Caller) {
        self.init(attempt, caller)
        if caller.seesPayloads { (topic, clientid) = attempt.source }
        let shown = caller.seesPayloads ? attempt.request : nil
        request = shown.map { RequestRecord($0.preview) }
        requestTruncated = shown?.isTruncated ?? false
    }

    package init(_ attempt: DeliveryAttempt, _ caller: Caller) {
        let outcome =
            switch attempt.verdict {
            case .delivered: "delivered"
            case .permanent: "refused"
            case .retryable, .paused, .obstructed: "retry"
            }
        let timings = attempt.timings
        let phases = [
            "resolved": timings.resolved, "connected": timings.connected, "tls": timings.tlsDone,
            "first_byte": timings.firstByte,
            "total": timings.total,
        ]
        self.init(
            at: Int(attempt.time), id: attempt.id.text, messageId: attempt.messageID.text, rows: attempt.rows,
            attempt: attempt.number,
            status: attempt.status, outcome: outcome, error: attempt.verdict.reason,
            location: caller.seesPayloads ? attempt.location : nil,
            response: caller.seesPayloads ? attempt.response : "", timingsMs: phases.mapValues { Double($0) / 1000 })
    }
}

/// With secrets masked.
package struct RequestRecord: ControlMessage {
    package var method: String
    package var url: String
    package var headers: [String: String]
    @Nullable package var body: String?
    /// `utf8` or `base64`.
    package var bodyEncoding: String
}

extension RequestRecord {
    init(_ request: RequestPreview) {
        let text = request.body.flatMap { String(validating: $0, as: UTF8.self) }
        self.init(
            method: request.method, url: request.url, headers: Dictionary(request.headers) { first, _ in first },
            body: text ?? request.body.map { Data($0).base64EncodedString() },
            bodyEncoding: text == nil && request.body != nil ? "base64" : "utf8")
    }
}
