import Buffers

/// The batches of the lane `messages`: kind, then
///
///     messages:           sender's shard (1) · sender's clock (8) · messages
///     numbered, resent:   the same · number (8) · sender's clock at the first sending (8)
///     missed:             sender's shard (1) · sender's clock (8) · ``MissedTopics``
///     pressure:           1 to pause, 0 to resume
enum MessageBatch: UInt8 {
    case messages = 1
    case pressure = 2
    /// It has a message of QoS 1 or 2, and is acknowledged at once.
    case numbered = 3
    /// The QoS 1 and 2 messages of a numbered batch, after an outage.
    case resent = 4
    case missed = 5

    struct Stamp {
        /// Rises with each numbered batch of a shard, for whichever node.
        let number: UInt64
        let sentAt: Int64
    }

    static let headerBytes = 10

    private var stampBytes: Int { self == .numbered || self == .resent ? 16 : 0 }

    /// Nil for a kind that this version does not know.
    init?(of batch: Bytes) {
        guard let first = batch.first else { return nil }
        self.init(rawValue: first)
    }

    func begin(_ buffer: OutputBuffer, shard: Int, wall: Int64) {
        buffer.append(rawValue)
        buffer.append(UInt8(truncatingIfNeeded: shard))
        buffer.append(littleEndian: wall)
    }

    /// Turns a complete batch of messages into one of this kind.
    func seal(_ buffer: OutputBuffer, with stamp: Stamp) {
        (buffer.writePointer - buffer.count).storeBytes(of: rawValue, as: UInt8.self)
        buffer.append(littleEndian: stamp.number)
        buffer.append(littleEndian: stamp.sentAt)
    }

    static func pressure(_ isOn: Bool) -> OutputBuffer {
        let buffer = OutputBuffer(capacity: 16)
        buffer.append(pressure.rawValue)
        buffer.append(flag: isOn)
        return buffer
    }

    /// Whether the batch has a header, and a stamp if this kind has one. The functions below require it.
    func isComplete(_ batch: Bytes) -> Bool { self != .pressure && batch.count >= Self.headerBytes + stampBytes }

    func body(of batch: Bytes) -> Bytes { Bytes(rebasing: batch[Self.headerBytes..<batch.count - stampBytes]) }

    func stamp(of batch: Bytes) -> Stamp? {
        guard stampBytes > 0 else { return nil }
        var reader = StoredReader(Bytes(rebasing: batch.suffix(stampBytes)))
        return Stamp(number: reader.integer(), sentAt: reader.integer())
    }

    static func shard(of batch: Bytes) -> Int { Int(batch[1]) }

    static func wall(of batch: Bytes) -> Int64 {
        Int64(littleEndian: batch.loadUnaligned(fromByteOffset: 2, as: Int64.self))
    }

    /// How far this node's clock is ahead of the sender's, in milliseconds. It includes the time in transit.
    static func lead(of batch: Bytes, wall: Int64) -> Int64 {
        let (difference, overflows) = wall.subtractingReportingOverflow(Self.wall(of: batch))
        return overflows ? 0 : difference
    }
}
