import Buffers
import Storage
import Testing

@testable import RowQueue

/// Writes and reads the rows of one version of an action, as a shard and a sink's worker do. It sends only when it is told to.
///
/// `@unchecked Sendable`: the test's thread polls the queues, so nothing else calls it.
final class TestWorker: QueueReader, @unchecked Sendable {
    typealias Row = (number: Int, place: RowPlace)

    let sinkID = "test"
    let isStored = true
    let maxBytes = Room.unlimited.bytes
    private(set) var share = QueueShare()
    let senderPolicy: SenderPolicy
    let queue: ActionQueue
    private(set) var lease: QueueLease?
    /// The saved batches that the lease began with; nil until they are read.
    private(set) var restored: [(key: [UInt8], spans: [RowSpan])]?
    /// It keeps a revoked lease, like a worker that waits for a response.
    var hasRequestInFlight = false
    private let writer: QueueWriter
    private var spans: [RowSpan] = []

    init(_ queue: ActionQueue, maxSenders: Int) {
        self.queue = queue
        senderPolicy = SenderPolicy(maxSenders: maxSenders)
        let action = queue.action
        let format = QueueWriter.Format(
            content: action.content, origin: action.origin, target: [], attemptMark: 0, slotRule: TestRow.slotRule)
        writer = QueueWriter(queue, format: format, policy: action.replicates ? .auto : .never) { _ in
            UseKey(ruleID: "r", place: 0)
        }
        queue.attach(self)
    }

    // MARK: QueueReader

    var isSending: Bool { !queue.isRemoved }

    var health: QueueHealth {
        var health = QueueHealth()
        health.connection = .connected
        return health
    }

    func accept(_ lease: QueueLease) -> Bool {
        (self.lease, restored, spans) = (lease, nil, [])
        lease.scanner.follow(TestRow.slotRule)
        _ = lease.scanner.localEnds()
        return true
    }

    func pump() -> Int64? {
        guard let lease else { return nil }
        guard !lease.isRevoked else {
            if !hasRequestInFlight { self.lease.take()?.release() }
            return nil
        }
        if restored == nil { restored = lease.scanner.savedBatches { _, _ in 0 } }
        return lease.scanner.scan(uses: { _, _ in 0 }, into: &spans) == .complete ? nil : 0
    }

    var refusesMessages: Bool { share.isReached }

    func follow(_ share: QueueShare) { self.share = share }

    func wake() { queue.requestPump() }

    // MARK: For the test

    /// Writes rows in one commit, to the log that the queue asks for.
    func write(_ numbers: some Sequence<Int>) throws {
        let frames = TestRow.frames(numbers)
        guard !writer.usesSharedLog(isAwaited: true) else {
            let batch = RowLogBatch()
            frames.forEachFrame { writer.encode($0, to: batch.commands) }
            return queue.logs.shared.submit(batch)
        }
        _ = try queue.commitLocally { batch, begin throws(StorageError) in
            try frames.forEachFrame { frame throws(StorageError) in try writer.store(frame, into: batch, begin: begin) }
        }
        writer.didCommit()
        guard lease?.hasLocal == true else { return }
        frames.forEachFrame { spans.append(RowSpan($0.place, use: 0, bytes: $0.length)) }
    }

    /// Whether it may start a request.
    var maySend: Bool { lease.map { !$0.isRevoked && !$0.isExpired } ?? false }

    /// The lease's rows that have no outcome, in the order in which they are sent.
    func rows(in batch: [RowSpan]? = nil) throws -> [Row] {
        guard let lease else { return [] }
        try queue.logs.local.waitForDisk()
        var rows: [Row] = []
        let outcome = lease.scanner.read(batch ?? spans) { _, row, place in
            rows.append((TestRow.number(of: row.frame), place))
        }
        try #require(outcome.result == .complete && outcome.damaged.isEmpty)
        return rows
    }

    func numbers() throws -> [Int] { try rows().map(\.number) }

    /// Gives rows their outcome.
    func settle(_ rows: some Sequence<Row>, batchKeys: [[UInt8]] = [], letters: [DeadLetter] = []) throws {
        var settled = SettledRows()
        for row in rows { settled.append(row.place) }
        settled.batchKeys = batchKeys
        try #require(lease).settle(settled, letters: letters)
    }

    func letter(_ number: Int, cause: String = "HTTP 400", key: UInt64? = nil) -> DeadLetter {
        let frames = TestRow.frames([number])
        return DeadLetter(
            withExtendedLifetime(frames) { Array(frames.bytes) }, sink: queue.action.id,
            key: key ?? queue.binding.entry.key, ruleID: "r", cause: cause, time: queue.logs.runtime.read().wall)
    }
}
