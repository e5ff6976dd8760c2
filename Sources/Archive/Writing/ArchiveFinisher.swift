import Buffers
import Glibc

/// Turns a complete plain file into a compressed one with its index. After a crash at any step it can run again.
package enum ArchiveFinisher {
    package static func finish(_ file: ArchiveFile) throws(ArchiveError) {
        if access(file.finishedPath, F_OK) != 0, access(file.openPath, F_OK) == 0 {
            do throws(ArchiveError) { try compress(file) } catch {
                unlink(file.temporaryPath)
                throw error
            }
        }
        guard access(file.openPath, F_OK) == 0 else { return }
        try FileHandle(file.folder).sync()
        try Folder.remove(file: file.openPath)
    }

    private static func compress(_ file: ArchiveFile) throws(ArchiveError) {
        let target = try FileHandle(file.temporaryPath, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW)
        let (compressor, output) = (try FrameCompressor(), OutputBuffer())
        var (index, keys, written) = (FileIndex(), [UInt64](), 0)
        func flush() throws(ArchiveError) {
            try target.write(output.bytes, at: written)
            written += output.count
            output.removeAll()
        }
        try FrameScanner.forEachRun(in: FileHandle(file.openPath), from: 0) { lines throws(ArchiveError) in
            var frame = index.nextFrame
            ArchiveRow.forEachLine(in: lines) { line in
                let row = ArchiveRow(line)
                frame.add(row?.timestamp)
                if let row { BloomFilter.collectKeys(of: row, in: &keys) }
            }
            let start = index.filters.count
            frame.filter = start..<start + BloomFilter.append(&keys, to: &index.filters)
            frame.size = try compressor.append(lines, to: output)
            index.frames.append(frame)
            if output.count >= 1 << 20 { try flush() }
        }
        guard !index.frames.isEmpty else { return try Folder.remove(file: file.temporaryPath) }
        index.append(to: output)
        try flush()
        try target.sync()
        guard rename(file.temporaryPath, file.finishedPath) == 0 else {
            throw ArchiveError(failedTo: "rename \(file.temporaryPath)")
        }
    }
}
