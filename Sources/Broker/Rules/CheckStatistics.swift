import Buffers
package import RuleEngine
import Synchronization

/// An invalid message, without its payload.
package struct InvalidMessage: Sendable {
    /// Since 1970.
    package let milliseconds: Int64
    let messageID: MessageID
    /// Its first 256 bytes, like the client's.
    package let topic: String
    /// Empty for the broker's own messages.
    package let clientID: String
    package let fault: PayloadFault

    package var id: String { messageID.hex }

    init(_ message: MessageView, _ fault: PayloadFault, at milliseconds: Int64) {
        self.milliseconds = milliseconds
        self.fault = fault
        messageID = message.id
        topic = String(decoding: message.topic.prefix(256), as: UTF8.self)
        clientID = String(decoding: message.publisherName.prefix(256), as: UTF8.self)
    }
}

/// What a node has counted of one declaration, validation or transformation.
package struct CheckTotals: Sendable {
    package static let maxErrors = 10

    package var checked = 0
    package var invalid = 0
    /// Those of the invalid messages that were not published.
    package var rejected = 0
    /// The newest first.
    package var latestErrors: [InvalidMessage] = []
}

/// What one shard has counted of one declaration, validation or transformation.
final class CheckCounters: Sendable {
    let checked = Counter()
    let invalid = Counter()
    let rejected = Counter()
    /// The oldest first; locked only for an invalid message.
    private let errors = Mutex<[InvalidMessage]>([])

    func count(_ message: InvalidMessage, isRejected: Bool) {
        errors.withLock { errors in
            if errors.count == CheckTotals.maxErrors { errors.removeFirst() }
            errors.append(message)
        }
        invalid.add(1)
        if isRejected { rejected.add(1) }
    }

    /// The newest first.
    var latestErrors: [InvalidMessage] { errors.withLock { $0.reversed() } }
}

/// The counters of one declaration, validation or transformation on all shards. Any thread.
final class CheckStatistics: Sendable {
    private static let instances = Atomic(0)

    /// Unique in the process.
    let instance = CheckStatistics.instances.add(1, ordering: .relaxed).newValue
    /// By shard.
    private let shards = Mutex<[Int: CheckCounters]>([:])

    func counters(of shard: Int) -> CheckCounters {
        shards.withLock { shards in
            let counters = shards[shard] ?? CheckCounters()
            shards[shard] = counters
            return counters
        }
    }

    var invalid: Int { shards.withLock { $0.values.reduce(0) { $0 + $1.invalid.current } } }

    var totals: CheckTotals {
        var totals = CheckTotals()
        var errors: [InvalidMessage] = []
        for (_, counters) in shards.withLock({ $0.sorted { $0.key < $1.key } }) {
            // In this order, so that no count exceeds the one that includes it.
            totals.rejected += counters.rejected.current
            totals.invalid += counters.invalid.current
            totals.checked += counters.checked.current
            errors += counters.latestErrors
        }
        totals.latestErrors = Array(errors.sorted { $0.milliseconds > $1.milliseconds }.prefix(CheckTotals.maxErrors))
        return totals
    }
}
