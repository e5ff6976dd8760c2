import Glibc

/// A line of a scenario or of the list of known failures that is not blank.
struct TextLine {
    /// From 1.
    let number: Int
    let words: [String]

    var isComment: Bool { words[0].hasPrefix("#") }

    /// Accepts any line ending, tabs and a byte order mark.
    static func read(_ path: String) throws(RunnerError) -> [TextLine] {
        guard let file = fopen(path, "r") else { throw RunnerError(failed: "open \(path)") }
        defer { fclose(file) }
        let text = String(readingRestOf: file).trimmingPrefix("\u{FEFF}")
        guard ferror(file) == 0 else { throw RunnerError(failed: "read \(path)") }
        return text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated()
            .map { TextLine(number: $0 + 1, words: $1.split(whereSeparator: \.isWhitespace).map(String.init)) }
            .filter { !$0.words.isEmpty }
    }
}
