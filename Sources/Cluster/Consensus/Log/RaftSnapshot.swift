import Buffers
import Storage

/// A state machine's state in place of the entries up to a position. A member has one, in the file `snapshot`:
///
///     "SLUISNAP" · u64 format (1) · i64 seconds since 1970 · the position · u64 CRC32C of all this · the state as Chunks
package struct RaftSnapshot: Sendable {
    private static let magic: UInt64 = 0x5041_4E53_4955_4C53
    private static let format: UInt64 = 1

    package var position: SnapshotPosition
    var time: Int64
    var state: Chunks

    package init(position: SnapshotPosition, time: Int64, state: Chunks) {
        (self.position, self.time, self.state) = (position, time, state)
    }

    var summary: ConsensusSnapshots.Newest { .init(index: position.index, bytes: UInt64(state.byteCount), time: time) }

    static func path(in folder: String) -> String { "\(folder)/snapshot" }

    /// - Returns: nil if there is none.
    static func read(in folder: String, files: any FileOperations) throws(StorageError) -> RaftSnapshot? {
        let path = path(in: folder)
        guard let bytes = try files.readFile(path) else { return nil }
        let header = bytes.withUnsafeBytes { raw -> (format: UInt64, time: Int64, SnapshotPosition, length: Int)? in
            var input = StoredReader(raw)
            guard input.integer() == magic else { return nil }
            let format = input.integer(UInt64.self)
            let time = input.integer(Int64.self)
            guard let position = SnapshotPosition(index: input.integer(), &input) else { return nil }
            let checksum = Chunks.checksum(Bytes(rebasing: raw.dropLast(input.rest.count)))
            guard input.integer() == checksum, !input.hasFailed else { return nil }
            return (format, time, position, raw.count - input.rest.count)
        }
        guard let (version, time, position, length) = header else {
            throw .damaged(Finding(.damaged, file: path, offset: 0))
        }
        guard version == format else { throw .unsupportedFormat(path: path, version: UInt32(clamping: version)) }
        do throws(Chunks.Damage) {
            return RaftSnapshot(position: position, time: time, state: try Chunks(decoding: bytes[length...]))
        } catch { throw .damaged(Finding(.damaged, file: path, offset: length + error.offset)) }
    }

    func write(in folder: String, files: any FileOperations) throws(StorageError) {
        let buffer = OutputBuffer(capacity: state.byteCount + 4096)
        defer { withExtendedLifetime(buffer) {} }
        buffer.append(littleEndian: Self.magic)
        buffer.append(littleEndian: Self.format)
        buffer.append(littleEndian: time)
        position.encode(to: buffer)
        buffer.append(littleEndian: Chunks.checksum(buffer.bytes))
        state.encode(to: buffer)
        try files.replaceFile(Self.path(in: folder), with: buffer.bytes)
    }
}
