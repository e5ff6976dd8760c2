/// GROUP BY, HAVING and OVER. None of their words is reserved: they count only where a name would be an error.
extension Parser {
    static let groupingOrder = "the order is SELECT … FROM … WHERE … GROUP BY … HAVING …"

    var isAtGrouping: Bool {
        isAfterFrom && (current.isWord("HAVING") || current.isWord("GROUP") && following.isWord("BY"))
    }

    mutating func parseGrouping() {
        let isHaving = current.isWord("HAVING")
        var clause = grouping ?? Grouping(span: current.span)
        if clause.having != nil || !isHaving && !clause.keys.isEmpty {
            report(.clauseOrder, "\(isHaving ? "HAVING" : "GROUP BY") is not allowed here", hint: Self.groupingOrder)
        }
        advance()
        if isHaving {
            clause.having = parseClauseCondition(.where)
        } else {
            advance()
            clause.keys = parseKeys()
            if !isAtClause, !reportForeignClause() {
                expected([",", "HAVING", "the end"])
                skip { $0.isAtClause }
            }
        }
        grouping = clause
    }

    /// Reads `OVER (PARTITION BY …)` if it follows the call that begins at `start`.
    mutating func parsePartition(of function: StateFunction, at start: Int) throws {
        guard current.isWord("OVER"), following.kind == .symbol(.openParenthesis) else { return }
        if function != .lag { report(.misplacedForm, "only lag takes OVER", hint: "write \(WindowSplitter.example)") }
        let hint = "write OVER (PARTITION BY clientid); messages are ordered by arrival"
        advance()
        advance()
        if takeSymbol(.closeParenthesis) { return }
        guard current.isWord("PARTITION"), following.isWord("BY") else {
            try fail(expected: ["PARTITION BY"], hint: hint)
        }
        advance()
        advance()
        partitions[start] = parseKeys()
        if !takeSymbol(.closeParenthesis) { try fail(expected: [",", ")"], hint: hint) }
    }

    private mutating func parseKeys() -> [Expression] {
        var keys: [Expression] = []
        repeat {
            let start = index
            do { keys.append(try parseExpression()) } catch { skipInBrackets(from: start) }
        } while takeSymbol(.comma)
        return keys
    }
}

extension Token {
    /// Whether it is this bare name, in any case.
    fileprivate func isWord(_ word: String) -> Bool {
        if case .name(let name, false) = kind { name.uppercased() == word } else { false }
    }
}
