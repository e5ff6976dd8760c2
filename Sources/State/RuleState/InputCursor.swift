import Buffers
import Storage
import Windows

/// The worker's place in a state's inputs. Confined to the worker's thread.
final class InputCursor {
    enum Progress {
        /// All inputs have been taken.
        case end
        case more
        /// The next block is not on disk yet.
        case pending
        case refused
    }

    private static let readBytes = 256 * 1024

    /// The first block with a record that has not been taken, and that record's offset. A checkpoint removes the earlier
    /// blocks and stores the offset, so it holds no position: an import changes them.
    private(set) var position: UInt64 = 0
    private(set) var offset: Int
    /// Of the blocks that have been taken whole.
    private(set) var takenBytes = 0
    private let queues: StateQueues
    /// The blocks that have been read: position and counted bytes.
    private let blocks = OutputBuffer()
    /// The position after them.
    private(set) var readEnd: UInt64 = 0

    init(_ queues: StateQueues, offset: Int) {
        self.queues = queues
        self.offset = offset
    }

    func isAtEnd() throws(StateQueues.Interruption) -> Bool {
        try queues.withQueue(queues.inputs) { [position] in $0.list($1, from: position, limit: 1).isEmpty }
    }

    /// Reads a bounded number of records, unless some are left.
    /// - Returns: `more` if ``advance(_:)`` may be called.
    func fetch() throws(StateQueues.Interruption) -> Progress {
        guard blocks.isEmpty else { return .more }
        guard let span = try queues.span(of: queues.inputs, from: position, bytes: Self.readBytes) else { return .end }
        return try read(span) ? .more : .pending
    }

    /// Shows the records of the blocks that have been read.
    func peek(_ body: (StateInput) -> Void) {
        var framing = StoredReader(blocks.bytes)
        while !framing.isAtEnd {
            _ = framing.integer(UInt64.self)
            var input = StoredReader(framing.counted())
            guard input.byte() == InputWriter.format else { continue }
            while !input.isAtEnd, let record = StateInput(&input) { body(record) }
        }
    }

    /// Gives `take` the records that have been read, until it refuses one. That one comes first the next time.
    func advance(_ take: (StateInput) -> Bool) throws(StateQueues.Interruption) -> Progress {
        while !blocks.isEmpty {
            var framing = StoredReader(blocks.bytes)
            position = framing.integer()
            let block = framing.counted()
            guard self.take(from: block, take) else { return .refused }
            takenBytes += block.count
            offset = 0
            blocks.consume(blocks.count - framing.rest.count)
        }
        position = readEnd
        return try queues.end(of: queues.inputs) > position ? .more : .end
    }

    private func read(_ span: Range<UInt64>) throws(StateQueues.Interruption) -> Bool {
        readEnd = span.upperBound
        let isComplete = try queues.read(span, of: queues.inputs) { entry in
            // The offset was that of a damaged block.
            if blocks.isEmpty, entry.position != span.lowerBound { offset = 0 }
            blocks.append(littleEndian: entry.position)
            blocks.append(counted: entry.body)
            readEnd = entry.position + 1
        }
        if isComplete { readEnd = span.upperBound }
        if isComplete, blocks.isEmpty { offset = 0 }
        return isComplete || !blocks.isEmpty
    }

    private func take(from block: Bytes, _ take: (StateInput) -> Bool) -> Bool {
        var input = StoredReader(Bytes(rebasing: block.dropFirst(1 + offset)))
        while !input.isAtEnd {
            guard block.first == InputWriter.format, let record = StateInput(&input) else {
                queues.reportDamage(entries: 1)
                break
            }
            guard take(record) else { return false }
            offset = block.count - 1 - input.rest.count
        }
        return true
    }
}
