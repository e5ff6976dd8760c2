/// Recognises a line of YAML, which may be malformed, that continues a secret from an earlier line.
enum SecretContinuation {
    private static let maxLines = 200
    private static let maxLineBytes = 256

    private struct Line {
        /// With the dashes of list items.
        let indentation: Int
        let text: Substring
        private(set) var key: String?
        private(set) var startsBlock = false

        init(_ number: Int, in source: SourceFile) {
            let start = source.byteOffset(of: SourcePosition(line: number, column: 1))
            let bytes = source.bytes[start..<source.lineEnd(number)].prefix(maxLineBytes)
            let whole = String(decoding: bytes, as: UTF8.self)
            text = whole.drop { " \t-".contains($0) }
            indentation = whole.count - text.count
            let name = text.prefix { $0 != ":" }
            let rest = text[name.endIndex...]
            guard !text.hasPrefix("#"), rest == ":" || rest.hasPrefix(": ") else { return }
            key = String(name.filter { !"\"' ".contains($0) })
            startsBlock = rest.dropFirst().first { $0 != " " }.map { "|>".contains($0) } ?? false
        }
    }

    static func includes(line number: Int, of source: SourceFile) -> Bool {
        guard number > 1, number <= source.lineCount else { return false }
        let own = Line(number, in: source)
        var indentation = own.indentation
        var hasPassedKey = own.key != nil
        for earlier in (max(1, number - maxLines)..<number).reversed() {
            let line = Line(earlier, in: source)
            if !hasPassedKey, line.text.hasSuffix("PRIVATE KEY-----") { return !line.text.hasPrefix("END") }
            guard let key = line.key else { continue }
            let isInside = line.indentation < indentation
            // A block that was pasted without indentation is a likely cause of the problem.
            let isValue = line.startsBlock ? isInside || !hasPassedKey : isInside && !hasPassedKey
            let isSection = !line.startsBlock && (key == "auth" || key == "authorization" && line.indentation == 0)
            if isValue, !isSection, WrittenSecrets.isSecret(key: key) { return true }
            hasPassedKey = true
            indentation = min(indentation, line.indentation)
        }
        return false
    }
}
