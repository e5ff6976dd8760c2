import Buffers
import Consensus

/// A segment file of libraft's libuv layer has a u64 format (1), then batches of entries, then zeros.
///
///     batch  u32 CRC of the headers · u32 CRC of the data · the entries' headers · their data
struct LibuvSegment {
    private static let table: [UInt32] = (0..<256).map { byte in
        (0..<8).reduce(byte << 24) { crc, _ in crc & 0x8000_0000 != 0 ? crc << 1 ^ 0x04C1_1DB7 : crc << 1 }
    }

    /// The entries end before the first batch that is not intact.
    private(set) var entries: [RaftEntry] = []
    /// The intact batches end at this offset.
    private(set) var end = 0
    /// Only zeros follow the intact batches.
    private(set) var isWhole = false
    /// The format is unknown, or a batch continues beyond the end of the file. Files were allocated ahead, so no torn
    /// write looks like that.
    private(set) var isCut = false

    init(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { raw in
            var input = StoredReader(raw)
            let hasFormat = input.integer(UInt64.self) == 1
            if hasFormat {
                repeat { end = raw.count - input.rest.count } while !input.isAtEnd && readBatch(&input)
            }
            isWhole = raw[end...].allSatisfy { $0 == 0 }
            isCut = !isWhole && (input.hasFailed || !hasFormat)
        }
    }

    private mutating func readBatch(_ input: inout StoredReader) -> Bool {
        let headersChecksum = input.integer(UInt32.self)
        let dataChecksum = input.integer(UInt32.self)
        let start = input.rest
        let headers = EntryHeader.readList(&input)
        guard !headers.isEmpty, Self.checksum(Bytes(rebasing: start.dropLast(input.rest.count))) == headersChecksum
        else { return false }
        let data = input.take(headers.reduce(0) { $0 + Int($1.length) })
        guard !input.hasFailed, Self.checksum(data) == dataChecksum,
            let batch = EntryHeader.entries(headers, data: ArraySlice(data))
        else { return false }
        entries += batch
        return true
    }

    /// libraft's CRC has the polynomial 0x04C11DB7, and takes the most significant bit first.
    static func checksum(_ bytes: Bytes) -> UInt32 {
        let table = table
        return bytes.reduce(0) { $0 << 8 ^ table[Int(UInt32($1) ^ $0 >> 24)] }
    }
}
