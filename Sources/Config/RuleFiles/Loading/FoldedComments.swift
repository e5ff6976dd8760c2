import ConfigSchema
import RuleEngine

/// Ends each `--` comment of rule SQL where its line ends in the file.
///
/// YAML joins the lines of a `>` block, a plain value or a quoted one, so a comment there would swallow the lines after it. Refusing
/// such a rule would stop rule sets that are already stored, so the line break is put back, with a warning.
enum FoldedComments {
    /// The scalar with a line break after each comment.
    ///
    /// - Parameter diagnose: compiles a text as what the scalar holds, a statement or a condition.
    static func ended(in node: YAMLNode, _ context: inout ReadContext, diagnose: (String) -> [Diagnostic]) -> YAMLNode {
        guard let folded = node.text, case let breaks = node.foldedLineBreaks, !breaks.isEmpty else { return node }
        var bytes = Array(folded.utf8)
        guard endComments(&bytes, at: Set(breaks)) else { return node }
        let unfolded = String(decoding: bytes, as: UTF8.self)
        let found = diagnose(folded)
        let isValid = !found.contains { $0.severity == .error }
        // `1--1` is a subtraction, and has a warning of its own.
        if isValid, found.contains(where: { $0.code == .commentAtEnd }),
            !found.contains(where: { $0.code == .unknownColumn })
        {
            return node
        }
        // A YAML formatter may have wrapped a long comment.
        if isValid, diagnose(unfolded).contains(where: { $0.severity == .error }) {
            context.report(warning(node, "the lines after it are not valid SQL, so they count as part of the comment"))
            return node
        }
        context.report(warning(node, "Sluice ends the comment at the end of its line, but other tools do not"))
        var result = node
        result.content = .scalar(unfolded)
        return result
    }

    private static func warning(_ node: YAMLNode, _ consequence: String) -> ConfigProblem {
        node.problem(
            .foldedComment, "YAML joins a \"--\" comment in this value with the next line; \(consequence)",
            severity: .warning, hint: "write the value as a \"|\" block")
    }

    /// - Returns: whether a comment reached one of the folded line breaks.
    private static func endComments(_ sql: inout [UInt8], at breaks: Set<Int>) -> Bool {
        let (newline, dash) = (UInt8(ascii: "\n"), UInt8(ascii: "-"))
        // The byte that ends the current string, quoted name or comment.
        var terminator: UInt8?
        var isChanged = false
        for offset in sql.indices {
            if terminator == newline, breaks.contains(offset) {
                sql[offset] = newline
                isChanged = true
            }
            let byte = sql[offset]
            if let expected = terminator {
                if byte == expected { terminator = nil }
            } else if byte == UInt8(ascii: "'") || byte == UInt8(ascii: "\"") {
                terminator = byte
            } else if byte == dash, offset > 0, sql[offset - 1] == dash {
                terminator = newline
            }
        }
        return isChanged
    }
}
