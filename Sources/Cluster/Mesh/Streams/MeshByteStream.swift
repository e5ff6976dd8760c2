package import Buffers
import NIOCore
import Synchronization

/// A stream connection for a thread other than the mesh's. No call blocks, and each direction buffers about ``capacity`` bytes.
///
/// Thread-safe. The owner must call ``close()``.
package final class MeshByteStream: Sendable {
    package static let capacity = 1 << 20
    /// How long the peer has to read the remaining bytes after ``close()``.
    private static let lingerTime = TimeAmount.seconds(60)

    private struct State {
        var inbound = ByteBuffer()
        var outbound = ByteBuffer()
        var isClosed = false
    }

    private let state = Mutex(State())
    private let core: MeshCore
    /// Used only on the mesh's loop. It retains this stream until it closes.
    private let connection: MeshConnection

    init(core: MeshCore, connection: MeshConnection) {
        self.core = core
        self.connection = connection
        connection.user = self
    }

    /// - Returns: the number of bytes taken, which is 0 while the buffer is full; nil if the stream is closed.
    package func write(_ bytes: Bytes) -> Int? {
        let (count, wakes): (Int?, Bool) = state.withLock { state in
            guard !state.isClosed else { return (nil, false) }
            let queued = state.outbound.readableBytes
            let count = state.outbound.writeBytes(Bytes(rebasing: bytes.prefix(Self.capacity - queued)))
            return (count, queued == 0 && count > 0)
        }
        if wakes { core.execute { [self] in writabilityChanged() } }
        return count
    }

    /// - Returns: the number of bytes read, which is 0 while none are buffered; nil after the last byte of a closed stream.
    package func read(into buffer: UnsafeMutableRawBufferPointer) -> Int? {
        let (count, wakes): (Int?, Bool) = state.withLock { state in
            let buffered = state.inbound.readableBytes
            guard buffered > 0 else { return (state.isClosed ? nil : 0, false) }
            let count = min(buffered, buffer.count)
            state.inbound.readWithUnsafeReadableBytes { bytes in
                buffer.copyMemory(from: Bytes(rebasing: bytes[..<count]))
                return count
            }
            return (count, buffered >= Self.capacity && buffered - count < Self.capacity)
        }
        if wakes { core.execute { [connection] in connection.resumeReading() } }
        return count
    }

    /// Sends the bytes that were written, then closes the connection.
    package func close() {
        state.withLock { $0.isClosed = true }
        core.execute { [self] in
            flush()
            connection.closeAfterFlush("the stream was closed locally", timeout: Self.lingerTime)
        }
    }

    private func flush() {
        let bytes = state.withLock { exchange(&$0.outbound, with: ByteBuffer()) }
        guard bytes.readableBytes > 0 else { return }
        connection.write(bytes)
    }
}

extension MeshByteStream: ConnectionUser {
    var mayRead: Bool { state.withLock { $0.inbound.readableBytes < Self.capacity } }

    func received(_ buffer: inout ByteBuffer) {
        state.withLock { state in
            if state.inbound.readerIndex >= state.inbound.readableBytes { state.inbound.discardReadBytes() }
            state.inbound.writeBuffer(&buffer)
        }
    }

    func readComplete() {}
    func writabilityChanged() { if connection.isWritable { flush() } }
    func closed(_ reason: String) { state.withLock { $0.isClosed = true } }
}
