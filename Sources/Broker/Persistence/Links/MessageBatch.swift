import Buffers

/// The batches of the lane `messages`: kind, then
///
///     messages: sender's shard (1) · sender's clock (8) · question (8) · settled (8) · messages
///     pressure: 1 to stop, 0 to go on
///     answers: the asking shard (1) · for each question its number (8) and 0, or 1 when something was not stored
///
/// A question that is not 0 is to be answered when the batch has been stored. What was asked up to `settled` will not come
/// again.
enum MessageBatch: UInt8 {
    case messages = 1
    case pressure = 2
    case answers = 3
    /// What the sender had published when it was asked has come. See ``FlushMarks``.
    case flushed = 4

    static let headerBytes = 26
    static let answerBytes = 9

    static func begin(_ buffer: OutputBuffer, shard: Int, wall: Int64) {
        buffer.append(messages.rawValue)
        buffer.append(UInt8(truncatingIfNeeded: shard))
        buffer.append(littleEndian: wall)
        buffer.append(littleEndian: 0 as UInt64)
        buffer.append(littleEndian: 0 as UInt64)
    }

    /// Has the node that gets the batch say when it is stored.
    static func ask(_ number: UInt64, settled: UInt64, in buffer: OutputBuffer) {
        buffer.patch(10, number)
        buffer.patch(18, settled)
    }

    static func answers(for shard: Int) -> OutputBuffer {
        let buffer = OutputBuffer(capacity: 64)
        buffer.append(answers.rawValue)
        buffer.append(UInt8(truncatingIfNeeded: shard))
        return buffer
    }

    static func appendAnswer(_ number: UInt64, isRefused: Bool, to buffer: OutputBuffer) {
        buffer.append(littleEndian: number)
        buffer.append(isRefused ? 1 : 0 as UInt8)
    }

    static func forEachAnswer(in batch: Bytes, _ body: (_ number: UInt64, _ isRefused: Bool) -> Void) {
        var reader = StoredReader(Bytes(rebasing: batch.dropFirst(2)))
        while reader.rest.count >= answerBytes { body(reader.integer(UInt64.self), reader.byte() != 0) }
    }

    static func pressure(_ isOn: Bool) -> OutputBuffer {
        let buffer = OutputBuffer(capacity: 16)
        buffer.append(pressure.rawValue)
        buffer.append(isOn ? 1 : 0 as UInt8)
        return buffer
    }

    /// - Parameter lead: how far this node's clock is ahead of the sender's, in milliseconds.
    static func messages(of batch: Bytes, lead: Int64) -> LinkMessage.Reader {
        LinkMessage.Reader(Bytes(rebasing: batch[headerBytes...]), lead: lead)
    }

    /// Whether all of a batch of messages can be read, and delivered.
    static func isValid(_ batch: Bytes, lead: Int64) -> Bool {
        var messages = messages(of: batch, lead: lead)
        while messages.next() {
            guard messages.message.kept.contains(.released) || messages.message.isDeliverable else { return false }
        }
        return !messages.isDamaged
    }

    static func shard(of batch: Bytes) -> Int { Int(batch[1]) }
    static func question(of batch: Bytes) -> UInt64 {
        UInt64(littleEndian: batch.loadUnaligned(fromByteOffset: 10, as: UInt64.self))
    }
    static func settled(of batch: Bytes) -> UInt64 {
        UInt64(littleEndian: batch.loadUnaligned(fromByteOffset: 18, as: UInt64.self))
    }
    static func wall(of batch: Bytes) -> Int64 {
        Int64(littleEndian: batch.loadUnaligned(fromByteOffset: 2, as: Int64.self))
    }
}
