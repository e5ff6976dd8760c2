import Buffers
import CCRC32C
import Glibc

/// The index in a file, so that a start reads the log only from there on; docs/reference/log-format.md says the format.
///
/// It is written while the store is at work, part by part: what a part shows may be newer than the place in the log at
/// which the snapshot begins. Reading the log from that place on sets it right, whatever it was.
enum Snapshot {
    static let fileName = "snapshot"
    static let temporaryName = "snapshot.new"
    static let magic: UInt64 = 0x5041_4E53_4349_4C53  // "SLICSNAP"
    static let version: UInt32 = 1

    static let queueTag: UInt8 = 1
    static let tableTag: UInt8 = 2
    static let segmentTag: UInt8 = 3
    static let endTag: UInt8 = 0

    /// The file is written and read in pieces of about this size, however long the queues are.
    static let pieceBytes = 1 << 18
}

/// Writes it, on the maintenance thread.
struct SnapshotWriter {
    /// A queue at one moment. It is taken under the store's lock in constant time, and written without the lock.
    struct QueueCopy {
        let id: UInt64
        let committed: UInt64
        let record: LogLocation
        let recordSize: Int
        let name: [UInt8]
        let entries: QueueEntries

        init?(_ queue: StoredQueue) {
            guard !queue.isDropped else { return nil }
            (id, committed, name, entries) = (queue.id, queue.committed, queue.name, queue.entries)
            (record, recordSize) = (queue.record, queue.recordSize)
        }
    }

    private let files: any FileOperations
    private let path: String
    private let descriptor: Int32
    private let buffer = OutputBuffer(capacity: 2 * Snapshot.pieceBytes)
    private var offset = 0
    private var crc: UInt32 = 0

    init(directory: String, files: any FileOperations) throws(StorageError) {
        self.files = files
        path = directory + "/" + Snapshot.temporaryName
        descriptor = files.open(path, flags: O_RDWR | O_CREAT | O_TRUNC)
        if descriptor < 0 { throw .failed(operation: "open", path: path, errno: -descriptor) }
    }

    func close() { files.close(descriptor) }

    mutating func header(_ end: (location: LogLocation, sequence: UInt64), highestQueueID: UInt64) {
        buffer.append(littleEndian: Snapshot.magic)
        buffer.append(littleEndian: Snapshot.version)
        buffer.append(littleEndian: UInt32(0))
        buffer.append(littleEndian: end.location.rawValue)
        buffer.append(littleEndian: end.sequence)
        buffer.append(littleEndian: highestQueueID)
    }

    mutating func segment(_ segment: Segment) {
        buffer.append(Snapshot.segmentTag)
        buffer.append(littleEndian: segment.number)
        buffer.append(littleEndian: UInt64(segment.control))
    }

    mutating func queue(_ queue: QueueCopy) throws(StorageError) {
        buffer.append(Snapshot.queueTag)
        buffer.append(littleEndian: queue.id)
        buffer.append(littleEndian: queue.committed)
        buffer.append(littleEndian: queue.record.rawValue)
        buffer.append(littleEndian: UInt32(queue.recordSize))
        buffer.append(littleEndian: UInt32(queue.name.count))
        buffer.append(queue.name)
        buffer.append(littleEndian: UInt32(queue.entries.count))
        var next: UInt64? = 0
        while let start = next.take() {
            queue.entries.forEach(from: start) { position, entry in
                guard !isFull else {
                    next = position
                    return false
                }
                // One append takes a fraction of the time of four generic ones.
                let fields = (
                    position.littleEndian, entry.place.littleEndian, entry.length.littleEndian, entry.note.littleEndian
                )
                withUnsafeBytes(of: fields) { buffer.append($0) }
                return true
            }
            if isFull { try write() }
        }
    }

    mutating func entry(_ key: TableKey, _ entry: TableEntry) throws(StorageError) {
        buffer.append(Snapshot.tableTag)
        buffer.append(littleEndian: key.table)
        buffer.append(littleEndian: entry.location.rawValue)
        buffer.append(littleEndian: entry.size)
        buffer.append(littleEndian: UInt32(key.bytes.count))
        buffer.append(key.bytes)
        if isFull { try write() }
    }

    /// Whether enough has gathered for a write.
    private var isFull: Bool { buffer.count >= Snapshot.pieceBytes }

    private mutating func write() throws(StorageError) {
        crc = sluice_crc32c(crc, buffer.bytes.baseAddress, buffer.count)
        try writeBuffer()
    }

    private mutating func writeBuffer() throws(StorageError) {
        try files.write(buffer.bytes, to: descriptor, at: offset, path: path)
        offset += buffer.count
        buffer.removeAll()
    }

    /// Makes it the snapshot.
    mutating func finish(directory: String) throws(StorageError) {
        buffer.append(Snapshot.endTag)
        try write()
        buffer.append(littleEndian: crc)
        try writeBuffer()
        try check("fdatasync", files.sync(descriptor))
        try check("rename", files.rename(path, to: directory + "/" + Snapshot.fileName))
        try check("fsync", files.syncDirectory(directory))
    }

    private func check(_ operation: String, _ code: Int) throws(StorageError) {
        if code < 0 { throw .failed(operation: operation, path: path, errno: Int32(-code)) }
    }
}

/// Reads it. Everything in the file is checked by its CRC first, then by bounds. A large file is read twice for that, so
/// the bytes that are parsed are checked as well.
struct SnapshotReader {
    enum Result {
        case none
        case unusable(Finding)
        case loaded(StoreIndex, SegmentLog.Start)
    }

    private var window: SegmentWindow
    /// Where the CRC begins.
    private let end: Int
    private var at = 0
    /// Of the bytes before `at`.
    private var parsedCRC: UInt32 = 0

    static func load(directory: String, files: any FileOperations) -> Result {
        let path = directory + "/" + Snapshot.fileName
        let descriptor = files.open(path, flags: O_RDONLY)
        if descriptor == -ENOENT { return .none }
        guard descriptor >= 0 else { return .unusable(Finding(.snapshotUnusable, file: path, offset: 0)) }
        let file = Segment(number: 0, salt: 0, path: path, files: files)
        file.descriptor = descriptor
        let size = max(0, files.size(descriptor))
        var reader = SnapshotReader(file, size: size)
        defer { reader.window.deallocate() }
        if size >= 44, let crc = reader.verifiedCRC(), let loaded = reader.read(), reader.parsedCRC == crc {
            return .loaded(loaded.0, loaded.1)
        }
        return .unusable(Finding(.snapshotUnusable, file: path, offset: 0, length: size))
    }

    private init(_ file: Segment, size: Int) {
        window = SegmentWindow(file, end: size)
        end = size - 4
    }

    /// - Returns: nil when the file does not match its CRC.
    private mutating func verifiedCRC() -> UInt32? {
        var crc: UInt32 = 0
        for offset in stride(from: 0, to: end, by: Snapshot.pieceBytes) {
            guard let piece = window.bytes(at: offset, count: min(Snapshot.pieceBytes, end - offset)) else {
                return nil
            }
            crc = sluice_crc32c(crc, piece.baseAddress, piece.count)
        }
        return window.bytes(at: end, count: 4)?.raw(0, as: UInt32.self) == crc ? crc : nil
    }

    /// Valid until the next call.
    private mutating func next(bytes count: Int) -> Bytes? {
        guard count <= end - at, let bytes = window.bytes(at: at, count: count) else { return nil }
        at += count
        parsedCRC = sluice_crc32c(parsedCRC, bytes.baseAddress, count)
        return bytes
    }

    private mutating func next<T: FixedWidthInteger & BitwiseCopyable>(_ type: T.Type) -> T? {
        next(bytes: MemoryLayout<T>.size)?.raw(0, as: type)
    }

    private mutating func nextBytes() -> [UInt8]? {
        guard let count = next(UInt32.self), let bytes = next(bytes: Int(count)) else { return nil }
        return Array(bytes)
    }

    private mutating func read() -> (StoreIndex, SegmentLog.Start)? {
        guard next(UInt64.self) == Snapshot.magic, next(UInt32.self) == Snapshot.version, next(UInt32.self) == 0,
            let location = next(UInt64.self), let sequence = next(UInt64.self), let highest = next(UInt64.self)
        else { return nil }
        let index = StoreIndex()
        index.isReplaying = true
        index.highestQueueID = highest
        while let tag = next(UInt8.self) {
            switch tag {
            case Snapshot.queueTag: guard readQueue(index) else { return nil }
            case Snapshot.tableTag: guard readEntry(index) else { return nil }
            case Snapshot.segmentTag:
                guard let number = next(UInt32.self), let control = next(UInt64.self) else { return nil }
                index.replayedControl[number] = Int(clamping: control)
            case Snapshot.endTag:
                let start = SegmentLog.Start(location: LogLocation(rawValue: location), sequence: sequence)
                return at == end ? (index, start) : nil
            default: return nil
            }
        }
        return nil
    }

    private mutating func readQueue(_ index: StoreIndex) -> Bool {
        guard let id = next(UInt64.self), let committed = next(UInt64.self), let record = next(UInt64.self),
            let size = next(UInt32.self), let name = nextBytes(), let count = next(UInt32.self)
        else { return false }
        let queue = StoredQueue(id: id, name: name)
        queue.committed = committed
        queue.record = LogLocation(rawValue: record)
        queue.recordSize = Int(size)
        var entries = QueueEntries()
        for first in stride(from: 0, to: Int(count), by: 1024) {
            guard let bytes = next(bytes: 24 * min(1024, Int(count) - first)) else { return false }
            for at in stride(from: 0, to: bytes.count, by: 24) {
                let (position, place) = (bytes.raw(at, as: UInt64.self), bytes.raw(at + 8, as: UInt64.self))
                let (length, note) = (bytes.raw(at + 16, as: UInt32.self), bytes.raw(at + 20, as: UInt32.self))
                guard place != 0, position < .max else { return false }
                entries.set(position, QueueEntry(place: place, length: length, note: note))
            }
        }
        queue.entries = entries
        index.queues[id] = queue
        index.highestQueueID = max(index.highestQueueID, id)
        return true
    }

    private mutating func readEntry(_ index: StoreIndex) -> Bool {
        guard let table = next(UInt32.self), let location = next(UInt64.self), let size = next(UInt32.self),
            let key = nextBytes()
        else { return false }
        index.put(TableKey(table: table, bytes: key), LogLocation(rawValue: location), Int(size))
        return true
    }
}
