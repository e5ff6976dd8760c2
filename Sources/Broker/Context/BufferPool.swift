import Buffers

/// Reusable buffers, so that an idle connection holds none. Confined to its shard.
final class BufferPool {
    private static let maxBuffers = 256
    private static let maxCapacity = 64 * 1024

    private var buffers: [OutputBuffer] = []

    @inline(__always)
    func take() -> OutputBuffer { buffers.popLast() ?? OutputBuffer(capacity: 1024) }

    func giveBack(_ buffer: OutputBuffer) {
        buffer.removeAll()
        if buffers.count < Self.maxBuffers, buffer.capacity <= Self.maxCapacity { buffers.append(buffer) }
    }
}
