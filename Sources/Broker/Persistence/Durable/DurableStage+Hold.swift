import Buffers
import Storage

/// Keeps back the bytes of connections until the log has what they depend on.
extension DurableStage {
    /// What the connection writes from here on, and has written in this tick, waits for what has been encoded.
    func hold(_ connection: PacketWriter) {
        guard !connection.isHeld else { return }
        connection.hold(since: lastToken + 1)
    }

    /// For an answer that repeats one which may not have left: it waits for all that this shard waits for.
    func holdBehindAll(_ connection: PacketWriter) {
        requireCommitted()
        connection.hold(since: 0)
    }

    func enqueue(_ hold: TickHold) {
        guard !hold.isQueued else { return }
        hold.isQueued = true
        holds.append(hold)
    }

    private func isComplete(_ hold: TickHold) -> Bool {
        hold.awaited == 0 && !hold.awaitsCommit && !hold.isRefused && hold.sequence <= store.acknowledgeable
    }

    /// Keeps what a connection has written until the log has what it depends on.
    /// - Returns: false when nothing holds it back: it may leave now.
    func holdBack(_ connection: PacketWriter) -> Bool {
        settle()
        if connection.heldCount == 0,
            !connection.isHeld || isComplete(current) && !holds.contains(where: { $0.token >= connection.heldSince })
        {
            connection.cancelHold()
            return false
        }
        guard let bytes = connection.takeHeldOutput() else { return true }
        current.buffers.append((connection, bytes, connection.heldSince))
        enqueue(current)
        return true
    }

    /// Lets go of what the log has by now. The first thing at the end of a tick.
    func release() {
        if !nodeAnswers.isEmpty { answerNodes() }
        if !retries.isEmpty {
            let connections = retries
            retries = []
            for connection in connections { connection.delegate?.sendQueued() }
        }
        while let first = logged.first, first.sequence <= store.acknowledgeable {
            logged.removeFirst()
            first.body()
        }
        while let first = holds.first {
            if first.isRefused || store.log.admission.contains(.failed) && first.sequence > store.acknowledgeable {
                holds.removeFirst()
                abandon(first)
                // What is answered next waits for something else.
                if first === current { current = TickHold(token: first.token, sequence: 0, awaited: 0) }
                continue
            }
            guard isComplete(first) else { break }
            holds.removeFirst()
            for (connection, bytes, _) in first.buffers { connection.releaseHeld(bytes) }
        }
    }

    /// Nothing that depends on this hold may leave, also where it stands behind a later one.
    private func abandon(_ hold: TickHold) {
        for exchange in hold.exchanges { giveUp(exchange) }
        hold.exchanges = []
        for token in hold.dependents { confirmed(token, sequence: 0, isRefused: true) }
        hold.dependents = []
        for (connection, bytes, _) in hold.buffers { connection.abandonHeld(bytes) }
        for later in holds {
            let lost = later.buffers.filter { $0.since <= hold.token }
            guard !lost.isEmpty else { continue }
            later.buffers.removeAll { $0.since <= hold.token }
            for (connection, bytes, _) in lost { connection.abandonHeld(bytes) }
        }
    }

    /// The last thing in a tick: has the log wake the shard when it has come so far.
    func awaitLog() {
        var sequence = nodeAnswers.lazy.map(\.sequence).min()
        if let first = logged.first { sequence = min(first.sequence, sequence ?? .max) }
        if let first = holds.first, first.awaited == 0, !first.awaitsCommit {
            sequence = min(first.sequence, sequence ?? .max)
        }
        guard let sequence else { return }
        waiter.wait(for: sequence)
        // It may have come so far meanwhile.
        if store.acknowledgeable >= sequence || store.log.admission.contains(.failed) { shard.wake() }
    }

    /// Tries again when what the connection waits for has been written.
    func retry(_ connection: PacketWriter) {
        if !retries.contains(where: { $0 === connection }) { retries.append(connection) }
        shard.wakeSoon()
    }
}
