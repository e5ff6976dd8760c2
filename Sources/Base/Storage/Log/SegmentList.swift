import Buffers
import CCRC32C
import Synchronization

/// Which segments there are, written into the file `lock`, so that the next start misses one that somebody has deleted. The segments
/// themselves can't tell: compaction deletes any of them.
///
/// A segment is on the list once its header is written, and off it before its file goes: whenever the process is killed, the list names no
/// more than there is. One that can't be written is emptied, and says nothing then.
final class SegmentList: Sendable {
    static let magic: UInt64 = 0x4745_5343_4955_4C53  // "SLUICSEG"
    private static let headBytes = 12

    private let descriptor: Int32
    private let files: any FileOperations
    private let numbers: Mutex<Set<UInt32>>

    /// - Parameter descriptor: of the file. Never closed here: the directory's lock would go with it.
    init(descriptor: Int32, files: any FileOperations) {
        self.descriptor = descriptor
        self.files = files
        numbers = Mutex(Self.read(descriptor, files))
    }

    /// What an earlier life has written down; nothing when that can't be read.
    private static func read(_ descriptor: Int32, _ files: any FileOperations) -> Set<UInt32> {
        let size = files.size(descriptor)
        guard size >= headBytes + 4, size <= 1 << 24 else { return [] }
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 8)
        defer { memory.deallocate() }
        guard files.read(descriptor, into: memory, at: 0) == size else { return [] }
        let bytes = Bytes(memory)
        let count = Int(bytes.raw(8, as: UInt32.self))
        let end = headBytes + 4 * count
        // Behind it may stand what is left of a longer one.
        guard bytes.raw(0, as: UInt64.self) == magic, end + 4 <= size,
            bytes.raw(end, as: UInt32.self) == sluice_crc32c(0, bytes.baseAddress, end)
        else { return [] }
        return Set((0..<count).map { bytes.raw(headBytes + 4 * $0, as: UInt32.self) })
    }

    /// The segments that there must be.
    var expected: Set<UInt32> { numbers.withLock { $0 } }

    /// Sets right what was found at the start.
    func replace(with found: Set<UInt32>) {
        numbers.withLock { numbers in
            guard numbers != found else { return }
            numbers = found
            _ = write(found)
        }
    }

    /// - Returns: false when the file can't be synced.
    func add(_ new: [UInt32], isSynced: Bool) -> Bool {
        numbers.withLock { numbers in
            numbers.formUnion(new)
            _ = write(numbers)
        }
        return !isSynced || files.sync(descriptor) >= 0
    }

    /// - Returns: whether the file may be deleted now: also after a loss of power nobody will miss it.
    func remove(_ number: UInt32) -> Bool {
        let isWritten = numbers.withLock { numbers in
            numbers.remove(number)
            return write(numbers)
        }
        return isWritten && files.sync(descriptor) >= 0
    }

    /// - Returns: whether the file names nothing else.
    private func write(_ numbers: Set<UInt32>) -> Bool {
        let buffer = OutputBuffer(capacity: Self.headBytes + 4 * numbers.count + 4)
        buffer.append(littleEndian: Self.magic)
        buffer.append(littleEndian: UInt32(numbers.count))
        for number in numbers.sorted() { buffer.append(littleEndian: number) }
        buffer.append(littleEndian: sluice_crc32c(0, buffer.bytes.baseAddress, buffer.count))
        defer { withExtendedLifetime(buffer) {} }
        return (try? files.write(buffer.bytes, to: descriptor, at: 0, path: "lock")) != nil
            || files.truncate(descriptor, to: 0) >= 0
    }
}
