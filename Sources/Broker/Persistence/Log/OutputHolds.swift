import Buffers
import DequeModule

/// Holds output and completions until what they acknowledge is committed: to the node's own WAL, and for some to the
/// session log as well. Those that need only the WAL do not wait for the log. Confined to its shard. [ADR-0009]
final class OutputHolds {
    private enum Subject {
        case output(PacketWriter, OutputBuffer)
        case completion((Bool) -> Void)
    }

    private struct Hold {
        let walSequence: UInt64
        let batch: UInt64
        let subject: Subject
    }

    private var local: Deque<Hold> = []
    private var logged: Deque<Hold> = []
    /// Subscriptions, which also wait until all nodes route them. A silent node delays these, and no others.
    private var routed: Deque<Hold> = []
    /// The shard's batches up to this one are committed.
    var confirmedBatch: UInt64 = 0
    /// See ``ShardEvent/unrouted(fromBatch:)``.
    var firstUnroutedBatch = UInt64.max
    /// All that is held in this tick waits for the session log, because rows of the tick's messages are in it.
    var awaitsSessionLog = false
    /// A persistent session has subscribed in this tick.
    var hasSubscribed = false
    /// Rows of this tick's messages were not stored, so nothing that is held in it may be acknowledged.
    var isTickRefused = false

    private var routedBatch: UInt64 { min(confirmedBatch, max(1, firstUnroutedBatch) - 1) }

    /// The lowest sequence number of the WAL that something waits for.
    func awaitedSequence(above acknowledgeable: UInt64) -> UInt64? {
        func awaited(_ holds: Deque<Hold>) -> UInt64? {
            holds.first.flatMap { $0.walSequence > acknowledgeable ? $0.walSequence : nil }
        }
        let (first, second, third) = (awaited(local), awaited(logged), awaited(routed))
        return (first ?? second ?? third).map { min($0, second ?? .max, third ?? .max) }
    }

    /// - Parameter isLost: the session log is unavailable.
    func isReleasable(acknowledgeable: UInt64, isLost: Bool) -> Bool {
        func isDue(_ holds: Deque<Hold>, through batch: UInt64) -> Bool {
            holds.first.map { $0.walSequence <= acknowledgeable && ($0.batch <= batch || isLost) } ?? false
        }
        return isDue(local, through: .max) || isDue(logged, through: confirmedBatch)
            || isDue(routed, through: routedBatch)
    }

    func endTick() { (awaitsSessionLog, hasSubscribed, isTickRefused) = (false, false, false) }

    /// Takes the output of a writer that is flushed after the shard's writes were committed.
    /// - Returns: false if it may be sent at once.
    func holdBack(_ writer: PacketWriter, wal: (sequence: UInt64, acknowledgeable: UInt64), batch: UInt64) -> Bool {
        if writer.isHeld, awaitsSessionLog { writer.hold(forSessionLog: true) }
        let isRefused = writer.isHeld && isTickRefused
        let released = writer.awaitsRouting ? routedBatch : confirmedBatch
        let needsLog = writer.awaitsSessionLog && (batch > released || writer.heldCount > 0)
        guard isRefused || needsLog || writer.heldCount > 0 || wal.sequence > wal.acknowledgeable else {
            writer.cancelHold()
            return false
        }
        guard let output = writer.takeHeldOutput() else { return true }
        let hold = Hold(walSequence: wal.sequence, batch: batch, subject: .output(writer, output))
        if isRefused {
            finish(hold, false)
        } else {
            append(hold, needsLog: needsLog, needsRouting: writer.awaitsRouting)
        }
        return true
    }

    /// - Parameter batch: nil if it does not wait for the session log.
    func add(walSequence: UInt64, batch: UInt64?, _ completion: @escaping (Bool) -> Void) {
        let hold = Hold(walSequence: walSequence, batch: batch ?? 0, subject: .completion(completion))
        if isTickRefused {
            finish(hold, false)
        } else {
            append(hold, needsLog: batch != nil, needsRouting: hasSubscribed)
        }
    }

    private func append(_ hold: Hold, needsLog: Bool, needsRouting: Bool) {
        assert(
            !needsLog || hold.batch >= (needsRouting ? routed : logged).last?.batch ?? 0,
            "Holds are in the order of their batches, because only the first of a queue is checked.")
        if !needsLog { local.append(hold) } else if needsRouting { routed.append(hold) } else { logged.append(hold) }
    }

    /// - Parameters:
    ///   - hasWALFailed: what the WAL does not have will never be committed.
    ///   - isLogLost: the outcome of the unconfirmed batches is unknown.
    func release(acknowledgeable: UInt64, hasWALFailed: Bool, isLogLost: Bool) {
        while let first = local.first, first.walSequence <= acknowledgeable || hasWALFailed {
            local.removeFirst()
            finish(first, first.walSequence <= acknowledgeable)
        }
        /// Nil while it has to wait.
        func outcome(of hold: Hold, through batch: UInt64) -> Bool? {
            let (isWritten, isConfirmed) = (hold.walSequence <= acknowledgeable, hold.batch <= batch)
            if isWritten, isConfirmed { return true }
            return !isWritten && hasWALFailed || !isConfirmed && isLogLost ? false : nil
        }
        // In this order, because a writer's earlier output may be in an earlier queue.
        while let isCommitted = logged.first.flatMap({ outcome(of: $0, through: confirmedBatch) }) {
            finish(logged.removeFirst(), isCommitted)
        }
        while let isCommitted = routed.first.flatMap({ outcome(of: $0, through: routedBatch) }) {
            finish(routed.removeFirst(), isCommitted)
        }
    }

    /// The node was fenced: its unconfirmed batches will be confirmed without having been applied.
    func abandonUnconfirmed(through lastBatch: UInt64) {
        // Output that is held but not yet flushed may depend on them too.
        if lastBatch > confirmedBatch { isTickRefused = true }
        let holds = exchange(&logged, with: [])
        logged = holds.filter { $0.batch <= confirmedBatch }
        for hold in holds where hold.batch > confirmedBatch { finish(hold, false) }
        for hold in exchange(&routed, with: []) { finish(hold, false) }
    }

    func removeAll() { (local, logged, routed) = ([], [], []) }

    private func finish(_ hold: Hold, _ isCommitted: Bool) {
        switch hold.subject {
        case .output(let writer, let bytes):
            if isCommitted { writer.releaseHeld(bytes) } else { writer.abandonHeld(bytes) }
        case .completion(let completion): completion(isCommitted)
        }
    }
}
