package import RowQueue

/// A sink at one moment, as one node sees it.
package struct SinkStatus: Sendable {
    package typealias State = QueueHealth.Connection

    package let name: String
    package let type: String
    /// That of the other senders, if this node has no failure of its own.
    package internal(set) var state = State.connecting
    /// Whether only a probe has found ``state``, and no delivery.
    package internal(set) var isProbed = false
    /// See ``SinkDefinition/unavailability``.
    package internal(set) var unavailability: String?
    /// Of this node's worker.
    package internal(set) var counters = SinkCounters()
    /// Of the rows that ``counters`` has as queued or in flight.
    package internal(set) var bufferedBytes = 0
    /// The rows without an outcome on all nodes.
    package internal(set) var clusterRows = 0
    /// The cores that send the replicated rows; none outside a cluster.
    package internal(set) var senders: [String] = []
    package internal(set) var limiter: QueueHealth.Limiter?
    /// Of the oldest row on this node.
    package internal(set) var oldestAge: Duration?
    /// The trace records that an archive has written, which ``counters`` leaves out.
    var writtenRecords = 0
    /// Rows and trace records.
    package var receivedFrames: Int { counters.received + writtenRecords }
    /// The time until the next retry or probe; nil if none is scheduled.
    package internal(set) var nextAttempt: Duration?
    /// Holds no secret and no payload.
    package internal(set) var lastError: String?
    package internal(set) var lastErrorAge: Duration?
    /// Why a row has last failed or expired, whatever errors have followed.
    package internal(set) var lossCause: String?
    /// Since its last failure, it has been idle for long, or a test request has succeeded.
    package internal(set) var areFailuresOutdated = false
    /// Its rows take at least half of its share of the budget, or of `buffer.max_bytes`.
    package internal(set) var isHalfFull = false
    /// It is full, so QoS 1 and 2 messages for its rules are refused.
    package internal(set) var isRefusing = false
    package internal(set) var problems: [QueueHealth.Problem] = []
    /// Its action was removed, or the node is stopping.
    package internal(set) var isDraining = false
    package internal(set) var isDisabled = false
    /// By an operator.
    package internal(set) var isPaused = false
    /// The cause, while a failure that affects all rows pauses the deliveries.
    package internal(set) var faultPause: String?
    /// The rows that have failed permanently since the last one was delivered.
    package internal(set) var refusedRows = 0
    /// How many requests may be in flight at this moment.
    package internal(set) var concurrencyLimit = 1
    /// Whether a write may have several rows.
    package internal(set) var isBatched = false
    /// Whether its action has `reply`.
    package internal(set) var replies = false
    /// Nil for a sink that sends no requests.
    package internal(set) var deliveries: DeliveryLog?
    package internal(set) var rules: [(ruleID: String, counters: SinkCounters)] = []

    package var sender: String? { senders.first }
    package var id: String { "\(type):\(name)" }
}

extension SinkStatus {
    /// Of a disabled action, which has no worker.
    package init(disabled queue: ActionQueue) {
        let id = queue.action.id
        self.init(name: String(id.drop { $0 != ":" }.dropFirst()), type: String(id.prefix { $0 != ":" }))
        state = .stopped
        isDisabled = true
        isPaused = queue.isPaused
        clusterRows = queue.clusterRows
        bufferedBytes = queue.localSize.bytes
        counters.adopt(queue.ownRows + queue.view.unattendedRows, bytes: bufferedBytes)
    }
}
