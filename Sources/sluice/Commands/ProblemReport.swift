import ArgumentParser
import ConfigSchema
import FoundationEssentials

/// What `sluice rules check` says for programs.
enum ProblemReport: String, CaseIterable, ExpressibleByArgument {
    case text, json
    /// Lines that GitHub's runners show at the place in a change. [GitHub workflow commands]
    case github
    /// For code scanning. [SARIF 2.1.0]
    case sarif

    /// Ends without a line break; empty when there is nothing to say. Text is for people and goes its own way.
    func rendered(_ problems: [ConfigProblem]) throws -> String {
        let problems = problems.truncated()
        return switch self {
        case .text: ProblemRenderer().render(problems)
        case .json: try prettyJSON(problems.map { ProblemRecord($0) })
        case .github: problems.map(Self.annotation).joined(separator: "\n")
        case .sarif: try prettyJSON(SARIFLog(problems))
        }
    }

    private static func annotation(_ problem: ConfigProblem) -> String {
        // By scalars: a line's end of two is one character.
        func escaped(_ text: String, _ others: [Unicode.Scalar: String] = [:]) -> String {
            let escapes = ["%": "%25", "\r": "%0D", "\n": "%0A"].merging(others) { $1 }
            return text.unicodeScalars.map { escapes[$0] ?? String($0) }.joined()
        }
        let kind = problem.severity == .info ? "notice" : problem.severity.rawValue
        let file = escaped(problem.file, [":": "%3A", ",": "%2C"])
        let place = "file=\(file),line=\(problem.line),col=\(problem.column),endColumn=\(problem.endColumn)"
        return "::\(kind) \(place),title=\(problem.code)::\(escaped(problem.advice))"
    }
}

extension ConfigProblem {
    fileprivate var advice: String { hint.map { "\(message); \($0)" } ?? message }
    /// Of the first character behind the marked text.
    fileprivate var endColumn: Int { column + length }
}

private struct ProblemRecord: Encodable {
    let file: String
    let line: Int
    let column: Int
    let severity: String
    let code: String
    let message: String
    let hint: String?

    init(_ problem: ConfigProblem) {
        file = problem.file
        line = problem.line
        column = problem.column
        severity = problem.severity.rawValue
        code = "\(problem.code)"
        message = problem.message
        hint = problem.hint
    }
}

private struct SARIFLog: Encodable {
    struct Text: Encodable { let text: String }
    struct Rule: Encodable { let id: String }
    struct Driver: Encodable {
        var name = "sluice"
        var version = sluiceVersion
        let rules: [Rule]
    }
    struct Tool: Encodable { let driver: Driver }
    struct Artifact: Encodable { let uri: String }
    struct Region: Encodable { let startLine, startColumn, endColumn: Int }
    struct PhysicalLocation: Encodable {
        let artifactLocation: Artifact
        let region: Region
    }
    struct Location: Encodable { let physicalLocation: PhysicalLocation }
    struct Result: Encodable {
        let ruleId, level: String
        let message: Text
        let locations: [Location]
    }
    struct Run: Encodable {
        let tool: Tool
        /// Columns count Unicode scalars.
        var columnKind = "unicodeCodePoints"
        let results: [Result]
    }

    enum CodingKeys: String, CodingKey { case schema = "$schema", version, runs }

    var schema = "https://json.schemastore.org/sarif-2.1.0.json"
    var version = "2.1.0"
    let runs: [Run]

    init(_ problems: [ConfigProblem]) {
        let results = problems.map { problem in
            var url = URLComponents()
            url.path = problem.file
            let uri = url.percentEncodedPath.replacing(";", with: "%3B")
            let region = Region(
                startLine: problem.line, startColumn: problem.column, endColumn: problem.endColumn)
            let place = PhysicalLocation(artifactLocation: Artifact(uri: uri), region: region)
            return Result(
                ruleId: "\(problem.code)", level: problem.severity == .info ? "note" : problem.severity.rawValue,
                message: Text(text: problem.advice), locations: [Location(physicalLocation: place)])
        }
        let rules = Set(results.map(\.ruleId)).sorted().map { Rule(id: $0) }
        runs = [Run(tool: Tool(driver: Driver(rules: rules)), results: results)]
    }
}
