/// A line of a file, as a key.
struct SourceLine: Hashable {
    let file: String
    let line: Int
}

extension SourceLine {
    init(_ problem: ConfigProblem) { self.init(file: problem.file, line: problem.line) }
}

/// The lines that hold a literal secret, which no report may quote.
package struct SecretLines {
    private let lines: Set<SourceLine>

    package init(reportedBy problems: [ConfigProblem]) {
        lines = Set(problems.lazy.filter { $0.code == .literalSecret }.map { SourceLine($0) })
    }

    /// The same problems; those on one of the lines do not show their source.
    package func hidden(in problems: [ConfigProblem]) -> [ConfigProblem] {
        guard !lines.isEmpty else { return problems }
        return problems.map { problem in
            var problem = problem
            if lines.contains(SourceLine(problem)) { problem.showsSource = false }
            return problem
        }
    }
}
