internal import Buffers
internal import CZstd
internal import Compression

/// Compresses one stream with gzip or zstd, a chunk at a time. Confined to one thread.
final class StreamEncoder {
    private let gzip: ZlibStream?
    private let zstd: OpaquePointer?

    init(_ format: FileCompression) throws(FileError) {
        gzip = format == .gzip ? ZlibStream(.compress, .gzip) : nil
        zstd = format == .zstd ? ZSTD_createCCtx() : nil
        guard gzip != nil || zstd != nil else {
            throw FileError(text: "cannot allocate a \(format) encoder", number: 0)
        }
        if let zstd { try Self.check(ZSTD_CCtx_setParameter(zstd, ZSTD_c_checksumFlag, 1)) }
    }

    deinit { ZSTD_freeCCtx(zstd) }

    /// Consumes input and fills output, until one of them is exhausted.
    /// - Parameter isLast: whether the stream ends with this input.
    /// - Returns: the bytes read and written, and whether the end of the stream is written.
    func encode(
        _ input: Bytes, into output: UnsafeMutableRawBufferPointer, isLast: Bool
    ) throws(FileError) -> (read: Int, written: Int, isFinished: Bool) {
        if let step = gzip?.process(input, into: output, isLast: isLast) {
            if let code = step.errorCode { throw FileError(text: "gzip failed with code \(code)", number: 0) }
            return (step.read, step.written, step.isFinished)
        }
        var source = ZSTD_inBuffer(src: input.baseAddress, size: input.count, pos: 0)
        var target = ZSTD_outBuffer(dst: output.baseAddress, size: output.count, pos: 0)
        let remaining = ZSTD_compressStream2(zstd, &target, &source, isLast ? ZSTD_e_end : ZSTD_e_continue)
        try Self.check(remaining)
        return (source.pos, target.pos, isLast && remaining == 0)
    }

    private static func check(_ result: Int) throws(FileError) {
        guard ZSTD_isError(result) != 0 else { return }
        throw FileError(text: "zstd failed: \(String(cString: ZSTD_getErrorName(result)))", number: 0)
    }
}
