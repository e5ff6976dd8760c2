internal import Buffers
internal import CZlib
internal import CZstd

/// Compresses one stream, a chunk at a time. Confined to one thread.
protocol StreamEncoder: AnyObject {
    /// Consumes input and fills output, until one of them is exhausted.
    /// - Parameter isLast: whether the stream ends with this input.
    /// - Returns: the bytes read and written, and whether the end of the stream is written.
    func encode(
        _ input: Bytes, into output: UnsafeMutableRawBufferPointer, isLast: Bool
    ) throws(FileError) -> (read: Int, written: Int, isFinished: Bool)
}

final class GzipStreamEncoder: StreamEncoder {
    /// On the heap, because zlib stores its address.
    private let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)

    init() throws(FileError) {
        stream.initialize(to: z_stream())
        // 15 bits of window, and 16 for gzip's framing.
        guard sluice_deflate_init(stream, Z_DEFAULT_COMPRESSION, 15 + 16) == Z_OK else {
            throw FileError(text: "cannot allocate a gzip encoder", number: 0)
        }
    }

    deinit {
        deflateEnd(stream)
        stream.deallocate()
    }

    func encode(
        _ input: Bytes, into output: UnsafeMutableRawBufferPointer, isLast: Bool
    ) throws(FileError) -> (read: Int, written: Int, isFinished: Bool) {
        stream.pointee.next_in = UnsafeMutablePointer(mutating: input.baseAddress?.assumingMemoryBound(to: UInt8.self))
        stream.pointee.avail_in = UInt32(input.count)
        stream.pointee.next_out = output.baseAddress?.assumingMemoryBound(to: UInt8.self)
        stream.pointee.avail_out = UInt32(output.count)
        let status = deflate(stream, isLast ? Z_FINISH : Z_NO_FLUSH)
        guard status == Z_OK || status == Z_STREAM_END else {
            throw FileError(text: "gzip failed with code \(status)", number: 0)
        }
        return (
            input.count - Int(stream.pointee.avail_in), output.count - Int(stream.pointee.avail_out),
            status == Z_STREAM_END
        )
    }
}

final class ZstdStreamEncoder: StreamEncoder {
    private let context: OpaquePointer

    init() throws(FileError) {
        guard let context = ZSTD_createCCtx() else {
            throw FileError(text: "cannot allocate a zstd encoder", number: 0)
        }
        self.context = context
        try Self.check(ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1))
    }

    deinit { ZSTD_freeCCtx(context) }

    func encode(
        _ input: Bytes, into output: UnsafeMutableRawBufferPointer, isLast: Bool
    ) throws(FileError) -> (read: Int, written: Int, isFinished: Bool) {
        var source = ZSTD_inBuffer(src: input.baseAddress, size: input.count, pos: 0)
        var target = ZSTD_outBuffer(dst: output.baseAddress, size: output.count, pos: 0)
        let remaining = ZSTD_compressStream2(context, &target, &source, isLast ? ZSTD_e_end : ZSTD_e_continue)
        try Self.check(remaining)
        return (source.pos, target.pos, isLast && remaining == 0)
    }

    private static func check(_ result: Int) throws(FileError) {
        guard ZSTD_isError(result) != 0 else { return }
        throw FileError(text: "zstd failed: \(String(cString: ZSTD_getErrorName(result)))", number: 0)
    }
}
