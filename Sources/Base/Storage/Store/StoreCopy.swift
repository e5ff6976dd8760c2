package import Buffers
import Glibc
import Synchronization

/// A store's log as of one commit, for another machine. It keeps each segment's file open until that is sent, so
/// compaction may go on.
///
///     count of segments (8) · for each: number (8) · size (8) · bytes
package final class StoreCopy: Sendable {
    private static let chunkBytes = 256 * 1024

    private let log: SegmentLog
    /// The segments that have not been sent, the oldest last.
    private let unsent: Mutex<[(segment: Segment, size: Int)]>

    package init(of store: DurableStore) {
        log = store.log
        let segments: [(segment: Segment, size: Int)] = store.lock.withLock {
            let end = store.log.end.location
            return store.index.segments.compactMap { segment in
                segment.map { ($0, $0.number == end.segment ? end.offset : $0.sealedSize) }
            }
        }
        unsent = Mutex(segments.reversed())
    }

    /// This call blocks, and must be made only once.
    package func send(_ write: (Bytes) throws(StorageError) -> Void) throws(StorageError) {
        guard try log.waitForWriter(milliseconds: 10_000) else { throw .backlog }
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.chunkBytes, alignment: 8)
        defer { buffer.deallocate() }
        func send(_ number: Int) throws(StorageError) {
            buffer.storeBytes(of: UInt64(number).littleEndian, as: UInt64.self)
            try write(Bytes(rebasing: buffer[..<8]))
        }
        try send(unsent.withLock { $0.count })
        while let (segment, size) = unsent.withLock({ $0.popLast() }) {
            try send(Int(segment.number))
            try send(size)
            for offset in stride(from: 0, to: size, by: Self.chunkBytes) {
                let part = UnsafeMutableRawBufferPointer(rebasing: buffer.prefix(size - offset))
                let count = segment.read(into: part, at: offset)
                guard count == part.count else {
                    throw .failed(operation: "pread", path: segment.path, errno: count < 0 ? Int32(-count) : EIO)
                }
                try write(Bytes(part))
            }
        }
    }

    /// Writes and syncs a copy in an empty directory. Opening it checks the records. Blocks.
    /// - Parameters:
    ///   - makeRoom: gets the size of each file before that is written.
    ///   - read: fills the whole buffer.
    package static func receive(
        into directory: String, files: any FileOperations = SystemFiles(),
        makeRoom: (Int) throws(StorageError) -> Void,
        _ read: (UnsafeMutableRawBufferPointer) throws(StorageError) -> Void
    ) throws(StorageError) {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: chunkBytes, alignment: 8)
        defer { buffer.deallocate() }
        func number() throws(StorageError) -> Int {
            try read(UnsafeMutableRawBufferPointer(rebasing: buffer[..<8]))
            return Int(clamping: UInt64(littleEndian: buffer.load(as: UInt64.self)))
        }
        for _ in 0..<(try number()) {
            let path = directory + "/" + LogFormat.fileName(UInt32(clamping: try number()))
            let size = try number()
            try makeRoom(size)
            let file = files.open(path, flags: O_WRONLY | O_CREAT | O_EXCL)
            guard file >= 0 else { throw .failed(operation: "open", path: path, errno: -file) }
            defer { files.close(file) }
            for offset in stride(from: 0, to: size, by: chunkBytes) {
                let part = UnsafeMutableRawBufferPointer(rebasing: buffer.prefix(size - offset))
                try read(part)
                try files.write(Bytes(part), to: file, at: offset, path: path)
            }
            let code = files.sync(file)
            if code < 0 { throw .failed(operation: "fdatasync", path: path, errno: Int32(-code)) }
        }
        let code = files.syncDirectory(directory)
        if code < 0 { throw .failed(operation: "fsync", path: directory, errno: Int32(-code)) }
    }
}
