import Buffers
import DequeModule
import RowQueue
import RuleEngine

/// Turns the failed rows of one lease into dead letters, and ends each row once its dead letter is forwarded or stored. It never
/// waits. Confined to the worker's thread. [ADR-0044]
final class DeadLetterRouter {
    private typealias Entry = (row: FailedRow, letter: DeadLetter)

    /// Of the rows that wait for their targets, and again of those that wait for the WAL.
    private static let maxBytes = 8 << 20
    private static let retryInterval: Int64 = .second
    /// More than one, so that a dead letter that the WAL always refuses does not hold back the others.
    private static let maxRefusalsPerRetry = 8
    /// Of a row that is shown in place of its request.
    private static let maxShownBytes = 64 << 10

    /// The shards and the shared log have ended.
    var isStopping = false

    private let definition: SinkDefinition
    private let ledger: RowLedger
    private let lease: QueueLease
    private let inbox: SinkInbox
    private let queues: RowQueues
    private let forwarder: DeadLetterForwarder
    private let catalog: ActiveCatalog
    private var forwarded: CommitQueue<(Entry, [OutgoingMessage])>
    private var forwardedBytes = 0
    /// The WAL has refused them.
    private var refused = Deque<Entry>()
    private var refusedBytes = 0
    private var retryAt = Int64.max
    /// By use, the failed rows beyond ``refused``. They are in the WAL only, where the next lease finds them.
    private var left: [Int: (rows: Int, bytes: Int)] = [:]
    private lazy var arena = Arena()

    init(
        _ definition: SinkDefinition, _ ledger: RowLedger, _ lease: QueueLease, inbox: SinkInbox,
        outlets: DeadLetterOutlets
    ) {
        self.definition = definition
        self.ledger = ledger
        self.lease = lease
        self.inbox = inbox
        queues = outlets.queues
        catalog = outlets.catalog
        forwarded = CommitQueue(queues)
        forwarder = DeadLetterForwarder(definition.deadLetterTargets, inbox: inbox, outlets: outlets)
    }

    var isForwarding: Bool { !forwarded.isEmpty }
    /// The worker is to fail no more rows until the targets have caught up, which the ``CommitQueue`` limits in time.
    var isFull: Bool { forwardedBytes > Self.maxBytes }
    var hasWork: Bool { !ledger.failed.isEmpty || !forwarded.isEmpty || !refused.isEmpty || !left.isEmpty }

    /// When ``route(isFinal:)`` is due, unless an answer wakes the worker first.
    var nextWake: Int64 { min(retryAt, forwarded.nextWake) }

    /// Takes the ledger's failed rows, and ends those whose dead letters are safe.
    /// - Parameter isFinal: the lease ends, so nothing can wait any longer.
    /// - Returns: the dead letters of replicated rows, which the caller stores in the commit that removes the rows.
    func route(isFinal: Bool) -> [DeadLetter] {
        let clock = queues.runtime.read()
        let now = clock.uptimeNanoseconds
        var direct: [Entry] = []
        for row in exchange(&ledger.failed, with: []) {
            let entry: Entry = (row, makeLetter(row, at: clock.wall))
            guard !isFinal, let (forwarding, messages) = forwarder.forward(entry.letter, isStopping: isStopping) else {
                direct.append(entry)
                continue
            }
            forwarded.append((entry, messages), until: forwarding, now)
            forwardedBytes += row.frame.count
        }
        let entries = endForwarded(now: isFinal ? .max : now) + direct
        if isFinal || now >= retryAt { retryRefused(now) }
        store(entries.filter { !$0.row.withFrame(\.place.isShared) }, now)
        if isFinal {
            release(Array(exchange(&refused, with: [])))
            for (use, size) in exchange(&left, with: [:]) {
                ledger.withdraw(failed: size.rows, bytes: size.bytes, use: use)
            }
        }
        let shared = entries.filter { $0.row.withFrame(\.place.isShared) }
        for entry in shared { ledger.end(entry.row, .stored) }
        return shared.map(\.letter)
    }

    /// - Returns: those that a target has refused, or has not committed in time.
    private func endForwarded(now: Int64) -> [Entry] {
        var failed: [Entry] = []
        while let ((entry, messages), isCommitted) = forwarded.takeNext(now, isStopping: isStopping) {
            if isCommitted, messages.allSatisfy({ $0.publishedID != nil }) {
                ledger.end(entry.row, .forwarded(messages))
            } else {
                failed.append(entry)
            }
            forwardedBytes -= entry.row.frame.count
        }
        return failed
    }

    // MARK: The node's own WAL

    private func store(_ entries: [Entry], _ now: Int64) {
        guard !entries.isEmpty else { return }
        guard queues.local.isOpen else {
            for entry in entries { ledger.end(entry.row, .lost) }
            return
        }
        guard !queues.deadLetters.add(entries.map(\.letter)) else {
            for entry in entries { ledger.end(entry.row, .stored) }
            return
        }
        var rest = entries[...]
        while refusedBytes < Self.maxBytes, let entry = rest.popFirst() {
            refused.append(entry)
            refusedBytes += entry.row.frame.count
        }
        release(Array(rest))
        retryAt = min(retryAt, now + Self.retryInterval)
    }

    private func retryRefused(_ now: Int64) {
        var again: [Entry] = []
        while again.count < Self.maxRefusalsPerRetry, let entry = refused.popFirst() {
            guard queues.deadLetters.add([entry.letter]) else {
                again.append(entry)
                continue
            }
            refusedBytes -= entry.row.frame.count
            ledger.end(entry.row, .stored)
        }
        refused.prepend(contentsOf: again)
        retryAt = refused.isEmpty ? .max : now + Self.retryInterval
        if refused.isEmpty, !left.isEmpty { lease.revoke() }
    }

    /// Stops trying to store their dead letters. A stored row stays in the WAL, and is sent again under the next lease.
    private func release(_ entries: [Entry]) {
        var lost = 0
        for (row, _) in entries {
            if row.withFrame(\.place.isStored) {
                let use = row.withFrame(\.use)
                let known = left[use] ?? (0, 0)
                left[use] = (known.rows + 1, known.bytes + row.frame.count)
            } else {
                ledger.end(row, .lost)
                lost += 1
            }
        }
        if lost > 0 { queues.deadLetters.noteUnstored(lost) }
    }

    // MARK: Dead letters

    private func makeLetter(_ row: FailedRow, at time: Int64) -> DeadLetter {
        row.withFrame { frame in
            let failure = row.failure
            let ruleID = inbox.withBuffer { [use = frame.use] in $0.uses.keys[use].ruleID }
            var letter = DeadLetter(
                row.frame, sink: definition.id, key: lease.key(for: frame.place), ruleID: ruleID, cause: failure.cause,
                time: time)
            letter.reason = failure.reason
            letter.attempts = failure.attempts
            letter.status = failure.lastAttempt?.status
            letter.location = failure.lastAttempt?.location
            letter.response = failure.lastAttempt?.response ?? ""
            let renderer = definition.renderer
            let request =
                failure.isRendered
                ? renderer.maskedRequest(frame, attempt: max(1, failure.attempts))
                : rowAsRequest(frame).map { renderer.mask.masking($0) }
            if let request { letter.request = request }
            return letter
        }
    }

    /// The beginning of the row as JSON; nil if the frame does not hold a row that can be shown.
    private func rowAsRequest(_ frame: RowFrame) -> RequestPreview? {
        arena.reset()
        let origin = RowOrigin(frame)
        let json = OutputBuffer()
        guard let row = try? origin.row(in: arena, catalog),
            (try? arena.appendJSON(row, to: json, undefinedAs: origin.undefinedAs)) != nil
        else { return nil }
        return RequestPreview(body: Array(json.bytes.prefix(Self.maxShownBytes)))
    }
}
