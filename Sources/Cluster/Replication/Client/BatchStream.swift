import Buffers
import DequeModule
import RowQueue
import Sessions

/// A node's numbered batches from their submission to their confirmation. A new leader is sent all of them again.
///
/// The last batch stays open for more commands until its ``CommitPacer`` lets it go.
struct BatchStream {
    struct Batch {
        let number: UInt64
        var commands: [UInt8]
        /// The node's own WAL must have come this far before the batch leaves.
        var walSequence: UInt64 = 0
        /// A bit for each shard that is told of the confirmation.
        var shards: UInt64 = 0
        var completion: SessionLogClient.Completion?
        /// Nil while it is open.
        var urgency: Urgency?
    }

    /// A batch of this size is worth a commit of its own.
    private static let fullBytes = 64 << 10

    private var batches: Deque<Batch> = []
    /// How many of them the current leader has been sent.
    private var sentCount = 0
    private(set) var sentBytes = 0
    private(set) var bytes = 0
    private(set) var confirmed: UInt64 = 0
    private var pacer: CommitPacer

    init(commitWindow: Int64) { pacer = CommitPacer(window: commitWindow) }

    var isEmpty: Bool { batches.isEmpty }
    var nextNumber: UInt64 { confirmed + UInt64(batches.count) + 1 }
    var nextUnsent: Batch? { sentCount < batches.count - (deadline == nil ? 0 : 1) ? batches[sentCount] : nil }
    /// Monotonic milliseconds at which the open batch closes; nil without one.
    var deadline: Int64? { pacer.pending?.deadline }
    /// See ``CommitPacer/expectedDeadline``.
    var expectedDeadline: Int64 { pacer.expectedDeadline }

    /// - Returns: the number of the batch that has the commands.
    mutating func append(
        _ commands: Bytes, urgency: Urgency, walSequence: UInt64, shard: Int?,
        completion: SessionLogClient.Completion?, now: Int64
    ) -> UInt64 {
        assert(completion == nil || urgency == .immediate, "A batch has one completion at most.")
        if commands.count >= Self.fullBytes { close(now: now) }
        if deadline == nil { batches.append(Batch(number: nextNumber, commands: [])) }
        let last = batches.count - 1
        batches[last].commands += commands
        batches[last].walSequence = max(batches[last].walSequence, walSequence)
        if let shard { batches[last].shards |= 1 << UInt64(shard) }
        batches[last].completion = completion
        bytes += commands.count
        pacer.add(batches[last].commands.count < Self.fullBytes ? urgency : .immediate, now: now)
        closeIfDue(now: now)
        return batches[last].number
    }

    mutating func closeIfDue(now: Int64) {
        if let urgency = pacer.takeDue(now: now) { batches[batches.count - 1].urgency = urgency }
    }

    /// Closes the open batch, if there is one.
    mutating func close(now: Int64) {
        guard deadline != nil else { return }
        pacer.add(.immediate, now: now)
        closeIfDue(now: now)
    }

    mutating func markSent() { (sentCount, sentBytes) = (sentCount + 1, sentBytes + batches[sentCount].commands.count) }
    mutating func rewind() { (sentCount, sentBytes) = (0, 0) }

    mutating func confirm(through number: UInt64, _ body: (Batch) -> Void) {
        defer { assert(sentCount <= batches.count && sentBytes <= bytes, "Sent batches are a prefix of the stream.") }
        while confirmed < number, batches.first?.urgency != nil, let batch = batches.popFirst() {
            if sentCount > 0 { (sentCount, sentBytes) = (sentCount - 1, sentBytes - batch.commands.count) }
            assert(batch.number == confirmed + 1, "Batches are confirmed in order.")
            confirmed = batch.number
            bytes -= batch.commands.count
            body(batch)
        }
    }

    /// The node was fenced, so the log ignores the QoS 2 flows and delayed messages in these batches, and their messages are
    /// published again. Their rows would arrive twice, with different ids. The commands that depend on a held
    /// session are removed too, because they are void.
    mutating func removeExactlyOnceRows() {
        rewind()
        for index in batches.indices {
            let commands = batches[index].commands
            var kept: [UInt8] = []
            commands.withUnsafeBytes { all in
                var input = StoredReader(all)
                while !input.isAtEnd, case let rest = input.rest, let command = Command(&input) {
                    switch command {
                    case .ifHeld: _ = Command(&input)
                    case .beginNumberedFlow: break
                    case .sink(let row) where row.isExactlyOnce: break
                    default: kept += rest.dropLast(input.rest.count)
                    }
                }
            }
            bytes -= commands.count - kept.count
            batches[index].commands = kept
        }
    }

    /// The batches stay, but nobody waits for them any more.
    mutating func takeCompletions() -> [SessionLogClient.Completion] {
        batches.indices.compactMap { batches[$0].completion.take() }
    }
}
