import Buffers
import Glibc

/// Reads the members of a line whose keys and their order are known.
struct LineScanner {
    private static let quotes: UInt64 = 0x2222_2222_2222_2222
    private static let commas: UInt64 = 0x2C2C_2C2C_2C2C_2C2C
    private static let backslashes: UInt64 = 0x5C5C_5C5C_5C5C_5C5C

    private let line: Bytes
    private(set) var offset = 0
    private(set) var isValid = true

    init(_ line: Bytes) { self.line = line }

    @inline(__always)
    mutating func skip(_ literal: StaticString) -> Bool {
        let count = literal.utf8CodeUnitCount
        // A literal of one character has no pointer.
        guard offset + count <= line.count, let start = line.baseAddress,
            literal.withUTF8Buffer({ memcmp(start + offset, $0.baseAddress.unsafelyUnwrapped, count) }) == 0
        else { return false }
        offset += count
        return true
    }

    @inline(__always)
    mutating func require(_ literal: StaticString) { if !skip(literal) { isValid = false } }

    @inline(__always)
    mutating func number(after key: StaticString) -> Int {
        require(key)
        let isNegative = skip("-")
        var (value, digits) = (0, 0)
        while offset < line.count, digits < 18, line[offset] &- 0x30 < 10 {
            value = value * 10 + Int(line[offset] - 0x30)
            (offset, digits) = (offset + 1, digits + 1)
        }
        if digits == 0 { isValid = false }
        return isNegative ? -value : value
    }

    /// - Parameter key: up to the opening quote.
    @inline(__always)
    mutating func text(after key: StaticString) -> Bytes {
        require(key)
        let start = offset
        while offset < line.count {
            if offset + 8 <= line.count {
                let word = word(at: offset)
                let found = Self.zeroBytes(word ^ Self.quotes) | Self.zeroBytes(word ^ Self.backslashes)
                guard found != 0 else {
                    offset &+= 8
                    continue
                }
                offset &+= found.trailingZeroBitCount >> 3
            }
            let byte = line[offset]
            if byte == UInt8(ascii: "\"") {
                offset += 1
                return Bytes(rebasing: line[start..<offset - 1])
            }
            offset += byte == UInt8(ascii: "\\") ? 2 : 1
        }
        (isValid, offset) = (false, line.count)
        return Bytes(start: nil, count: 0)
    }

    /// Like ``text(after:)`` for a text with many escapes that another member follows. A quote within a text follows a
    /// backslash, so the text ends before the first `,"` that has a quote before it and no comma after it.
    @inline(__always)
    mutating func longText(after key: StaticString) -> Bytes {
        require(key)
        let start = offset
        while offset + 10 <= line.count {
            let found = Self.zeroBytes((word(at: offset + 1) ^ Self.commas) | (word(at: offset + 2) ^ Self.quotes))
            guard found != 0 else {
                offset &+= 8
                continue
            }
            offset &+= found.trailingZeroBitCount >> 3 &+ 1
            if line[offset - 1] == UInt8(ascii: "\""), offset + 2 < line.count, line[offset + 2] != UInt8(ascii: ",") {
                return Bytes(rebasing: line[start..<offset - 1])
            }
        }
        isValid = false
        return Bytes(start: nil, count: 0)
    }

    @inline(__always)
    private func word(at index: Int) -> UInt64 {
        line.baseAddress.unsafelyUnwrapped.loadUnaligned(fromByteOffset: index, as: UInt64.self).littleEndian
    }

    /// The lowest set bit is in the first byte that is zero.
    @inline(__always)
    private static func zeroBytes(_ word: UInt64) -> UInt64 {
        (word &- 0x0101_0101_0101_0101) & ~word & 0x8080_8080_8080_8080
    }
}
