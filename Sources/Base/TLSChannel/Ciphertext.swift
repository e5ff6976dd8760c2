import Buffers
import NIOCore
import TLS

/// Collects a session's output for one write. The channel takes the storage along, so nothing is copied again.
final class Ciphertext: TLSOutput {
    /// At least what a record adds to its plaintext.
    private static let recordOverhead = 96

    private var buffer = ByteBuffer()

    var isEmpty: Bool { buffer.readableBytes == 0 }

    func reserve(forPlaintext count: Int) {
        buffer.reserveCapacity(
            minimumWritableBytes: count + (count / TLSSession.maxRecordSize + 1) * Self.recordOverhead)
    }

    func append(_ bytes: Bytes) { buffer.writeBytes(bytes) }

    func take() -> ByteBuffer { exchange(&buffer, with: ByteBuffer()) }
}
