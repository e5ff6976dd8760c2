import Buffers

typealias MutableBytes = UnsafeMutableRawBufferPointer

/// The scratch buffers that all sockets of a shard share, so that an idle connection holds none.
///
/// A delegate may write to or close any transport while it receives, so `frames` and `wire` are empty whenever it is called.
final class SocketBuffers {
    /// The most bytes that are read, or encoded, in one step.
    static let chunkSize = 64 * 1024

    /// The bytes of the last `recv`.
    let received = MutableBytes.allocate(byteCount: chunkSize, alignment: 64)
    /// The same bytes, decrypted.
    let plaintext = OutputBuffer()
    /// WebSocket frames before they are encrypted.
    let frames = OutputBuffer()
    /// The bytes for the next `send`.
    let wire = OutputBuffer()

    deinit { received.deallocate() }
}
