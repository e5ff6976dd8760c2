package import Buffers
import CZlib

/// Compresses or expands one deflate stream. Confined to one thread. [RFC 1950] [RFC 1951] [RFC 1952]
package final class ZlibStream {
    package enum Direction: Sendable { case compress, expand }

    /// The raw values are zlib's `windowBits`.
    package enum Framing: Int32, Sendable {
        case raw = -15
        case zlib = 15
        case gzip = 31
    }

    /// The result of ``process(_:into:isLast:)``.
    package struct Step {
        package let read: Int
        package let written: Int
        /// Whether the stream has ended.
        package let isFinished: Bool
        /// zlib's code if the data is invalid, or if no progress was possible, as at the end of truncated data.
        package let errorCode: Int32?
    }

    private let direction: Direction
    /// On the heap, because zlib stores its address.
    private let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)

    /// Nil if zlib gets no memory.
    package init?(_ direction: Direction, _ framing: Framing) {
        self.direction = direction
        stream.initialize(to: z_stream())
        let status =
            direction == .compress
            ? sluice_deflate_init(stream, Z_DEFAULT_COMPRESSION, framing.rawValue)
            : sluice_inflate_init(stream, framing.rawValue)
        guard status == Z_OK else { return nil }
    }

    deinit {
        _ = direction == .compress ? deflateEnd(stream) : inflateEnd(stream)
        stream.deallocate()
    }

    /// Consumes input and fills output until one of them is exhausted. Each is smaller than 4 GiB.
    /// - Parameter isLast: whether compression ends with this input. Expansion finds the end in the data.
    package func process(_ input: Bytes, into output: UnsafeMutableRawBufferPointer, isLast: Bool = false) -> Step {
        // zlib only reads through this pointer.
        stream.pointee.next_in = UnsafeMutablePointer(mutating: input.baseAddress?.assumingMemoryBound(to: UInt8.self))
        stream.pointee.avail_in = UInt32(input.count)
        stream.pointee.next_out = output.baseAddress?.assumingMemoryBound(to: UInt8.self)
        stream.pointee.avail_out = UInt32(output.count)
        let status =
            direction == .compress ? deflate(stream, isLast ? Z_FINISH : Z_NO_FLUSH) : inflate(stream, Z_NO_FLUSH)
        return Step(
            read: input.count - Int(stream.pointee.avail_in), written: output.count - Int(stream.pointee.avail_out),
            isFinished: status == Z_STREAM_END, errorCode: status == Z_OK || status == Z_STREAM_END ? nil : status)
    }

    /// Starts a new stream, and replaces the output with all of it.
    package func compress(_ bytes: Bytes, into output: OutputBuffer) {
        precondition(direction == .compress, "The stream was created for compression.")
        deflateReset(stream)
        let bound = Int(deflateBound(stream, uLong(bytes.count)))
        output.removeAll()
        output.reserve(bound)
        let step = process(bytes, into: .init(start: output.writePointer, count: bound), isLast: true)
        precondition(step.isFinished, "deflateBound leaves room for the whole stream.")
        output.advance(step.written)
    }

    /// - Returns: nil if zlib gets no memory.
    package static func compressed(_ bytes: [UInt8], as framing: Framing) -> [UInt8]? {
        guard let stream = ZlibStream(.compress, framing) else { return nil }
        return OutputBuffer.encode { output in bytes.withUnsafeBytes { stream.compress($0, into: output) } }
    }

    /// - Parameter limit: the maximum size of the result, at least 1. That many bytes are allocated.
    /// - Returns: nil if the data is invalid, is truncated or exceeds the limit, or if zlib gets no memory.
    package static func expanded(_ bytes: [UInt8], from framing: Framing, limit: Int) -> [UInt8]? {
        guard let stream = ZlibStream(.expand, framing) else { return nil }
        var output = [UInt8](repeating: 0, count: limit)
        let step = bytes.withUnsafeBytes { input in output.withUnsafeMutableBytes { stream.process(input, into: $0) } }
        return step.isFinished ? Array(output[..<step.written]) : nil
    }
}
