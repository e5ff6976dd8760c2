import Buffers
import Glibc
import Sessions
import Storage

/// The entries that are committed while a core copies a store, in an unlinked file, so that memory stays bounded.
/// Confined to the log's thread.
final class EntrySpool {
    private let path: String
    private let descriptor: Int32
    private let files: any FileOperations
    private var readOffset = 0
    private var writeOffset = 0
    /// The sequence before the next entry to be read, and that of the last one written.
    private(set) var start: UInt64
    private(set) var end: UInt64

    init(path: String, files: any FileOperations, after sequence: UInt64) throws(StorageError) {
        let descriptor = files.open(path, flags: O_RDWR | O_CREAT | O_TRUNC)
        guard descriptor >= 0 else { throw .failed(operation: "open", path: path, errno: -descriptor) }
        // A file that stays is emptied by the next spool.
        _ = files.remove(path)
        self.path = path
        self.files = files
        self.descriptor = descriptor
        start = sequence
        end = sequence
    }

    deinit { files.close(descriptor) }

    var isEmpty: Bool { start == end }

    func append(_ entries: [EntryLog.Entry]) throws(StorageError) {
        let buffer = OutputBuffer()
        for entry in entries { entry.withUnsafeBytes { buffer.append(counted: $0) } }
        try files.write(buffer.bytes, to: descriptor, at: writeOffset, path: path)
        writeOffset += buffer.count
        end += UInt64(entries.count)
    }

    /// Takes the next entries, about `maxBytes` of them.
    func take(maxBytes: Int) throws(StorageError) -> [EntryLog.Entry] {
        var entries: [EntryLog.Entry] = []
        let limit = readOffset + maxBytes
        while !isEmpty, readOffset < limit {
            let size = try read(4).withUnsafeBytes { UInt32(littleEndian: $0.loadUnaligned(as: UInt32.self)) }
            entries.append(try read(Int(size))[...])
            start += 1
        }
        return entries
    }

    private func read(_ count: Int) throws(StorageError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        let result = bytes.withUnsafeMutableBytes { files.read(descriptor, into: $0, at: readOffset) }
        guard result == count else {
            throw .failed(operation: "pread", path: path, errno: result < 0 ? Int32(-result) : EIO)
        }
        readOffset += count
        assert(readOffset <= writeOffset, "The spool is read no further than it is written.")
        return bytes
    }
}
