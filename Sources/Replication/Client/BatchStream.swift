import Buffers
import DequeModule
import RowQueue
import Sessions

/// A node's numbered batches from their submission to their confirmation. A new leader is sent all of them again.
struct BatchStream {
    struct Batch {
        let number: UInt64
        var commands: [UInt8]
        /// The node's own WAL must have come this far before the batch leaves.
        let walSequence: UInt64
        /// Is told of the confirmation.
        let shard: Int?
        var completion: SessionLogClient.Completion?
    }

    private var batches: Deque<Batch> = []
    /// How many of them the current leader has been sent.
    private var sentCount = 0
    private(set) var sentBytes = 0
    private(set) var bytes = 0
    private(set) var confirmed: UInt64 = 0

    var isEmpty: Bool { batches.isEmpty }
    var nextNumber: UInt64 { confirmed + UInt64(batches.count) + 1 }
    var nextUnsent: Batch? { sentCount < batches.count ? batches[sentCount] : nil }

    mutating func append(
        _ commands: Bytes, walSequence: UInt64, shard: Int?, completion: SessionLogClient.Completion?
    ) -> UInt64 {
        let number = nextNumber
        batches.append(
            Batch(
                number: number, commands: Array(commands), walSequence: walSequence, shard: shard,
                completion: completion))
        bytes += commands.count
        return number
    }

    mutating func markSent() { (sentCount, sentBytes) = (sentCount + 1, sentBytes + batches[sentCount].commands.count) }
    mutating func rewind() { (sentCount, sentBytes) = (0, 0) }

    mutating func confirm(through number: UInt64, _ body: (Batch) -> Void) {
        defer { assert(sentCount <= batches.count && sentBytes <= bytes, "Sent batches are a prefix of the stream.") }
        while confirmed < number, let batch = batches.popFirst() {
            if sentCount > 0 { (sentCount, sentBytes) = (sentCount - 1, sentBytes - batch.commands.count) }
            assert(batch.number == confirmed + 1, "Batches are confirmed in order.")
            confirmed = batch.number
            bytes -= batch.commands.count
            body(batch)
        }
    }

    /// The node was fenced, so the log ignores the QoS 2 flows and delayed messages in these batches, and their messages are
    /// published again. Their rows would arrive twice, with different ids.
    mutating func removeExactlyOnceRows() {
        rewind()
        for index in batches.indices {
            let commands = batches[index].commands
            var kept: [UInt8] = []
            commands.withUnsafeBytes { all in
                var input = StoredReader(all)
                while !input.isAtEnd, case let rest = input.rest, let command = Command(&input) {
                    if case .sink(let row) = command, row.isExactlyOnce { continue }
                    kept += rest.dropLast(input.rest.count)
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
