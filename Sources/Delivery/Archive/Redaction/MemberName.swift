import Buffers
import CUnistring

/// A name that matches UTF-8 text in any letter case, in any script. Matching does not allocate.
struct MemberName: Sendable {
    /// The folded scalars: as written, and in upper case if that has other letters, as `SS` for `ß`.
    private let spellings: [[UInt32]]
    /// By byte: whether a match can begin with it.
    private let firstBytes: [Bool]
    /// Whether a letter before or after a match makes it part of another word. Scripts without case have no such rule.
    let isBounded: (start: Bool, end: Bool)

    /// - Parameter name: not empty.
    init(_ name: some StringProtocol) {
        let written = name.unicodeScalars.map { Self.fold($0.value) }
        let upper = name.uppercased().unicodeScalars.map { Self.fold($0.value) }
        spellings = written == upper ? [written] : [written, upper]
        let firsts = spellings.compactMap(\.first)
        // 0xC4 begins the Turkish İ and ı.
        firstBytes = (0...255).map { (byte: UInt32) in
            byte < 0x80
                ? firsts.contains(Self.fold(byte))
                : byte >= 0xC2 && firsts.contains { $0 >= 0x80 || $0 == 0x69 && byte == 0xC4 }
        }
        let hasBoundary = { (scalar: UInt32?) in scalar.map { $0 < 0x80 || Self.isCased($0) } == true }
        isBounded = (hasBoundary(written.first), hasBoundary(written.last))
    }

    func equals(_ text: Bytes) -> Bool { !text.isEmpty && end(in: text, from: 0) == text.count }

    func occurs(in text: Bytes) -> Bool { text.indices.contains { end(in: text, from: $0) != nil } }

    /// - Returns: where the name ends, if the text has it at `start`.
    @inline(__always)
    func end(in text: Bytes, from start: Int) -> Int? {
        guard firstBytes[Int(text[start])] else { return nil }
        for spelling in spellings {
            if let end = Self.end(of: spelling, in: text, from: start) { return end }
        }
        return nil
    }

    private static func end(of spelling: [UInt32], in text: Bytes, from start: Int) -> Int? {
        var offset = start
        for expected in spelling {
            guard let (value, end) = scalar(in: text, at: offset), fold(value) == expected else { return nil }
            offset = end
        }
        return offset
    }

    /// Nil at the end of the text, and where it is not UTF-8.
    static func scalar(in text: Bytes, at start: Int) -> (value: UInt32, end: Int)? {
        guard start < text.count else { return nil }
        let first = text[start]
        if first < 0x80 { return (UInt32(first), start + 1) }
        let width = (~first).leadingZeroBitCount
        guard (2...4).contains(width), start + width <= text.count else { return nil }
        var value = UInt32(first & 0x7F >> UInt8(width))
        for index in start + 1..<start + width {
            guard UTF8.isContinuation(text[index]) else { return nil }
            value = value << 6 | UInt32(text[index] & 0x3F)
        }
        return (value, start + width)
    }

    static func isCased(_ scalar: UInt32) -> Bool {
        scalar < 0x80 ? (scalar | 0x20) &- 0x61 < 26 : uc_toupper(scalar) != scalar || uc_tolower(scalar) != scalar
    }

    /// A form writes a space as `+`. Upper case comes first because some letters have two lower cases, as σ and ς.
    private static func fold(_ scalar: UInt32) -> UInt32 {
        guard scalar < 0x80 else { return uc_tolower(uc_toupper(scalar)) }
        return scalar &- 0x41 < 26 ? scalar | 0x20 : scalar == 0x2B ? 0x20 : scalar
    }
}
