import RowQueue
import Synchronization

/// Holds back a batch's first request until its log has the list of its rows, so that a later lease forms the same batch.
/// Confined to the worker's thread.
final class BatchSaver {
    private final class Outcomes: Sendable {
        let all = Mutex<[(ticket: Int, isCommitted: Bool)]>([])
    }

    private static let retryDelay: Int64 = 500 * .millisecond

    private let lease: QueueLease
    private let inbox: SinkInbox
    private let outcomes = Outcomes()
    private var waiting: [Int: Delivery] = [:]
    private var failed: [Int] = []
    private var tickets = 0
    /// When the failed ones are submitted again.
    private(set) var retryAt = Int64.max

    init(_ lease: QueueLease, _ inbox: SinkInbox) {
        self.lease = lease
        self.inbox = inbox
    }

    /// They count as in flight, and have no request.
    var count: Int { waiting.count }

    /// Of the batches whose ids no request has had. The next lease need not form them, and could not if it has fewer rows.
    var unusedKeys: [[UInt8]] { waiting.keys.sorted().compactMap { waiting[$0]?.savedKey } }

    /// - Returns: whether the request may start at once.
    func save(_ delivery: Delivery) -> Bool {
        guard !exchange(&delivery.isSaved, with: true), delivery.rows.allSatisfy(\.frame.place.isStored) else {
            return true
        }
        guard delivery.rows[0].frame.place.isShared else {
            // The local log writes at once. It fails only with its disk, which must not stop deliveries.
            delivery.savedKey = lease.save(batch: delivery.rows.map(\.frame.place)) { _ in }
            return true
        }
        tickets += 1
        waiting[tickets] = delivery
        submit(tickets)
        return false
    }

    private func submit(_ ticket: Int) {
        guard let delivery = waiting[ticket] else { return }
        delivery.savedKey = lease.save(batch: delivery.rows.map(\.frame.place)) { [outcomes, inbox] isCommitted in
            outcomes.all.withLock { $0.append((ticket, isCommitted)) }
            inbox.wake()
        }
    }

    /// A batch that may be sent.
    func next(_ now: Int64) -> Delivery? {
        guard !waiting.isEmpty else { return nil }
        if now >= retryAt {
            retryAt = .max
            for ticket in exchange(&failed, with: []) { submit(ticket) }
        }
        while let (ticket, isCommitted) = outcomes.all.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) {
            if !isCommitted {
                failed.append(ticket)
                retryAt = min(retryAt, now + Self.retryDelay)
            } else if let delivery = waiting.removeValue(forKey: ticket) {
                delivery.batch.startedAt = now
                return delivery
            }
        }
        return nil
    }
}
