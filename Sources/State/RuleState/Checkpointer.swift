import Buffers
import RowQueue
import Storage
import Windows

/// Loads and writes a state's checkpoints, one at a time. Confined to the worker's thread.
///
/// A checkpoint appends the changed keys and the results, and removes the inputs that gave them. It applies only if the
/// queue of checkpoints still ends where this worker has left it, because a deposed leader resends its batches.
final class Checkpointer {
    private static let resultBlockBytes = 32 * 1024
    /// The checkpoints are rewritten when they take twice the state's size and this much, or are so many.
    private static let slackBytes = 256 * 1024
    private static let maxEntries = 4096

    private let queues: StateQueues
    private let body = OutputBuffer()
    private var end: UInt64 = 0
    private var inFlight: (token: UInt32, outcome: Pending<Bool>, changes: RowLogBatch)?
    /// The position of the first checkpoint of the rewrite that is under way.
    private var rewriteStart: UInt64?
    private var removedInputs: UInt64 = 0
    /// Counts the records from a random number. A block begins with it, and its results' ids and times follow from it.
    private lazy var recordNumber = queues.context.runtime.random()
    /// How many checkpoints it has written, and how many of them are confirmed.
    private(set) var written = 0
    private(set) var confirmed = 0

    init(_ queues: StateQueues) { self.queues = queues }

    var isInFlight: Bool { inFlight != nil }
    var hasAnswer: Bool { inFlight?.outcome.answer != nil }

    /// Whether the checkpoint in flight passes a test of its bytes.
    func hasInFlight(where test: (Bytes) -> Bool) -> Bool { inFlight.map { test($0.changes.commands.bytes) } ?? false }

    /// Restores all checkpoints.
    /// - Returns: the offset of the next record in the first block of inputs; nil if they are not all on disk yet.
    func load(into state: StateOperator) throws(StateQueues.Interruption) -> Int? {
        end = try queues.end(of: queues.checkpoints)
        var offset = 0
        var isReadable = true
        let isComplete = try queues.read(0..<end, of: queues.checkpoints) { entry in
            var input = StoredReader(entry.body)
            offset = Int(input.integer(UInt32.self))
            if !state.restore(input.rest) { isReadable = false }
        }
        guard isReadable else { throw .unreadable(reason: "it was written by a newer version") }
        return isComplete ? offset : nil
    }

    /// - Returns: whether a checkpoint has been confirmed since the last call.
    func takeConfirmation() throws(StateQueues.Interruption) -> Bool {
        guard let (token, outcome, _) = inFlight, let isCommitted = outcome.answer else { return false }
        inFlight = nil
        let entry = try queues.withQueue(queues.checkpoints) { [end] in $0.list($1, from: end, limit: 1).first }
        guard isCommitted, entry?.position == end, entry?.note == token else { throw .outdated }
        end += 1
        confirmed += 1
        return true
    }

    func write(_ state: StateOperator, _ cursor: InputCursor, maxResultBytes: Int) throws(StateQueues.Interruption) {
        assert(inFlight == nil, "One checkpoint is in flight.")
        let stored = try queues.size(of: queues.checkpoints)
        if rewriteStart == nil,
            stored.bytes > 2 * state.stateBytes + Self.slackBytes || stored.messages > Self.maxEntries
        {
            rewriteStart = end
            state.beginRewrite()
        }
        let token = UInt32(truncatingIfNeeded: queues.context.runtime.random())
        let changes = RowLogBatch()
        body.removeAll()
        body.append(littleEndian: UInt32(cursor.offset))
        state.takeCheckpoint(into: body)
        changes.append(body.bytes, note: token, to: queues.name.queue(.checkpoints))
        if let start = rewriteStart, !state.isRewriting {
            changes.remove(0..<start, from: queues.checkpoints)
            rewriteStart = nil
        }
        changes.remove(exchange(&removedInputs, with: cursor.position)..<cursor.position, from: queues.inputs)
        // Behind a congested action, notes would fill the queue and stop the state. Traces say that they are missing.
        if try queues.size(of: queues.results).bytes > maxResultBytes / 2 { state.notes.removeAll() }
        append(state.notes, after: NoteBlock.marker, blockBytes: NoteBlock.bytes, to: changes) { _ = $0.counted() }
        append(state.results, after: [], blockBytes: Self.resultBlockBytes, to: changes) { _ = StateResult(&$0) }
        let batch = RowLogBatch()
        batch.add(changes, if: queues.checkpoints, endsAt: end)
        written += 1
        inFlight = (token, queues.submit(batch), changes)
    }

    /// Moves records to the result queue, in blocks that a shard can take without delaying its clients.
    private func append(
        _ records: OutputBuffer, after head: [UInt8], blockBytes: Int, to changes: RowLogBatch,
        skip: (inout StoredReader) -> Void
    ) {
        defer { records.removeAll() }
        let queue = queues.name.queue(.results)
        var input = StoredReader(records.bytes)
        while !input.isAtEnd {
            let rest = input.rest
            body.removeAll()
            body.append(littleEndian: recordNumber)
            while !input.isAtEnd, rest.count - input.rest.count < blockBytes {
                skip(&input)
                recordNumber &+= 1
            }
            body.append(head)
            body.append(Bytes(rebasing: rest.dropLast(input.rest.count)))
            changes.append(body.bytes, to: queue)
        }
    }
}
