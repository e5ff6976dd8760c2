internal import Glibc

extension StringProtocol {
    /// Whether the bytes of `other`, or canonically equivalent characters, occur in the text. No text has the empty string.
    ///
    /// `contains` compares whole characters, and so misses "#" before a combining mark, or a Thai letter before its vowel.
    package func hasSubstring(_ other: some StringProtocol) -> Bool { String(self).hasText(String(other)) }
}

extension String {
    fileprivate func hasText(_ other: String) -> Bool {
        var (text, part) = (self, other)
        if text.withUTF8({ text in part.withUTF8 { Bytes(text).hasBytes(Bytes($0)) } }) { return true }
        let isASCII = utf8.allSatisfy { $0 < 0x80 } && other.utf8.allSatisfy { $0 < 0x80 }
        return !isASCII && !other.isEmpty && firstRange(of: other) != nil
    }
}

extension UnsafeRawBufferPointer {
    /// Many times faster than the generic `firstRange(of:)`. False for an empty `part`.
    package func hasBytes(_ part: Bytes) -> Bool {
        guard let start = baseAddress, let wanted = part.baseAddress, let first = part.first, count >= part.count else {
            return false
        }
        return (0...count - part.count).contains { self[$0] == first && memcmp(start + $0, wanted, part.count) == 0 }
    }
}
