import Buffers
import Dispatcher
import Redis
import RowQueue

/// Runs the commands of one transfer, in rounds. Confined to the sink's thread.
///
/// In a plain pipeline Redis may refuse one command for a passing reason, such as full memory, and take the next. In a transaction
/// it checks each command when it is queued, and then runs all or none. So all rows are one round between `MULTI` and `EXEC`.
/// Without transactions a round has at most one row of each order key, and a refusal ends the run.
final class CommandRun {
    /// The rows whose commands have succeeded, until the writer confirms them.
    var stored: [(row: Int, isUnaffected: Bool)] = []
    /// Why the rows without a result have to wait.
    private(set) var failure: ServerError?
    /// Whether the command has succeeded, in this run or an earlier one.
    private(set) var hasStoredRow: Bool

    private let transfer: Transfer
    private let renderer: RedisRenderer
    private let keepsOrder: Bool
    private let link: RedisLink
    private var round = 0..<0
    private var isTransaction = false
    /// The row of the next reply. That of `MULTI` is one before the round, and that of `EXEC` one after it.
    private var position = 0
    /// The server has accepted `MULTI`.
    private var isQueuing = false
    private var hasRejected = false
    /// The round has not run, and is to be sent again without a transaction.
    private var spansShards = false

    init(_ transfer: Transfer, _ renderer: RedisRenderer, keepsOrder: Bool, hasStoredRow: Bool, on link: RedisLink) {
        self.hasStoredRow = hasStoredRow
        self.transfer = transfer
        self.renderer = renderer
        self.keepsOrder = keepsOrder
        self.link = link
        stored.reserveCapacity(transfer.rows.count)
    }

    /// - Returns: whether the run has ended.
    func advance() throws(RedisError) -> Bool {
        while true {
            while position < round.upperBound + (isTransaction ? 1 : 0) {
                guard let reply = try link.nextReply() else { return false }
                try take(reply)
                position += 1
            }
            let next = exchange(&spansShards, with: false) ? round.lowerBound : round.upperBound
            guard failure == nil, !hasRejected, next < transfer.rows.count else { return true }
            try sendRound(from: next)
        }
    }

    private func sendRound(from first: Int) throws(RedisError) {
        let rows = transfer.rows
        // A single row gets one too, since only that tells a refusal from a failure of its command.
        isTransaction = link.hasTransactions
        var keys: Set<UInt64> = []
        let end =
            isTransaction || !keepsOrder
            ? nil : rows[first...].firstIndex { !keys.insert($0.header.orderKey).inserted }
        round = first..<(end ?? rows.count)
        position = isTransaction ? first - 1 : first
        isQueuing = false
        if isTransaction { try link.send("MULTI") }
        try renderer.beginning.withUnsafeBufferPointer { beginning throws(RedisError) in
            for row in rows[round] {
                add(Bytes(beginning))
                add(row.headers)
                try link.endCommand()
            }
        }
        if isTransaction { try link.send("EXEC") }
    }

    private func add(_ stored: Bytes) {
        var fields = RecordFields(stored)
        while let argument = fields.next() { link.add(argument) }
    }

    private func take(_ reply: RedisReply) throws(RedisError) {
        if position < round.lowerBound {
            // After a refusal, such as for a revoked permission, the commands run one by one.
            isQueuing = reply.kind != .error
            link.hasTransactions = isQueuing
        } else if position == round.upperBound {
            if isQueuing { try take(results: reply) }
        } else if let refusal = reply.refusal {
            note(refusal, isQueuing ? .queued : .alone, of: position)
        } else if !isQueuing {
            note(reply.values[0], of: position)
            hasStoredRow = true
        }
    }

    private func take(results reply: RedisReply) throws(RedisError) {
        if let refusal = reply.refusal {
            // After a refused command it only says that there was one.
            if failure == nil, !hasRejected, !spansShards { note(refusal, .queued, of: nil) }
            return
        }
        guard reply.kind == .array, reply.values.count == round.count + 1, failure == nil, !hasRejected, !spansShards
        else {
            throw RedisError(.command, "the reply to EXEC does not match the transaction")
        }
        hasStoredRow = hasStoredRow || reply.values.dropFirst().contains { $0.kind != .error }
        for (row, result) in zip(round, reply.values.dropFirst()) {
            if let refusal = reply.refusal(result) { note(refusal, .executed, of: row) } else { note(result, of: row) }
        }
    }

    private func note(_ result: RedisReply.Value, of row: Int) {
        stored.append((row, renderer.command.replyWithoutEffect?.matches(result) == true))
    }

    private func note(_ refusal: RedisRefusal, _ stage: RedisErrors.Stage, of row: Int?) {
        // One address with several shards behind it takes the same commands one by one.
        if refusal.cause == .crossSlot, stage == .queued {
            link.hasTransactions = false
            spansShards = true
            return
        }
        let isExpanded = row.map { renderer.isExpanded(transfer.rows[$0].headers) } ?? false
        var error = RedisErrors.judge(
            refusal, stage, of: renderer.command, hasStoredRow: hasStoredRow, isExpanded: isExpanded)
        if error.concernsOneRow {
            // At `EXEC`, a key has been forbidden since its command was queued. The next attempt shows which.
            guard let row else {
                error.verdict = .retryable(reason: error.verdict.reason ?? "")
                return failure = error
            }
            transfer.reject(row, error)
            hasRejected = true
        } else {
            failure = failure ?? error
        }
    }
}
