import Buffers
import Glibc

/// Sends one file to one node, chunk by chunk. The receiver says where to continue, so a transfer that was interrupted on
/// either side resumes. Confined to one thread.
package final class CopyTransfer {
    package enum Progress: Equatable {
        case more
        /// The receiver has all that the file had when the transfer began.
        case done
        /// The file is damaged on this node.
        case corrupt
    }

    package let listed: ListedFile
    private var offset: Int
    private let reader: UnfinishedReader
    private var nextFrame: ChunkedFile.Mark?
    private let buffer = OutputBuffer()

    /// - Parameter held: what the receiver is believed to have.
    package init(_ listed: ListedFile, held: FileEntry?, reader: UnfinishedReader) {
        self.listed = listed
        self.reader = reader
        offset = listed.file.form != .finished && held?.form == .partial ? held?.length ?? 0 : 0
    }

    /// Sends the next chunk.
    /// - Throws: an error for which ``ArchiveError/isMissing`` holds if the file has been finished or deleted.
    package func step(_ send: (CopyChunk) throws(ArchiveError) -> CopyChunk.Receipt) throws(ArchiveError) -> Progress {
        let isFinished = listed.file.form == .finished
        guard isFinished || offset < listed.entry.length else { return .done }
        guard let chunk = isFinished ? try bytes() : try lines() else { return .corrupt }
        switch try send(chunk) {
        case .complete: return .done
        case .corrupt: return .corrupt
        case .continueAt(let next):
            guard next != offset else { throw ArchiveError("\(listed.file.path) has been truncated") }
            offset = next
            return !isFinished && offset >= listed.entry.length ? .done : .more
        }
    }

    private func bytes() throws(ArchiveError) -> CopyChunk {
        let file = try FileHandle(listed.file.path)
        try file.read(CopyChunk.targetBytes, at: offset, into: buffer)
        return CopyChunk(
            name: listed.file.name, kind: listed.entry.isDamaged ? .damaged : .finished,
            range: offset..<offset + buffer.count, size: try file.size(), data: ArraySlice(buffer.bytes))
    }

    /// Nil if the file is damaged at the offset.
    private func lines() throws(ArchiveError) -> CopyChunk? {
        let end = try reader.read(offset..<listed.entry.length, of: listed.file, nextFrame: &nextFrame, into: buffer)
        guard end > offset else { return nil }
        return CopyChunk(
            name: listed.file.name, kind: .lines, range: offset..<end, size: 0, data: ArraySlice(buffer.bytes))
    }
}

/// Stores the chunks that other nodes send. After a crash at any step, the disk has no wrong row, and the transfer can
/// resume. Confined to one thread.
package struct CopyReceiver {
    private let store: ArchiveStore

    package init(_ store: ArchiveStore) { self.store = store }

    package func receive(_ chunk: CopyChunk) throws(ArchiveError) -> CopyChunk.Receipt {
        let own = ArchiveFile(chunk.name, .finished, root: store.own.root)
        // A damaged file of this node is replaced where it is.
        var target = access(own.path, F_OK) == 0 ? own : ArchiveFile(chunk.name, .finished, root: store.copies.root)
        if try Self.isSuperfluous(chunk, for: target) {
            if chunk.kind == .finished { store.noteIntact(target) }
            try Folder.remove(file: target.path(as: .partial))
            return .complete
        }
        guard chunk.kind == .lines else { return try receive(finished: chunk, as: target) }
        target.form = .partial
        return .continueAt(try PartialCopy.append(chunk.data, covering: chunk.range, to: target))
    }

    private static func isSuperfluous(_ chunk: CopyChunk, for target: ArchiveFile) throws(ArchiveError) -> Bool {
        guard access(target.path, F_OK) == 0 else { return false }
        guard chunk.kind == .finished else { return true }
        return chunk.range.lowerBound == 0 ? try isIntact(target.path) : false
    }

    private func receive(finished chunk: CopyChunk, as target: ArchiveFile) throws(ArchiveError) -> CopyChunk.Receipt {
        try Folder.make(target.folder)
        let file = try FileHandle(target.hiddenPath("incoming"), O_RDWR | O_CREAT | O_NOFOLLOW)
        if try file.size() >= chunk.size { try file.truncate(to: 0) }
        if case let size = try file.size(), size != chunk.range.lowerBound { return .continueAt(size) }
        try file.write(chunk.data, at: chunk.range.lowerBound)
        guard chunk.range.upperBound >= chunk.size else { return .continueAt(chunk.range.upperBound) }
        if chunk.kind != .damaged, try !Self.isIntact(file.path) {
            try Folder.remove(file: file.path)
            return .corrupt
        }
        if chunk.kind == .damaged, try PartialCopy.finish(target, takingRestOf: file) {
            try Folder.remove(file: file.path)
            return .complete
        }
        try file.sync()
        try Folder.rename(file.path, to: target.path)
        try FileHandle(target.folder).sync()
        try Folder.remove(file: target.path(as: .partial))
        if chunk.kind == .damaged { store.copies.noteDamage(of: target) }
        return .complete
    }

    /// Whether the index and all frames of a finished file have their checksums.
    static func isIntact(_ path: String) throws(ArchiveError) -> Bool {
        let file = try FileHandle(path)
        guard let index = try FileIndex.read(file, withFilters: true) else { return false }
        let decompressor = try ZstdDecompressor()
        let stored = OutputBuffer()
        let lines = OutputBuffer()
        for frame in index.frames {
            try file.read(frame.size, at: frame.offset, into: stored)
            do throws(ArchiveError) { try decompressor.expand(stored.bytes, into: lines) } catch { return false }
        }
        return true
    }
}
