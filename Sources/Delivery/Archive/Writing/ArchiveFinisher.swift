import Buffers
import Glibc

/// An open file that gets no more rows.
package struct SealedFile: Sendable {
    package let file: ArchiveFile
    /// What makes it a finished file when it is written at that offset; nil if it has to be compressed again.
    var end: (offset: Int, bytes: [UInt8])?
}

/// Turns a complete unfinished file into a finished one. After a crash at any step it can run again.
package enum ArchiveFinisher {
    package static func finish(_ sealed: SealedFile) throws(ArchiveError) {
        let file = sealed.file
        guard let end = sealed.end, isPending(file), case let handle = try FileHandle(file.path, O_RDWR | O_NOFOLLOW),
            try ChunkedFile.mark(at: end.offset, in: handle) != nil
        else { return try finish(file) }
        try handle.write(end.bytes[...], at: end.offset)
        try handle.truncate(to: end.offset + end.bytes.count)
        try handle.sync()
        try Folder.rename(file.path, to: file.path(as: .finished))
        try FileHandle(file.folder).sync()
    }

    /// Compresses it again, into full frames.
    package static func finish(_ file: ArchiveFile) throws(ArchiveError) {
        assert(file.form != .finished, "It is given the form that it replaces.")
        if isPending(file) {
            do throws(ArchiveError) { try rewrite(file) } catch {
                try Folder.remove(file: file.temporaryPath)
                throw error
            }
        }
        guard access(file.path, F_OK) == 0 else { return }
        try FileHandle(file.folder).sync()
        try Folder.remove(file: file.path)
    }

    private static func isPending(_ file: ArchiveFile) -> Bool {
        access(file.path(as: .finished), F_OK) != 0 && access(file.path, F_OK) == 0
    }

    private static func rewrite(_ file: ArchiveFile) throws(ArchiveError) {
        let source = try FileHandle(file.path)
        let isPlain = try file.isPlain(source)
        let target = try FileHandle(file.temporaryPath, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW)
        let encoder = try FrameEncoder(FileIndexer(file.name.series))
        var written = 0
        func flush() throws(ArchiveError) {
            try target.write(encoder.output.bytes, at: written)
            written += encoder.output.count
            encoder.output.removeAll()
        }
        func add(_ lines: Bytes) throws(ArchiveError) -> Bool {
            try ArchiveRow.forEachLine(in: lines) { line throws(ArchiveError) in
                try encoder.add(lines: Bytes(start: line.baseAddress, count: line.count + 1))
            }
            if encoder.output.count >= 1 << 20 { try flush() }
            return true
        }
        if isPlain {
            try FrameScanner.forEachRun(inPlain: source, from: 0, add)
        } else if try !FrameScanner.forEachRun(inChunked: source, isCopy: file.form == .partial, add) {
            // Without an index it counts as damaged: searches read its intact frames and say so, and a copy can repair it.
            try Folder.remove(file: file.temporaryPath)
            try Folder.rename(file.path, to: file.path(as: .finished))
            return try FileHandle(file.folder).sync()
        }
        guard encoder.length > 0 else { return try Folder.remove(file: file.temporaryPath) }
        try encoder.appendEnd()
        try flush()
        try target.sync()
        try Folder.rename(file.temporaryPath, to: file.path(as: .finished))
    }
}
