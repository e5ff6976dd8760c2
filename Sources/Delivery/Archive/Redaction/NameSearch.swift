import Buffers
import RuleEngine

/// Finds a member's path in bytes of any format, from what surrounds its names: a form, a URL, XML, a log line, CBOR,
/// MessagePack, or a part of one. It parses none of them, so a truncated or malformed payload hides nothing.
struct NameSearch {
    /// How the path's last name must appear.
    enum Use {
        /// As a whole word.
        case word
        /// With a value, as in `pin=1`, `"pin": 1` or `<pin>`.
        case key
        /// The text is a JSON member's name: as for `key`, or at the end of a name such as `user.pin`.
        case memberName
    }

    /// What has been seen of the path up to one of its names.
    private struct Progress {
        /// Of the latest occurrence.
        var end: Int?
        var isKey = false
    }

    /// The most bytes between two names that are adjacent, as in `card[0][number]`.
    private static let maxGap = 8

    private static let maxDottedPrefix = 64

    private let text: Bytes
    private let isBinary: Bool

    init(_ text: Bytes) {
        self.text = text
        isBinary = !PayloadEncoding.isUTF8(text)
    }

    /// Each name must follow the previous one directly, or both must be keys. So `card.number` is not found in a sentence
    /// that only has the two words.
    func contains(_ path: ArraySlice<MemberName>, as use: Use) -> Bool {
        withUnsafeTemporaryAllocation(of: Progress.self, capacity: path.count) { seen in
            seen.initialize(repeating: Progress())
            for start in text.indices {
                for level in seen.indices.reversed() {
                    let name = path[path.startIndex + level]
                    guard let end = name.end(in: text, from: start), isWord(start..<end, name) else { continue }
                    let isKey = isKey(start..<end)
                    guard level == 0 || isKey && seen[level - 1].isKey || isAdjacent(seen[level - 1].end, start) else {
                        continue
                    }
                    if level == seen.count - 1, isKey || accepts(start..<end, as: use) { return true }
                    seen[level] = Progress(end: end, isKey: isKey || seen[level].isKey)
                }
            }
            return false
        }
    }

    private func accepts(_ word: Range<Int>, as use: Use) -> Bool {
        switch use {
        case .word: true
        case .key: false
        case .memberName: word.upperBound == text.count && (word.lowerBound == 0 || isPreceded(word, by: "."))
        }
    }

    private func isWord(_ match: Range<Int>, _ name: MemberName) -> Bool {
        if isBinaryString(match) { return true }
        if name.isBounded.end, isLetter(at: match.upperBound) { return false }
        guard name.isBounded.start, let before = text[..<match.lowerBound].indices.suffix(4).last(where: beginsScalar)
        else { return true }
        // The header of a binary string that begins with `pin=` may read as a letter.
        return !isLetter(at: before) || isBinary && isFollowed(match, byOneOf: ":=")
    }

    private func beginsScalar(_ offset: Int) -> Bool { isBinary || !UTF8.isContinuation(text[offset]) }

    private func isLetter(at offset: Int) -> Bool {
        guard let (scalar, _) = MemberName.scalar(in: text, at: offset), scalar < 0x80 || !isBinary else {
            return false
        }
        return MemberName.isCased(scalar)
    }

    /// Whether its length precedes it: in a byte of its own, or in CBOR's or MessagePack's header of a short string. In the
    /// longer forms of both, the length's last byte comes last. These bytes, and the value's first, may read as letters.
    private func isBinaryString(_ match: Range<Int>) -> Bool {
        guard isBinary, match.lowerBound > 0 else { return false }
        // A key such as `user.pin` begins further back.
        let earliest = isPreceded(match, by: ".") ? max(1, match.lowerBound - Self.maxDottedPrefix) : match.lowerBound
        return (earliest...match.lowerBound).contains {
            Self.isHeader(Int(text[$0 - 1]), ofLength: match.upperBound - $0)
        }
    }

    private static func isHeader(_ header: Int, ofLength length: Int) -> Bool {
        header == length & 0xFF || length < 32 && header == 0xA0 + length
            || length < 24 && (header == 0x60 + length || header == 0x40 + length)
    }

    private func isKey(_ word: Range<Int>) -> Bool {
        if isBinaryString(word) || isPreceded(word, by: "<") || isPreceded(word, by: "--") { return true }
        // As in a multipart form's `name="pin"`.
        if isPreceded(word, by: "name=\"") { return true }
        let rest = text[word.upperBound...]
        // A binary format puts its own bytes between a key and its value.
        if let next = rest.first, isBinary && next >= 0x80 || next < 0x09 || (0x0E..<0x20).contains(next) {
            return true
        }
        return isFollowed(word, byOneOf: ":=>[]{") || isFollowedByFullWidthSign(word)
    }

    private func isFollowed(_ word: Range<Int>, byOneOf signs: String) -> Bool {
        following(word).first.map(signs.utf8.contains) == true
    }

    /// Chinese and Japanese text has its own `:` and `=`.
    private func isFollowedByFullWidthSign(_ word: Range<Int>) -> Bool {
        let rest = following(word)
        return rest.starts(with: "：".utf8) || rest.starts(with: "＝".utf8)
    }

    /// Without the quotes and white space after the word; a form writes a space as `+`.
    private func following(_ word: Range<Int>) -> Slice<Bytes> {
        text[word.upperBound...].drop { $0 <= 0x20 || "\"'\\+".utf8.contains($0) }
    }

    private func isPreceded(_ word: Range<Int>, by prefix: StaticString) -> Bool {
        Bytes(rebasing: text[..<word.lowerBound].suffix(prefix.utf8CodeUnitCount)).equals(prefix)
    }

    private func isAdjacent(_ end: Int?, _ start: Int) -> Bool {
        guard let end, end <= start, start - end <= Self.maxGap else { return false }
        return !(end..<start).contains(where: isLetter)
    }
}
