/// Collects problems while fields are read. A value passed along, no shared state.
package struct ReadContext {
    package internal(set) var problems: [ConfigProblem] = []
    /// The keys from the document's root to what is being read.
    package private(set) var path: [String] = []

    /// Includes errors that are reported elsewhere and make a value unusable all the same.
    package private(set) var errorCount = 0

    package init(path: [String] = []) { self.path = path }

    package var pathText: String { path.isEmpty ? "the file" : path.joined(separator: ".") }

    /// Runs `body` one key deeper.
    package mutating func under<Result>(_ key: String, _ body: (inout ReadContext) -> Result) -> Result {
        path.append(key)
        defer { path.removeLast() }
        return body(&self)
    }

    package mutating func report(_ problem: ConfigProblem) {
        var problem = problem
        // A variable's value is one line, and may hold a secret next to the mistake.
        if problem.source.isVariable { problem.showsSource = false }
        if problem.severity == .error { errorCount += 1 }
        problems.append(problem)
    }

    /// Turns the warnings about literal and unusable secrets into errors.
    package mutating func refuseLiteralSecrets() {
        errorCount += problems.count { $0.code.refusesOnlyNewFiles && $0.severity != .error }
        problems = problems.refusingLiteralSecrets()
    }

    mutating func countSilentError() { errorCount += 1 }
}
