extension StringProtocol {
    /// Whether the bytes of `other`, or canonically equivalent characters, occur in the text. No text has the empty string.
    ///
    /// `contains` compares whole characters, and so misses "#" before a combining mark, or a Thai letter before its vowel.
    package func hasSubstring(_ other: some StringProtocol) -> Bool {
        guard !other.isEmpty else { return false }
        if utf8.firstRange(of: Array(other.utf8)) != nil { return true }
        let isASCII = utf8.allSatisfy { $0 < 0x80 } && other.utf8.allSatisfy { $0 < 0x80 }
        return !isASCII && firstRange(of: other) != nil
    }
}
