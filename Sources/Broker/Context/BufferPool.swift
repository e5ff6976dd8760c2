import Buffers

/// Reusable buffers, so that an idle connection holds none. Confined to its shard.
final class BufferPool {
    private static let small = (count: 256, capacity: 64 << 10)
    /// For the subscribers of many publishers, whose buffers would otherwise grow anew in every tick.
    private static let large = (count: 2, capacity: 2 << 20)

    private var smallBuffers: [OutputBuffer] = []
    private var largeBuffers: [OutputBuffer] = []

    @inline(__always)
    func take() -> OutputBuffer { smallBuffers.popLast() ?? OutputBuffer(capacity: 1024) }

    @inline(__always)
    func take(expecting bytes: Int) -> OutputBuffer {
        (bytes > Self.small.capacity ? largeBuffers.popLast() : nil) ?? take()
    }

    func giveBack(_ buffer: OutputBuffer) {
        buffer.removeAll()
        if buffer.capacity <= Self.small.capacity {
            if smallBuffers.count < Self.small.count { smallBuffers.append(buffer) }
        } else if buffer.capacity <= Self.large.capacity, largeBuffers.count < Self.large.count {
            largeBuffers.append(buffer)
        }
    }
}
