import Buffers
import Windows

/// A block of the result queue that has ``StateNote``s in place of results. So notes are stored with the checkpoint that
/// has caused them, and outlast a crash. Release 0.3.0 finds no result in it. [ADR-0038]
enum NoteBlock {
    /// Larger than a block of results, since a shard only renders them, and each block takes a commit.
    static let bytes = 256 * 1024
    /// It follows the block's random number: a result's time, and a source that is longer than any block.
    static let marker = [UInt8](repeating: 0, count: 8) + [UInt8](repeating: 0xFF, count: 5)

    static func isOne(_ block: [UInt8]) -> Bool { block.dropFirst(8).starts(with: marker) }

    /// Skips the notes of later versions.
    static func forEach(in block: [UInt8], _ body: (StateNote) -> Void) {
        guard isOne(block) else { return }
        block.withUnsafeBytes { bytes in
            var input = StoredReader(Bytes(rebasing: bytes.dropFirst(8 + marker.count)))
            while !input.isAtEnd { if let note = StateNote(input.counted()) { body(note) } }
        }
    }
}
