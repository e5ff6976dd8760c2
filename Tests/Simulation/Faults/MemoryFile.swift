/// A file's bytes as a process reads them, and as a power loss may leave them.
final class MemoryFile {
    /// A disk overwrites a sector completely or not at all.
    private static let sectorBytes = 512

    private(set) var bytes: [UInt8] = []
    /// Space that is taken without content.
    var allocated = 0
    /// The content at the last sync.
    private var synced: [UInt8] = []
    /// The lowest offset at which `bytes` may differ from `synced`.
    private var unsyncedFrom: Int?

    var size: Int { max(bytes.count, allocated) }

    func write(_ part: UnsafeRawBufferPointer, at offset: Int) {
        markUnsynced(from: min(offset, bytes.count))
        if offset > bytes.count { bytes += repeatElement(0, count: offset - bytes.count) }
        bytes.replaceSubrange(offset..<min(offset + part.count, bytes.count), with: part)
    }

    func truncate(to size: Int) {
        markUnsynced(from: min(size, bytes.count))
        bytes.removeLast(max(0, bytes.count - size))
        bytes += repeatElement(0, count: size - bytes.count)
        allocated = min(allocated, size)
    }

    func sync() {
        guard let start = unsyncedFrom.take() else { return }
        synced.replaceSubrange(start..., with: bytes[start...])
    }

    /// Keeps none of the unsynced bytes, or a prefix of them, which zeros may follow up to the file's size.
    func losePower(using random: inout some RandomNumberGenerator) {
        guard let start = unsyncedFrom else { return }
        defer { sync() }
        guard Bool.random(using: &random) else { return bytes = synced }
        let size = bytes.count
        var end = Int.random(in: start...size, using: &random)
        // A file may end anywhere, but the disk writes whole sectors.
        let keepsSize = Bool.random(using: &random)
        if keepsSize || end < synced.count { end = max(start, end - end % Self.sectorBytes) }
        bytes.replaceSubrange(end..., with: synced.prefix(size).dropFirst(end))
        if keepsSize { bytes += repeatElement(0, count: size - bytes.count) }
    }

    func loseUnsynced() {
        bytes = synced
        unsyncedFrom = nil
    }

    func flipByte(at offset: Int) {
        bytes[offset] ^= 0xFF
        if offset < synced.count { synced[offset] ^= 0xFF }
    }

    private func markUnsynced(from offset: Int) { unsyncedFrom = min(offset, unsyncedFrom ?? offset) }
}
