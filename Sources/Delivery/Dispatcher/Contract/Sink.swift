package import RowQueue

/// Where rows go. Queueing, replication, batching, retries, dead letters and counters are its worker's job. Confined to its
/// worker's thread. [ADR-0037]
package protocol Sink: AnyObject {
    /// Retried with backoff while it throws.
    func open() throws(SinkFailure)
    /// Calls `completion` once, at once or later. The batch's rows are valid until then.
    func write(_ batch: SinkBatch, completion: WriteCompletion)
    /// Cancels the writes, whose completions are not called. It may still end rows that have their answer. Also called if
    /// ``open()`` has failed.
    func close()

    /// A limit on concurrent writes besides the worker's. It may change between writes.
    var maxInflight: Int { get }
    /// The factor by which a batch may exceed its limits, at most ``BatchSettings/maxGrowth``.
    var batchGrowth: Int { get }
    /// What keeps it from taking rows faster, if it knows that better than the worker.
    var limiter: QueueHealth.Limiter? { get }
    /// Work that is due by time alone, such as a sync.
    /// - Parameter now: monotonic nanoseconds, like the result.
    /// - Returns: when to be called again; nil if there is no need.
    func tick(now: Int64) -> Int64?
    /// False if only a write or a probe shows whether the receiver is there.
    var connectsOnOpen: Bool { get }
    /// The state of a connection that it keeps without rows; nil if it keeps none.
    var idleState: QueueHealth.Connection? { get }
    /// Connects without sending anything, and calls `completion` with the reason for a failure.
    func probe(completion: @escaping (String?) -> Void)
    /// An operator wants a retry at once, so it forgets the delays that it keeps itself.
    func endBackoff()
    /// What other threads may use to control it.
    var controls: (any Sendable)? { get }
}

extension Sink {
    package func open() throws(SinkFailure) {}
    package func close() {}
    package var maxInflight: Int { .max }
    package var batchGrowth: Int { 1 }
    package var limiter: QueueHealth.Limiter? { nil }
    package func tick(now: Int64) -> Int64? { nil }
    package var connectsOnOpen: Bool { true }
    package var idleState: QueueHealth.Connection? { nil }
    package func probe(completion: @escaping (String?) -> Void) { completion(nil) }
    package func endBackoff() {}
    package var controls: (any Sendable)? { nil }
}

package struct WriteOutcome: Sendable, Equatable {
    package let verdict: Verdict
    /// So many rows from the batch's beginning have arrived, whatever the verdict says of the others.
    package let delivered: Int
    /// The positions of those among them that have not, in ascending order.
    package let except: [Int]
    /// Those exceptions that are not to be retried, and why. The verdict applies to the others.
    package let refusal: Refusal?
    /// Which of the rows that remain has caused the verdict.
    package var culprit = Culprit.all

    package enum Culprit: Sendable, Equatable {
        /// The verdict applies to each of them.
        case all
        /// One of them may have caused it, so even a `permanent` verdict applies only to a row that has it alone.
        case unknownRow
        /// The verdict applies to the row at this position, and the others have not been tried.
        case row(Int)
    }

    /// For a batch that ``SinkBatch/isInterrupted``. It says nothing about the rows that have not ended.
    package static let interrupted = WriteOutcome(.retryable(reason: "the write was interrupted"))

    package struct Refusal: Sendable, Equatable {
        /// In ascending order.
        let rows: [Int]
        let reason: String

        package init(rows: [Int], reason: String) {
            self.rows = rows
            self.reason = reason
        }
    }

    package init(_ verdict: Verdict, delivered: Int = 0, except: [Int] = [], refusal: Refusal? = nil) {
        self.verdict = verdict
        self.delivered = delivered
        self.except = except
        self.refusal = refusal
    }

    /// Rows that are in neither list have arrived.
    /// - Parameters:
    ///   - rest: positions in the batch, like `refused`.
    ///   - reason: of the refusals.
    package init(_ verdict: Verdict, for rest: [Int], refused: [Int], reason: String, batchCount: Int) {
        if refused.count == batchCount {
            self.init(.permanent(reason: reason))
        } else if rest.count == batchCount {
            self.init(verdict)
        } else {
            self.init(
                rest.isEmpty ? .delivered : verdict, delivered: batchCount, except: (rest + refused).sorted(),
                refusal: refused.isEmpty ? nil : Refusal(rows: refused.sorted(), reason: reason))
        }
    }
}

protocol WriteObserver: AnyObject {
    func finished(_ batch: SinkBatch, _ outcome: WriteOutcome)
    func ended(_ rows: [Int], of batch: SinkBatch, refusal: String?)
    func startedFollowUp()
    func requestTick()
}

/// Ends one write. Unlike a closure, it needs no allocation.
package struct WriteCompletion {
    let observer: any WriteObserver
    let batch: SinkBatch

    package func callAsFunction(_ outcome: WriteOutcome) { observer.finished(batch, outcome) }

    /// Ends some rows while the write continues, so that they are counted at once and are not sent again if it is cancelled.
    /// They keep their positions and stay valid, and the write's outcome must say the same of them.
    /// - Parameters:
    ///   - rows: positions in the batch. Those that have ended already are ignored.
    ///   - refusal: why they are dead letters; nil if they have arrived.
    package func end(_ rows: [Int], refusal: String? = nil) {
        if !rows.isEmpty { observer.ended(rows, of: batch, refusal: refusal) }
    }

    /// The write continues with another request, which counts against the rate limit.
    package func noteFollowUp() { observer.startedFollowUp() }

    /// The write continues, and the time for ``Sink/tick(now:)`` has changed.
    package func requestTick() { observer.requestTick() }
}
