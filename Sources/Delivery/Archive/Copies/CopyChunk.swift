import Buffers

/// A part of a file on its way to another node. The numbers are big-endian:
///
///     kind (1) · offset (8) · end (8) · size (8) · name length (2) · name · data
package struct CopyChunk: Sendable {
    enum Kind: UInt8 {
        /// zstd frames with the lines of an unfinished file from `offset` to `end`.
        case lines = 1
        /// Bytes of a finished file.
        case finished = 2
        /// The same of a file that is known to be damaged, and is not verified.
        case damaged = 3
    }

    /// The receiver's answer.
    package enum Receipt: Sendable, Equatable {
        /// The next chunk is to begin here.
        case continueAt(Int)
        /// It has the finished file.
        case complete
        /// The finished file has arrived, and failed its verification.
        case corrupt

        package var encoded: [UInt8] {
            let number =
                switch self {
                case .continueAt(let offset): offset
                case .complete: -1
                case .corrupt: -2
                }
            return OutputBuffer.encode { $0.append(bigEndian: Int64(number)) }
        }

        package init?(decoding bytes: [UInt8]) {
            guard bytes.count == 8 else { return nil }
            let number = bytes.withUnsafeBytes { Int(Int64(bigEndian: $0.loadUnaligned(as: Int64.self))) }
            self = number >= 0 ? .continueAt(number) : number == -1 ? .complete : .corrupt
        }
    }

    /// What a chunk is filled up to. Other traffic on a link waits for at most one.
    static let targetBytes = 128 << 10
    private static let headerBytes = 27

    package let name: ArchiveFileName
    let kind: Kind
    let range: Range<Int>
    /// Of the whole finished file.
    let size: Int
    let data: ArraySlice<UInt8>

    /// What the receiver's disk needs for this chunk and the rest of a finished file.
    package var remainingBytes: Int { max(data.count, size - range.lowerBound) }

    package var encoded: [UInt8] {
        OutputBuffer.encode { output in
            output.append(kind.rawValue)
            for number in [range.lowerBound, range.upperBound, size] { output.append(bigEndian: Int64(number)) }
            output.append(bigEndian: UInt16(clamping: name.description.utf8.count))
            output.append(name.description)
            data.withUnsafeBytes { output.append($0) }
        }
    }
}

extension CopyChunk {
    package init?(decoding bytes: [UInt8]) {
        let (code, numbers, nameEnd) = bytes.withUnsafeBytes { bytes in
            var fields = StoredReader(bytes)
            return (
                fields.byte(), (0..<3).map { _ in Int(fields.bigEndian(Int64.self)) },
                Self.headerBytes + Int(fields.bigEndian(UInt16.self))
            )
        }
        guard let kind = Kind(rawValue: code), nameEnd <= bytes.count, (0...max(0, numbers[1])).contains(numbers[0]),
            numbers[1] >= 0, numbers[2] >= 0,
            let name = ArchiveFileName(String(decoding: bytes[Self.headerBytes..<nameEnd], as: UTF8.self)),
            kind == .lines || numbers[1] - numbers[0] == bytes.count - nameEnd
        else { return nil }
        self.init(name: name, kind: kind, range: numbers[0]..<numbers[1], size: numbers[2], data: bytes[nameEnd...])
    }
}
