import Buffers
import CZlib
import RowQueue

/// Compresses bodies with one reusable zlib stream. Confined to one thread.
package final class GzipEncoder {
    /// On the heap, because zlib remembers its address.
    private let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)

    init() throws(SinkFailure) {
        stream.initialize(to: z_stream())
        // 15 bits of window, and 16 for gzip's framing.
        guard sluice_deflate_init(stream, Z_DEFAULT_COMPRESSION, 15 + 16) == Z_OK else {
            throw SinkFailure("out of memory for gzip")
        }
    }

    deinit {
        deflateEnd(stream)
        stream.deallocate()
    }

    /// - Returns: nil if zlib gets no memory.
    package static func compressing(_ bytes: [UInt8]) -> [UInt8]? {
        guard let encoder = try? GzipEncoder() else { return nil }
        let output = OutputBuffer()
        bytes.withUnsafeBytes { encoder.compress($0, into: output) }
        return Array(output.bytes)
    }

    /// Replaces the output with the compressed bytes, which are fewer than 4 GiB.
    func compress(_ bytes: Bytes, into output: OutputBuffer) {
        deflateReset(stream)
        let bound = Int(deflateBound(stream, uLong(bytes.count)))
        output.removeAll()
        output.reserve(bound)
        stream.pointee.next_in = UnsafeMutablePointer(mutating: bytes.baseAddress?.assumingMemoryBound(to: UInt8.self))
        stream.pointee.avail_in = UInt32(bytes.count)
        stream.pointee.next_out = output.writePointer.assumingMemoryBound(to: UInt8.self)
        stream.pointee.avail_out = UInt32(bound)
        let status = deflate(stream, Z_FINISH)
        precondition(status == Z_STREAM_END, "deflateBound leaves room for the whole stream.")
        output.advance(bound - Int(stream.pointee.avail_out))
    }
}
