package import Buffers
import CZstd

/// Compresses independent frames with checksums. Confined to one thread.
final class FrameCompressor {
    private let context: OpaquePointer

    init() throws(ArchiveError) {
        guard let context = ZSTD_createCCtx() else { throw ArchiveError("out of memory for compression") }
        self.context = context
        ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, 1)
        ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1)
    }

    deinit { ZSTD_freeCCtx(context) }

    /// - Returns: the frame's size.
    func append(_ bytes: Bytes, to output: OutputBuffer) throws(ArchiveError) -> Int {
        output.reserve(ZSTD_compressBound(bytes.count))
        let size = try checked(
            ZSTD_compress2(context, output.writePointer, output.room, bytes.baseAddress, bytes.count))
        output.advance(size)
        return size
    }
}

/// Confined to one thread.
package final class ZstdDecompressor {
    package static let magic: [UInt8] = [0x28, 0xB5, 0x2F, 0xFD]
    /// A frame ends at a line's end, and a line holds one message.
    private static let maxFrameBytes: UInt64 = 1 << 30
    private static let invalidSize = ArchiveError("a frame declares an invalid size")

    private let context: OpaquePointer
    /// False while ``stream(_:into:)`` is inside a frame.
    package private(set) var isAtFrameEnd = true

    package init() throws(ArchiveError) {
        guard let context = ZSTD_createDCtx() else { throw ArchiveError("out of memory for decompression") }
        self.context = context
    }

    deinit { ZSTD_freeDCtx(context) }

    /// The size of the frame that the bytes begin with; nil if it is damaged or incomplete.
    static func frameSize(_ bytes: Bytes) -> Int? {
        let size = ZSTD_findFrameCompressedSize(bytes.baseAddress, bytes.count)
        return ZSTD_isError(size) == 0 ? size : nil
    }

    /// 0 for a frame that zstd skips.
    static func contentSize(_ frame: Bytes) throws(ArchiveError) -> Int {
        let size = ZSTD_getFrameContentSize(frame.baseAddress, frame.count)
        guard size <= maxFrameBytes else { throw invalidSize }
        return Int(size)
    }

    /// Replaces the output with the content of whole frames.
    func expand(_ frames: Bytes, into output: OutputBuffer) throws(ArchiveError) {
        output.removeAll()
        var rest = frames
        repeat {
            let stored = try checked(ZSTD_findFrameCompressedSize(rest.baseAddress, rest.count))
            let size = try Self.contentSize(rest)
            guard output.count + size <= Self.maxFrameBytes else { throw Self.invalidSize }
            output.reserve(size)
            output.advance(
                try checked(ZSTD_decompressDCtx(context, output.writePointer, size, rest.baseAddress, stored)))
            rest = Bytes(rebasing: rest[stored...])
        } while !rest.isEmpty
    }

    /// For any zstd file, piece by piece.
    package func stream(_ input: Bytes, into output: UnsafeMutableRawBufferPointer) throws(ArchiveError) -> (
        read: Int, written: Int
    ) {
        var source = ZSTD_inBuffer(src: input.baseAddress, size: input.count, pos: 0)
        var target = ZSTD_outBuffer(dst: output.baseAddress, size: output.count, pos: 0)
        let rest = try checked(ZSTD_decompressStream(context, &target, &source))
        if source.pos + target.pos > 0 { isAtFrameEnd = rest == 0 }
        return (source.pos, target.pos)
    }
}

private func checked(_ result: Int) throws(ArchiveError) -> Int {
    guard ZSTD_isError(result) == 0 else { throw ArchiveError(String(cString: ZSTD_getErrorName(result))) }
    return result
}
