import Buffers
import Glibc

/// Turns a complete unfinished file into a compressed one with its index. After a crash at any step it can run again.
package enum ArchiveFinisher {
    package static func finish(_ file: ArchiveFile) throws(ArchiveError) {
        assert(file.form != .finished, "It is given the form that it replaces.")
        if access(file.path(as: .finished), F_OK) != 0, access(file.path, F_OK) == 0 {
            do throws(ArchiveError) { try compress(file) } catch {
                try Folder.remove(file: file.temporaryPath)
                throw error
            }
        }
        guard access(file.path, F_OK) == 0 else { return }
        try FileHandle(file.folder).sync()
        try Folder.remove(file: file.path)
    }

    private static func compress(_ file: ArchiveFile) throws(ArchiveError) {
        let target = try FileHandle(file.temporaryPath, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW)
        let compressor = try FrameCompressor()
        let output = OutputBuffer()
        var index = FileIndex()
        var keys: [UInt64] = []
        var written = 0
        func flush() throws(ArchiveError) {
            try target.write(output.bytes, at: written)
            written += output.count
            output.removeAll()
        }
        try FrameScanner.forEachRun(of: file, from: 0) { lines throws(ArchiveError) in
            var frame = index.nextFrame
            collectKeys(of: lines, file.name.series, in: &keys, &frame)
            let start = index.filters.count
            frame.filter = start..<start + BloomFilter.append(&keys, to: &index.filters)
            frame.size = try compressor.append(lines, to: output)
            index.frames.append(frame)
            if output.count >= 1 << 20 { try flush() }
            return true
        }
        guard !index.frames.isEmpty else { return try Folder.remove(file: file.temporaryPath) }
        index.append(to: output)
        try flush()
        try target.sync()
        try Folder.rename(file.temporaryPath, to: file.path(as: .finished))
    }

    private static func collectKeys(
        of lines: Bytes, _ series: ArchiveSeries, in keys: inout [UInt64], _ frame: inout Frame
    ) {
        // An empty filter would exclude nothing.
        if series == .trace { keys.append(0) }
        ArchiveRow.forEachLine(in: lines) { line in
            switch series {
            case .rows:
                let head = RowHead(line)
                frame.add(head?.timestamp)
                if let head { BloomFilter.collectKeys(of: head, in: &keys) }
            case .trace:
                let record = TraceLine(line)
                frame.add(record?.timestamp)
                if let record { BloomFilter.collectKey(id: record.id, at: record.timestamp, in: &keys) }
            }
        }
    }
}
