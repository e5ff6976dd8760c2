package import Buffers
package import Sessions

/// QoS 0 messages of a session that is handed over, on their way through the leader to the next holder. They are not logged.
package struct Relay {
    let target: Holder
    /// Counts them as dropped if the leader cannot pass them on.
    let sourceShard: UInt8
    let dropReason: UInt8
    let count: UInt32
    /// Pairs of ``ShardEvent/body(_:)`` and ``ShardEvent/relayed(client:_:)``.
    let events: Bytes

    package init(_ events: Bytes, count: Int, to target: Holder, from shard: Int, dropReason: UInt8) {
        self.target = target
        sourceShard = UInt8(shard)
        self.dropReason = dropReason
        self.count = UInt32(clamping: count)
        self.events = events
    }

    init(_ input: inout StoredReader) {
        target = Holder(&input)
        sourceShard = input.byte()
        dropReason = input.byte()
        count = input.integer()
        events = input.counted()
    }

    func append(to buffer: OutputBuffer) {
        target.append(to: buffer)
        buffer.append(sourceShard)
        buffer.append(dropReason)
        buffer.append(littleEndian: count)
        buffer.append(counted: events)
    }
}

/// Asks for the shared groups' messages in an offline session's queue, so that its holder can give them to other members.
package struct UnsentRequest {
    let epoch: UInt64
    /// Returned with the answer, so that the holder ignores one that a connection has overtaken.
    let token: UInt64
    let position: UInt64
    /// The limit of a session's queue.
    let maxMessages: UInt32

    package init(epoch: UInt64, token: UInt64, from position: UInt64, maxMessages: Int) {
        self.epoch = epoch
        self.token = token
        self.position = position
        self.maxMessages = UInt32(clamping: maxMessages)
    }

    init(_ input: inout StoredReader) {
        epoch = input.integer()
        token = input.integer()
        position = input.integer()
        maxMessages = input.integer()
    }

    func append(to buffer: OutputBuffer) {
        for number in [epoch, token, position] { buffer.append(littleEndian: number) }
        buffer.append(littleEndian: maxMessages)
    }
}
