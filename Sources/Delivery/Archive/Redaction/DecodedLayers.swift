import Buffers
import RuleEngine

/// The readings of a text whose format is unknown: as it is, and after each round of decoding its escapes. A form within
/// JSON within a URL hides a name under several.
enum DecodedLayers {
    /// Bounds the work for one text.
    private static let maxRounds = 8
    /// Each JSON string around a text doubles its backslashes. A run of this many is cut short in one round.
    private static let longRun = 16
    private static let backslash = UInt8(ascii: "\\")

    /// - Parameters:
    ///   - text: not in `scratch`, whose end is used and given back.
    ///   - isMatch: must not use `scratch`.
    /// - Returns: whether a reading matches. Also true if the last round still decodes escapes, since more may hide a match.
    static func contain(_ text: Bytes, scratch: OutputBuffer, where isMatch: (Bytes) -> Bool) -> Bool {
        if isMatch(text) { return true }
        guard text.contains(where: { $0 == backslash || $0 == UInt8(ascii: "%") || $0 == CBORChunks.start }) else {
            return false
        }
        let mark = scratch.count
        defer { scratch.truncate(to: mark) }
        scratch.reserve(text.count)
        let copy = UnsafeMutableRawBufferPointer(start: scratch.writePointer, count: text.count)
        scratch.append(text)
        var count = text.count
        func layer() -> Bytes { Bytes(rebasing: copy[..<count]) }
        if text.contains(CBORChunks.start), !PayloadEncoding.isUTF8(text) {
            count = CBORChunks.join(copy)
            if count < text.count, isMatch(layer()) { return true }
        }
        guard let start = copy.baseAddress?.assumingMemoryBound(to: UInt8.self) else { return false }
        for _ in 0..<maxRounds {
            let before = count
            count = JSONEscapes.unescape(layer(), into: start)
            if count < before, isMatch(layer()) { return true }
            let between = count
            count = decodeHexEscapes(UnsafeMutableRawBufferPointer(rebasing: copy[..<count]))
            if count < between, isMatch(layer()) { return true }
            if count == before { return false }
        }
        return true
    }

    /// Decodes `%70` and `\x70` in place, and cuts long runs of backslashes.
    /// - Returns: the new length.
    private static func decodeHexEscapes(_ text: UnsafeMutableRawBufferPointer) -> Int {
        var offset = 0
        var count = 0
        while offset < text.count {
            var byte = text[offset]
            offset += 1
            if byte == UInt8(ascii: "%"), let value = hexByte(text, at: offset) {
                byte = value
                offset += 2
            } else if byte == backslash, let value = hexByte(text, at: offset + 1), text[offset] == UInt8(ascii: "x") {
                byte = value
                offset += 3
            } else if byte == backslash, case let run = text[offset...].prefix(while: { $0 == backslash }).count,
                run >= longRun
            {
                offset += run
            }
            text[count] = byte
            count += 1
        }
        return count
    }

    private static func hexByte(_ text: UnsafeMutableRawBufferPointer, at offset: Int) -> UInt8? {
        guard offset + 1 < text.count, let high = HexText.value(of: text[offset]),
            let low = HexText.value(of: text[offset + 1])
        else { return nil }
        return high << 4 | low
    }
}
