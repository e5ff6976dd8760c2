/// libyaml often notices a slip a line later, and never says which character it was.
extension YAMLSyntaxError {
    /// The slip of typing at or before the error that may have caused it; nil when nothing is suspicious.
    func likelyCause(in source: SourceFile) -> String? {
        let line = source.position(ofScalar: problemOffset).line
        let previous = (1..<line).reversed().lazy.map { Line(source, $0) }.first { !$0.isBlank }
        let opened = context.isEmpty ? nil : Line(source, source.position(ofScalar: contextOffset).line)
        let own = Line(source, line)
        if own.code.starts(with: "```".unicodeScalars) { return "delete this line: it is a Markdown code fence" }
        let lines = [opened, previous, own].compactMap { $0 }
        let isInFlow = context.contains("flow")
        for line in lines {
            if let character = line.lookalike(isInFlow: isInFlow) {
                return character.note(subject: "line \(line.number)")
            }
        }
        if let cut = lines.first(where: {
            $0.hasComment && (isInFlow && $0.isOpen || $0.number == previous?.number && isAfterValue)
        }) {
            return "in line \(cut.number), \(YAMLNode.commentNote)"
        }
        guard problem.hasPrefix("mapping values"), let previous, previous.isText, own.isUnindented,
            previous.isUnindented
        else { return nil }
        return "line \(previous.number) is not a \"key: value\" pair: add the \": \", or begin a title with \"#\""
    }

    /// Whether text followed where a value had ended.
    private var isAfterValue: Bool { problem == "did not find expected key" }

    private struct Line {
        let number: Int
        /// The line without its comment, and without what stands between quotes.
        private(set) var code: [Unicode.Scalar] = []
        private(set) var hasComment = false

        init(_ source: SourceFile, _ number: Int) {
            self.number = number
            var quote: Unicode.Scalar?
            for scalar in source.text(ofLine: number).unicodeScalars {
                let startsToken = code.last.map { " \t[{,".unicodeScalars.contains($0) } ?? true
                if let open = quote {
                    if scalar == open { quote = nil }
                } else if scalar == "#", startsToken {
                    hasComment = true
                    break
                } else {
                    if startsToken, scalar == "\"" || scalar == "'" { quote = scalar }
                    code.append(scalar)
                }
            }
        }

        var isBlank: Bool { code.allSatisfy { $0 == " " || $0 == "\t" } }
        var isUnindented: Bool { code.first != " " }
        var isText: Bool { code.first != "-" && keyEnd == nil }
        /// Whether it opens more brackets than it closes.
        var isOpen: Bool { code.count { $0 == "[" || $0 == "{" } > code.count { $0 == "]" || $0 == "}" } }

        private var keyEnd: Int? {
            code.indices.first { code[$0] == ":" && ($0 + 1 == code.count || code[$0 + 1] == " ") }
        }

        /// Outside `{}` and `[]`, the value after a proper `key: ` may hold any character.
        func lookalike(isInFlow: Bool) -> LookalikeCharacter? {
            code.prefix(isInFlow ? code.count : keyEnd ?? code.count).lazy.compactMap(LookalikeCharacter.init).first
        }
    }
}
