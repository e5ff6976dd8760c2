import Sessions
import Buffers

/// A ``LinkMessage`` in four bytes of header instead of 41: it is like the one before it in its batch but for identity, topic and payload. Most are,
/// since a batch is of one tick; and each byte over a link is encrypted, decrypted, and copied several times. [ADR-0012]
///
///     1 (1 bit) · topic count, 0 for the same topic (8 bits) · by how much the id is larger (7 bits) · payload count (16 bits)
///     topic · payload
///
/// One little-endian word, in the place of a message's length, which never has the highest bit. Both messages are *plain*: without properties,
/// publisher, expiry or group.
struct ShortMessage {
    static let headerBytes = 4

    let word: UInt32

    var topicCount: Int { Int(word >> 23 & 0xFF) }
    var step: UInt64 { UInt64(word >> 16 & 0x7F) }
    var payloadCount: Int { Int(word & 0xFFFF) }
    /// With the header.
    var size: Int { Self.headerBytes + topicCount + payloadCount }

    /// Nil unless the bytes begin with a whole one.
    @inline(__always)
    init?(_ bytes: Bytes) {
        guard bytes.count >= Self.headerBytes else { return nil }
        word = UInt32(littleEndian: bytes.loadUnaligned(as: UInt32.self))
        guard word >> 31 == 1, size <= bytes.count else { return nil }
    }

    /// Nil when a number does not fit.
    @inline(__always)
    private init?(topicCount: Int, step: UInt64, payloadCount: Int) {
        guard topicCount <= 0xFF, step <= 0x7F, payloadCount <= 0xFFFF else { return nil }
        word = 1 << 31 | UInt32(topicCount) << 23 | UInt32(step) << 16 | UInt32(payloadCount)
    }

    /// Appends messages for all who subscribe to one batch, each as short as it can be. Others may write to the batch in between.
    struct Writer {
        /// Where the last message ends in the batch; negative when it is not plain.
        private var end = -1
        private var flags: UInt8 = 0
        private var hops: UInt8 = 0
        private var copies = Copies.unknown
        private var receivedAt: Int64 = 0
        private var id = MessageID(high: 0, low: 0)
        /// Where its topic stands in the batch.
        private var topic = 0..<0

        /// The message's publisher is left out.
        @inline(__always)
        mutating func append(_ message: MessageView, to batch: OutputBuffer) {
            guard batch.count == end, LinkMessage.flags(of: message.traits) == flags, message.traits.hops == hops,
                message.traits.copies == copies,
                message.traits.receivedAt == receivedAt, message.id.high == id.high, message.properties.count == 0
            else { return appendInFull(message, to: batch) }
            let isSameTopic = compareBytes(Bytes(rebasing: batch.bytes[topic]), message.topic) == 0
            guard
                let short = ShortMessage(
                    topicCount: isSameTopic ? 0 : message.topic.count, step: message.id.low &- id.low,
                    payloadCount: message.payload.count)
            else { return appendInFull(message, to: batch) }
            batch.append(littleEndian: short.word)
            if !isSameTopic {
                topic = batch.count..<batch.count + message.topic.count
                batch.append(message.topic)
            }
            batch.append(message.payload)
            (end, id.low) = (batch.count, message.id.low)
        }

        @inline(never)
        private mutating func appendInFull(_ message: MessageView, to batch: OutputBuffer) {
            var message = message
            message.uncountedPublisher = nil
            LinkMessage.append(message, group: Bytes(start: nil, count: 0), passes: 0, to: batch)
            end = message.properties.count == 0 && !message.traits.hasExpiry ? batch.count : -1
            (flags, hops, copies) = (LinkMessage.flags(of: message.traits), message.traits.hops, message.traits.copies)
            (receivedAt, id) = (message.traits.receivedAt, message.id)
            let topicEnd = batch.count - message.payload.count
            topic = topicEnd - message.topic.count..<topicEnd
        }
    }
}
