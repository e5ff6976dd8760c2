package import Buffers
import Synchronization

/// Takes the dead letters of rules. Each rule has its own queue in each log, so that it can evict only its own.
/// ``DeadLetterQueue`` reads and trims these queues. Any thread. [ADR-0043]
package final class RuleLetterStore: Sendable {
    let logs: RowLogs
    private let limit = Atomic(Int.max)
    private let overLimit = Atomic(0)
    private let unstored = Atomic(0)
    /// Set when the limits should be applied before the next regular check.
    private let isChanged = Atomic(false)

    init(_ logs: RowLogs) { self.logs = logs }

    /// This limits one rule in one log. It is 0 if rules keep no dead letters, and `.max` if only their share limits them.
    package var maxBytes: Int {
        get { limit.load(ordering: .relaxed) }
        set { limit.store(newValue, ordering: .relaxed) }
    }

    package var fullQueues: FullQueues { logs.fullQueues }

    package func countUnstored(_ count: Int) {
        unstored.add(count, ordering: .relaxed)
        noteChange()
    }

    func countOverLimit() {
        overLimit.add(1, ordering: .relaxed)
        noteChange()
    }

    func noteChange() { if !isChanged.exchange(true, ordering: .relaxed) { logs.signal.wake() } }

    var hasChanges: Bool { isChanged.load(ordering: .relaxed) }

    /// - Returns: the dead letters that were not kept since the last call.
    func takeLosses() -> (overLimit: Int, unstored: Int) {
        isChanged.store(false, ordering: .relaxed)
        return (overLimit.exchange(0, ordering: .relaxed), unstored.exchange(0, ordering: .relaxed))
    }
}

/// Limits what one rule writes under `max_bytes_per_rule`: its bound at once, and as much again in each minute. So a rule that fails on every message
/// costs little, and rare failures are still kept while its queue is full. Any thread.
package final class RuleLetterBudget: Sendable {
    package enum Admission {
        case accepted
        /// It is counted as a loss.
        case overLimit
        /// The node is configured to keep none.
        case disabled
    }

    private static let refillTime: Int64 = 60_000
    /// About what a dead letter takes besides its payload.
    private static let overhead = 768

    package let store: RuleLetterStore
    /// The bytes that were admitted and are not yet refilled, as of a time in monotonic milliseconds.
    /// Those of unacknowledged messages are never refilled, because a lasting flood would evict the other dead letters.
    private let used = Mutex<(bytes: Int64, at: Int64, unacknowledged: Int64)>((0, 0, 0))

    package init(_ store: RuleLetterStore) { self.store = store }

    /// A message that is larger than the bound is admitted too, unless the budget is used up.
    /// - Parameter isAcknowledged: false for QoS 0. Such messages get a quarter of the bound in all, and nothing beyond
    ///   the rule's share.
    package func admit(bytes: Int, of ruleID: String, isAcknowledged: Bool = true) -> Admission {
        let limit = Int64(store.maxBytes)
        guard limit > 0, store.logs.local.isOpen else { return .disabled }
        guard isAcknowledged || !store.fullQueues.contains(rule: ruleID),
            limit == .max || take(Int64(bytes + Self.overhead), of: limit, isAcknowledged: isAcknowledged)
        else {
            store.countOverLimit()
            return .overLimit
        }
        return .accepted
    }

    private func take(_ size: Int64, of limit: Int64, isAcknowledged: Bool) -> Bool {
        let now = store.logs.runtime.now
        return used.withLock { used in
            if case let refill = min(now - used.at, Self.refillTime) * limit / Self.refillTime, refill > 0 {
                (used.bytes, used.at) = (max(0, used.bytes - refill), now)
            }
            guard used.bytes < limit else { return false }
            if !isAcknowledged {
                guard used.unacknowledged + size <= limit / 4 else { return false }
                used.unacknowledged += size
            }
            used.bytes += min(size, limit / 2)
            return true
        }
    }
}

/// The dead letters of rules that one shard has made in one tick. Confined to that shard.
package final class RuleLetterBatch {
    private let store: RuleLetterStore
    private let local = RowLogBatch()
    private let shared = RowLogBatch()
    private var localCount = 0

    package init(_ store: RuleLetterStore) { self.store = store }

    /// The commands for the shared log, which the shard submits with its own.
    package var sharedCommands: Bytes { shared.commands.bytes }

    /// - Parameter mayReplicate: it goes to the shared log if that takes rows at present.
    package func add(_ letter: DeadLetter, mayReplicate: Bool) {
        let conditions = store.logs.shared.conditions
        let isShared =
            mayReplicate && conditions.contains(.replicated) && conditions.isDisjoint(with: [.refusing, .overfull])
        letter.append(to: isShared ? shared : local, queue: ReservedQueue.letters(ofRule: letter.ruleID))
        if !isShared { localCount += 1 }
    }

    /// Writes the others to the node's WAL. It does not wait for the disk, and counts those that the WAL refuses.
    /// - Returns: the WAL's sequence number to wait for; nil if it has refused them.
    package func storeLocal() -> UInt64? {
        guard localCount > 0 else { return 0 }
        let sequence = store.logs.local.write(local)
        if sequence == nil { store.countUnstored(localCount) } else { store.noteChange() }
        return sequence
    }
}
