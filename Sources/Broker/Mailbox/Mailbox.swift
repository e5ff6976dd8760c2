import Buffers
import Mesh
import Sessions
import Synchronization

/// What one shard sends another: a stream of records in the order in which they were written.
///
/// A message crosses as bytes when it is not acknowledged (no allocation), as a reference when it is. Tasks
/// are closures that run on the receiving shard; they are rare.
final class Outbox {
    enum Kind: UInt8 {
        /// Header, then topic, properties and payload.
        case bytes
        /// An owned reference to a ``Message``.
        case message
        /// An owned reference to a ``Message`` and one to the ``Subscription`` that was chosen in a shared group.
        case shared
        /// An owned reference to a ``ShardTask``.
        case task
        /// A batch from another node as it came: lane and slot, count, bytes.
        case batch
        /// Events of the session log: count, bytes.
        case events
    }

    struct BytesHeader: BitwiseCopyable {
        var epoch: UInt64
        var traits: MessageTraits
        var id: MessageID
        var topicCount: UInt32
        var propertiesCount: UInt32
        var payloadCount: UInt32
    }

    fileprivate(set) var stream = OutputBuffer(capacity: 4096)
    /// Bytes of the messages that the stream refers to, for the bound of the mailbox.
    fileprivate(set) var referenced = 0

    deinit { OutboxReader.discard(stream) }

    func append(_ message: MessageView, epoch: UInt64) {
        let size =
            8 + MemoryLayout<BytesHeader>.size + message.topic.count + message.properties.count + message.payload.count
        stream.reserve(size + 8)
        begin(.bytes)
        appendRaw(
            BytesHeader(
                epoch: epoch, traits: message.traits, id: message.id, topicCount: UInt32(message.topic.count),
                propertiesCount: UInt32(message.properties.count), payloadCount: UInt32(message.payload.count)))
        stream.append(message.topic)
        stream.append(message.properties)
        stream.append(message.payload)
        align()
    }

    /// - Parameter copies: replaces the message's own value, which may date from before it was routed.
    func append(_ message: Message, epoch: UInt64, copies: Copies) {
        referenced += message.byteCount
        begin(.message)
        appendRaw(epoch)
        appendRaw(copies)
        appendRaw(UInt(bitPattern: Unmanaged.passRetained(message).toOpaque()))
    }

    func append(_ message: Message, to subscription: Subscription) {
        referenced += message.byteCount
        begin(.shared)
        appendRaw(UInt(bitPattern: Unmanaged.passRetained(message).toOpaque()))
        appendRaw(UInt(bitPattern: Unmanaged.passRetained(subscription).toOpaque()))
    }

    func append(_ task: ShardTask) {
        begin(.task)
        appendRaw(UInt(bitPattern: Unmanaged.passRetained(task).toOpaque()))
    }

    func append(batch: Bytes, lane: MeshLane, from slot: Int) {
        stream.reserve(32 + batch.count)
        begin(.batch)
        appendRaw(UInt64(slot) << 8 | UInt64(lane.rawValue))
        appendRaw(batch.count)
        stream.append(batch)
        align()
    }

    func append(events: Bytes) {
        stream.reserve(24 + events.count)
        begin(.events)
        appendRaw(events.count)
        stream.append(events)
        align()
    }

    private func begin(_ kind: Kind) { appendRaw(UInt64(kind.rawValue)) }

    @inline(__always)
    private func appendRaw<T: BitwiseCopyable>(_ value: T) {
        stream.reserve((MemoryLayout<T>.size + 7) & ~7)
        stream.writePointer.storeBytes(of: value, as: T.self)
        stream.advance((MemoryLayout<T>.size + 7) & ~7)
    }

    /// Records begin at multiples of eight.
    private func align() { stream.advance((8 - stream.count & 7) & 7) }
}

/// A task for a shard. The record that carries it owns it, and it runs once, in that shard's tick.
final class ShardTask: Sendable {
    let run: @Sendable () -> Void

    init(_ run: @escaping @Sendable () -> Void) { self.run = run }
}

/// The receiving end: one for each shard, written by all others under its lock, swapped out whole by its owner.
final class Mailbox: Sendable {
    /// Bytes waiting at which senders stop reading from the clients that publish to this shard.
    static let highWaterMark = 16 * 1024 * 1024

    /// The drained streams that are kept for reuse. A batch from another node fits into a small one, and a saturated
    /// shard's tick into a large one.
    private static let spareLimits = (small: (count: 64, capacity: 128 << 10), large: (count: 2, capacity: 2 << 20))
    /// Streams that may wait without the owner being woken.
    private static let maxUnannounced = 32

    private struct State {
        var streams: [OutputBuffer] = []
        var spare: [OutputBuffer] = []
        var largeSpare: [OutputBuffer] = []
        /// Somebody wakes the owner for these streams.
        var isAnnounced = false
    }

    private let state = Guarded(State())
    /// Bytes that wait or are being worked on: the streams and the messages that they refer to.
    let backlog = Atomic<Int>(0)
    /// Makes the owner's loop drain the mailbox. The loop sets it, like the next, before other threads know the shard.
    nonisolated(unsafe) var wake: @Sendable () -> Void = {}
    /// Runs the owner's tick on the calling thread; false if its own thread has to be woken instead. [ADR-0020]
    nonisolated(unsafe) var runTickInline: @Sendable () -> Bool = { false }

    deinit { discard() }

    /// Lets go of what nobody has taken when the node ends.
    func discard() {
        let streams = state.withLock { state in
            defer { state.streams = [] }
            return state.streams
        }
        for stream in streams { OutboxReader.discard(stream) }
    }

    /// Takes the outbox's stream and leaves an empty one in its place.
    /// - Parameter isUrgent: false if it can wait for a later stream, or for the owner's timer.
    /// - Returns: whether the caller must wake the owner.
    func post(_ outbox: Outbox, isUrgent: Bool = true) -> Bool {
        let stream = outbox.stream
        backlog.wrappingAdd(stream.count + outbox.referenced, ordering: .relaxed)
        outbox.referenced = 0
        let (mustWake, spare) = state.withLock { state -> (Bool, OutputBuffer?) in
            state.streams.append(stream)
            let mustWake = !state.isAnnounced && (isUrgent || state.streams.count >= Self.maxUnannounced)
            if mustWake { state.isAnnounced = true }
            let large = stream.count > Self.spareLimits.small.capacity ? state.largeSpare.popLast() : nil
            return (mustWake, large ?? state.spare.popLast())
        }
        outbox.stream = spare ?? OutputBuffer(capacity: 4096)
        return mustWake
    }

    /// Takes all streams, in the order in which they were posted.
    func take(into streams: inout [OutputBuffer]) {
        state.withLock { state in
            streams.append(contentsOf: state.streams)
            state.streams.removeAll(keepingCapacity: true)
            state.isAnnounced = false
        }
    }

    /// Gives drained streams back for reuse.
    /// - Parameter bytes: what they and the messages that they referred to took.
    func recycle(_ streams: [OutputBuffer], bytes: Int) {
        backlog.wrappingSubtract(bytes, ordering: .relaxed)
        state.withLock { state in
            let (small, large) = Self.spareLimits
            for stream in streams {
                if stream.capacity <= small.capacity {
                    if state.spare.count < small.count { state.spare.append(stream) }
                } else if stream.capacity <= large.capacity, state.largeSpare.count < large.count {
                    state.largeSpare.append(stream)
                }
            }
        }
    }
}
