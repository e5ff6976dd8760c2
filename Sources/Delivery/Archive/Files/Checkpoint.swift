import Buffers
import Glibc

/// A producer numbers its rows in the order in which they are appended.
package struct RowID {
    let producer: UInt64
    let number: UInt64

    package init(producer: UInt64, number: UInt64) {
        self.producer = producer
        self.number = number
    }
}

/// What a writer has committed: how much of which file, and the last row of each producer.
///
/// Rows are removed from the WAL only after their checkpoint. After a crash the open file is cut back to it, and rows
/// that come from the WAL again are recognised, so each row is archived once. The file has two slots that are written in
/// turn, so a torn write leaves the previous checkpoint, and a full disk does not matter.
struct Checkpoint {
    private static let maxProducers = 1024
    private static let slotSize = 20 * 1024

    private(set) var sequence: UInt64 = 0
    var fileNumber = 0
    var fileSize = 0
    /// The most recently active producer last.
    private(set) var lastRows: [RowID] = []

    mutating func note(_ id: RowID) {
        guard lastRows.last?.producer != id.producer else { return lastRows[lastRows.count - 1] = id }
        if let index = lastRows.lastIndex(where: { $0.producer == id.producer }) { lastRows.remove(at: index) }
        lastRows.append(id)
        if lastRows.count > Self.maxProducers { lastRows.removeFirst() }
    }

    /// Nil if the file has no intact slot.
    static func read(_ file: FileHandle) throws(ArchiveError) -> Checkpoint? {
        let buffer = OutputBuffer()
        defer { withExtendedLifetime(buffer) {} }
        var newest: Checkpoint?
        for slot in 0..<2 {
            try file.read(slotSize, at: slot * slotSize, into: buffer)
            var (fields, checkpoint) = (StoredReader(buffer.bytes), Checkpoint())
            let (sum, count) = (fields.bigEndian(UInt32.self), fields.size())
            guard count <= maxProducers, buffer.count == slotSize,
                sum == checksum(Bytes(rebasing: buffer.bytes[4..<28 + 16 * count]))
            else { continue }
            (checkpoint.sequence, checkpoint.fileNumber) = (fields.bigEndian(UInt64.self), fields.size())
            checkpoint.fileSize = Int(clamping: fields.bigEndian(UInt64.self))
            checkpoint.lastRows = (0..<count).map { _ in
                .init(producer: fields.bigEndian(UInt64.self), number: fields.bigEndian(UInt64.self))
            }
            if checkpoint.sequence > newest?.sequence ?? 0 { newest = checkpoint }
        }
        return newest
    }

    /// The bytes of an open file that a crash or a failed write would not take back; nil for all.
    static func committedSize(of file: ArchiveFile) -> Int? {
        let directory = parentFolder(of: parentFolder(of: file.folder))
        // A folder that was copied without its checkpoint has no writer.
        guard let checkpoint = try? read(FileHandle(directory + "/.checkpoint")),
            checkpoint.fileNumber == file.name.number
        else { return nil }
        return checkpoint.fileSize
    }

    static func allocate(_ file: FileHandle) throws(ArchiveError) {
        errno = posix_fallocate(file.descriptor, 0, 2 * slotSize)
        guard errno == 0 else { throw ArchiveError(failedTo: "allocate \(file.path)") }
    }

    mutating func write(to file: FileHandle) throws(ArchiveError) {
        sequence += 1
        let (body, slot) = (OutputBuffer(), OutputBuffer())
        defer { withExtendedLifetime((body, slot)) {} }
        body.append(bigEndian: UInt32(lastRows.count))
        body.append(bigEndian: sequence)
        body.append(bigEndian: UInt32(truncatingIfNeeded: fileNumber))
        body.append(bigEndian: UInt64(fileSize))
        for row in lastRows { for number in [row.producer, row.number] { body.append(bigEndian: number) } }
        slot.append(bigEndian: checksum(body.bytes))
        slot.append(body.bytes)
        try file.write(slot.bytes, at: Int(sequence % 2) * Self.slotSize)
        guard fdatasync(file.descriptor) == 0 else { throw ArchiveError(failedTo: "sync \(file.path)") }
    }
}
