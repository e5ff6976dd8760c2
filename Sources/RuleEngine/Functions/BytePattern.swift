internal import Buffers
internal import Glibc

/// Text to be found in other text, in linear time whatever it is. As in Erlang's `string`, a match ends where a character does: no `e` is found in
/// an `é` that is written as two, but a line feed is behind a carriage return.
struct BytePattern {
    private let pattern: Bytes
    /// Knuth-Morris-Pratt: for each prefix the length of its longest proper prefix that is also its suffix. Empty for
    /// short patterns, which are compared wherever their first byte stands.
    private let borders: [Int32]

    /// - Parameter pattern: outlives this.
    init(_ pattern: Bytes) {
        self.pattern = pattern
        borders = pattern.count > 16 ? Self.borders(of: pattern) : []
    }

    private static func borders(of pattern: Bytes) -> [Int32] {
        var borders = [Int32](repeating: 0, count: pattern.count)
        var length = 0
        for index in 1..<pattern.count {
            while length > 0, pattern[index] != pattern[length] { length = Int(borders[length - 1]) }
            if pattern[index] == pattern[length] { length += 1 }
            borders[index] = Int32(truncatingIfNeeded: length)
        }
        return borders
    }

    /// The offset of the first occurrence at or behind `start`; nil for an empty pattern.
    func first(in text: Bytes, from start: Int = 0) -> Int? {
        guard let base = text.baseAddress, let needle = pattern.baseAddress, pattern.count > 0 else { return nil }
        guard borders.isEmpty else { return search(text, from: start, stopsAtFirst: true) }
        var position = start
        while text.count - position >= pattern.count {
            // Where hits are dense, the calls would take most of the time.
            if text[position] != pattern[0] {
                let room = text.count - position - pattern.count + 1
                guard let hit = memchr(base + position, Int32(pattern[0]), room) else { return nil }
                position = UnsafeRawPointer(hit) - base
            }
            let isSame = pattern.count == 1 || memcmp(base + position, needle, pattern.count) == 0
            if isSame, endsWhole(at: position, in: text) { return position }
            position += 1
        }
        return nil
    }

    /// The offset of the last occurrence; nil for an empty pattern.
    func last(in text: Bytes) -> Int? {
        guard let base = text.baseAddress, let needle = pattern.baseAddress, pattern.count > 0 else { return nil }
        guard borders.isEmpty else { return search(text, from: 0, stopsAtFirst: false) }
        var position = text.count - pattern.count
        while position >= 0 {
            if memcmp(base + position, needle, pattern.count) == 0, endsWhole(at: position, in: text) {
                return position
            }
            position -= 1
        }
        return nil
    }

    private func search(_ text: Bytes, from start: Int, stopsAtFirst: Bool) -> Int? {
        var found: Int?
        var length = 0
        for index in start..<max(start, text.count) {
            while length > 0, text[index] != pattern[length] { length = Int(borders[length - 1]) }
            if text[index] == pattern[length] { length += 1 }
            guard length == pattern.count else { continue }
            if endsWhole(at: index + 1 - length, in: text) {
                found = index + 1 - length
                if stopsAtFirst { return found }
            }
            length = Int(borders[length - 1])
        }
        return found
    }

    @inline(__always)
    private func endsWhole(at hit: Int, in text: Bytes) -> Bool { text.isCharacterBoundary(hit + pattern.count) }
}

extension Bytes {
    /// Characters that are looked at to tell where one ends: more are only needed for flags and families.
    private static let context = 8

    /// Whether a character may end before this offset.
    fileprivate func isCharacterBoundary(_ offset: Int) -> Bool {
        guard offset > 0, offset < count else { return true }
        guard self[offset] >= 0x80 else { return self[offset] != 0x0A || self[offset - 1] != 0x0D }
        let (next, length) = code(at: offset)
        // Chinese and Korean characters join with nothing before them.
        if (0x3400...0x9FFF).contains(next) || (0xAC00...0xD7A3).contains(next) { return true }
        var start = offset
        for _ in 0..<Self.context where start > 0 { start -= code(before: start).length }
        guard let text = String(validating: part(start..<offset + length), as: UTF8.self) else { return true }
        var end = start
        for character in text where end < offset { end += character.utf8.count }
        return end == offset
    }
}
