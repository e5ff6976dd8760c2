package import RowQueue

/// Where rows go. Queueing, replication, batching, retries, dead letters and counters are its worker's job. Confined to its
/// worker's thread. [ADR-0037]
package protocol Sink: AnyObject {
    /// Retried with backoff while it throws.
    func open() throws(SinkFailure)
    /// Calls `completion` once, at once or later. The batch's rows are valid until then.
    func write(_ batch: SinkBatch, completion: WriteCompletion)
    /// Cancels the writes, whose completions are not called. Also called if ``open()`` has failed.
    func close()

    /// A limit on concurrent writes besides the worker's. It may change between writes.
    var maxInflight: Int { get }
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
}

protocol WriteObserver: AnyObject {
    func finished(_ batch: SinkBatch, _ outcome: WriteOutcome)
    func finishedPart(_ verdict: Verdict, rows: Int)
    func startedFollowUp()
    func requestTick()
}

/// Ends one write. Unlike a closure, it needs no allocation.
package struct WriteCompletion {
    let observer: any WriteObserver
    let batch: SinkBatch

    package func callAsFunction(_ outcome: WriteOutcome) { observer.finished(batch, outcome) }

    /// A request with some of the rows has ended. Operators see that at once, though the rows end with the whole write.
    package func notePart(_ verdict: Verdict, rows: Int) { observer.finishedPart(verdict, rows: rows) }

    /// The write continues with another request, which counts against the rate limit.
    package func noteFollowUp() { observer.startedFollowUp() }

    /// The write continues, and the time for ``Sink/tick(now:)`` has changed.
    package func requestTick() { observer.requestTick() }
}
