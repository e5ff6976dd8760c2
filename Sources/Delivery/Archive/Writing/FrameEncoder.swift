import Buffers
import RowQueue

/// Compresses one file's lines into frames, and indexes them while they are in the CPU's cache. Confined to one thread.
final class FrameEncoder {
    /// A file whose frames have fewer bytes of lines on average is worth compressing again.
    private static let minAverageBytes = Frame.targetBytes / 4

    /// What has not been written to the file yet.
    let output = OutputBuffer()
    /// Of all lines so far.
    private(set) var length = 0
    /// Nil once lines have been taken back.
    private var indexer: FileIndexer?
    private let compressor: FrameCompressor
    private let lines = OutputBuffer()

    init(_ indexer: FileIndexer) throws(ArchiveError) {
        self.indexer = indexer
        compressor = try FrameCompressor()
    }

    /// Whether ``appendEnd()`` gives a file that is about as small as one with full frames.
    var isWorthKeeping: Bool {
        indexer.map { $0.frameCount == 1 || $0.frameCount > 0 && length / $0.frameCount >= Self.minAverageBytes }
            ?? false
    }

    func add(lines more: Bytes) throws(ArchiveError) {
        lines.append(more)
        indexer?.add(more)
        try grow(by: more.count)
    }

    func add(_ row: PackedRow) throws(ArchiveError) {
        let start = lines.count
        let keys = row.appendLine(to: lines)
        indexer?.add(keys)
        try grow(by: lines.count - start)
    }

    private func grow(by count: Int) throws(ArchiveError) {
        length += count
        if lines.count >= Frame.targetBytes { try endFrame() }
    }

    private func endFrame() throws(ArchiveError) {
        guard !lines.isEmpty else { return }
        let size = try compressor.append(lines.bytes, to: output)
        indexer?.endFrame(size: size)
        lines.removeAll()
    }

    /// Ends a chunk of a ``ChunkedFile``, which has at least one line.
    func endChunk() throws(ArchiveError) {
        try endFrame()
        let start = output.count
        ChunkedFile.appendTrailer(length: length, to: output)
        indexer?.extendLastFrame(by: output.count - start)
    }

    /// Forgets the lines that could not be written. The index has them, so it is dropped.
    func rewind(to length: Int) {
        self.length = length
        indexer = nil
        lines.removeAll()
        output.removeAll()
    }

    /// Appends the last frame and the index.
    func appendEnd() throws(ArchiveError) {
        guard let indexer else { preconditionFailure("No line has been taken back.") }
        try endFrame()
        try indexer.appendEnd(to: output)
    }
}
