package import Buffers
import CCRC32C

/// A state machine's state with checksums, as it is in snapshots and in the state cache.
///
/// Little-endian, and a multiple of 8 bytes long:
///
///     header  "SLUICHNK" · u32 format (1) · u32 count of chunks · u64 index · u64 term · u32 CRC32C of these 32 bytes · u32 0
///     chunk   u64 length · u32 CRC32C of the contents · u32 0 · contents · zeros up to a multiple of 8
package struct Chunks: Sendable {
    package struct Damage: Error { package var offset: Int }

    private static let magic: UInt64 = 0x4B4E_4843_4955_4C53
    private static let format: UInt32 = 1

    /// Of the last entry that the state reflects.
    let index: UInt64
    let term: UInt64
    private let parts: [ArraySlice<UInt8>]

    init(index: UInt64, term: UInt64, _ parts: [[UInt8]]) {
        self.index = index
        self.term = term
        self.parts = parts.map { $0[...] }
    }

    package init(decoding bytes: ArraySlice<UInt8>) throws(Damage) {
        (index, term, parts) = try bytes.withUnsafeBytes { raw in
            Result { () throws(Damage) in try Self.decode(raw, of: bytes) }
        }.get()
    }

    private static func decode(_ raw: Bytes, of bytes: ArraySlice<UInt8>) throws(Damage) -> (
        UInt64, UInt64, [ArraySlice<UInt8>]
    ) {
        var input = StoredReader(raw)
        var offset: Int { raw.count - input.rest.count }
        guard input.integer() == magic, input.integer() == format else { throw Damage(offset: 0) }
        let count = input.integer(UInt32.self)
        let index = input.integer(UInt64.self)
        let term = input.integer(UInt64.self)
        guard input.integer(UInt64.self) == checksum(Bytes(rebasing: raw.prefix(32))), !input.hasFailed
        else { throw Damage(offset: 0) }
        var parts: [ArraySlice<UInt8>] = []
        for _ in 0..<count {
            let start = offset
            let length = Int(clamping: input.integer(UInt64.self))
            guard input.integer(UInt64.self) == checksum(input.take(length)),
                input.take(-length & 7).allSatisfy({ $0 == 0 }), !input.hasFailed
            else { throw Damage(offset: start) }
            parts.append(bytes.dropFirst(start + 16).prefix(length))
        }
        guard input.isAtEnd else { throw Damage(offset: offset) }
        return (index, term, parts)
    }

    /// The CRC32C with the zeros after it.
    package static func checksum(_ bytes: Bytes) -> UInt64 { UInt64(sluice_crc32c(0, bytes.baseAddress, bytes.count)) }

    var byteCount: Int { parts.reduce(0) { $0 + $1.count } }

    /// What ``StateMachine/restore(_:)`` takes.
    var joined: [UInt8] {
        var state: [UInt8] = []
        state.reserveCapacity(byteCount)
        for part in parts { state += part }
        return state
    }

    func encode(to buffer: OutputBuffer) {
        let start = buffer.count
        buffer.append(littleEndian: Self.magic)
        buffer.append(littleEndian: Self.format)
        buffer.append(littleEndian: UInt32(parts.count))
        buffer.append(littleEndian: index)
        buffer.append(littleEndian: term)
        buffer.append(littleEndian: Self.checksum(Bytes(rebasing: buffer.bytes[start...])))
        for part in parts {
            part.withUnsafeBytes { part in
                buffer.append(littleEndian: UInt64(part.count))
                buffer.append(littleEndian: Self.checksum(part))
                buffer.append(part)
                for _ in 0..<(-part.count & 7) { buffer.append(0) }
            }
        }
    }
}
