/// How a delivery went.
package enum Verdict: Sendable, Equatable {
    case delivered
    /// To be tried again; `after` is what the other side asked for.
    case retryable(reason: String, after: Duration? = nil)
    /// As ``retryable(reason:after:)``, and nothing else is to be tried before that: credentials that are refused.
    case paused(reason: String)
    /// As ``retryable(reason:after:)``, and says nothing of other records: something is in the way of these alone.
    case obstructed(reason: String)
    /// Never to be tried again.
    case permanent(reason: String)

    /// Nil if delivered.
    package var reason: String? {
        switch self {
        case .delivered: nil
        case .retryable(let reason, _), .paused(let reason), .obstructed(let reason), .permanent(let reason): reason
        }
    }
}

/// What `write` came to.
package enum WriteOutcome: Sendable, Equatable {
    /// - Parameters:
    ///   - delivered: so many records from the batch's beginning arrived whatever the verdict says of the rest.
    ///   - except: places in the batch, rising, of those among them that did not.
    ///   - refusal: why these are never to be tried again; nil when the verdict is theirs, too.
    case finished(Verdict, delivered: Int = 0, except: [Int] = [], refusal: String? = nil)
    /// The verdict comes later, from the loop that runs this sink.
    case started
}

/// Why a sink cannot be opened; tried again with back-off.
package struct SinkFailure: Error, Sendable, Equatable {
    package let reason: String

    package init(_ reason: String) { self.reason = reason }

    static func noThread(_ code: Int32) -> SinkFailure { SinkFailure("no thread: \(errorText(code))") }
}

/// Where records go. Says only what is its own; queueing, batching, retries, counters and draining are the
/// ``SinkWorker``'s. Confined to the thread of its worker.
package protocol Sink: AnyObject {
    /// A limit on concurrent writes besides the worker's. It may change between writes.
    var maxInflight: Int { get }
    func open() throws(SinkFailure)
    /// - Parameter now: monotonic nanoseconds.
    func write(_ batch: SinkBatch, now: Int64) -> WriteOutcome
    /// Work that is due by time alone, such as a sync.
    /// - Returns: when to be called again at the latest, monotonic nanoseconds; nil for no need.
    func tick(now: Int64) -> Int64?
    /// Called once, after the last write; also without a successful ``open()``.
    func close()
}

extension Sink {
    package var maxInflight: Int { .max }
    package func open() throws(SinkFailure) {}
    package func tick(now: Int64) -> Int64? { nil }
    package func close() {}
}
