import Buffers
package import JSONTree
package import RuleEngine
package import RuleTools

/// Checks and evaluates a statement without installing it.
package enum SQLOperations {
    package struct Statement: ControlMessage {
        package var sql: String
        /// Nil means 1.
        package var version: Int?
        /// `event_type` and that event's columns; the others have example values.
        package var context: [String: JSONValue]?

        fileprivate var source: RuleSQL {
            get throws(ControlError) { RuleSQL(sql, version: try RuleVersion(requested: version)) }
        }
    }

    package struct Diagnostic: ControlMessage {
        package var severity: String
        package var code: String
        package var message: String
        package var hint: String?
        package var line: Int
        package var column: Int
    }

    package struct CheckResult: ControlMessage {
        package var valid: Bool
        package var diagnostics: [Diagnostic]
    }

    package struct TestResult: ControlMessage {
        /// One JSON text per row.
        package var rows: [String]
        package var isForeach: Bool
        /// Why there is no row: `from`, `where`, `incase`, `foreach`, `state` or `refused`.
        package var reason: String?
        package var message: String?
    }

    private static let maxStatementBytes = 256 * 1024

    package static let check = ControlOperation<Statement, CheckResult>.query("rules.check") { plane, _, request in
        let (rule, findings) = try compile(request.source, plane.rules)
        return CheckResult(
            valid: rule != nil,
            diagnostics: findings.map {
                Diagnostic(
                    severity: $0.isError ? "error" : "warning", code: $0.code, message: $0.message, hint: $0.hint,
                    line: $0.line, column: $0.column)
            })
    }.unredacted

    /// `getenv` sees no variables here.
    package static let test = ControlOperation<Statement, TestResult>.query("rules.test", .administer) {
        plane, _, request in
        let rule = try compileValid(request.source, plane.rules)
        let outcome: TriedRule.Outcome
        do throws(TryRequest.Mistake) { outcome = try rule.run(event(request.context ?? [:])) } catch {
            throw ControlError(.rejected, "context: " + error.description.replacing(#/^--\w+: /#, with: ""))
        }
        switch outcome {
        case .rows(let rows): return TestResult(rows: rows, isForeach: rule.isForeach)
        case .noRow(let reason, let text):
            return TestResult(rows: [], isForeach: rule.isForeach, reason: reason.rawValue, message: text)
        case .failed(let name, let explanation, _): throw ControlError(.rejected, "\(name): \(explanation)")
        }
    }

    package static func compileValid(_ sql: RuleSQL, _ rules: RuleDeployment) throws(ControlError) -> TriedRule {
        let (compiled, findings) = try compile(sql, rules)
        guard let compiled else {
            throw ControlError(.rejected, findings.filter(\.isError).map(\.picture).joined(separator: "\n"))
        }
        return compiled
    }

    /// With the active tables, schemas and checks.
    static func compile(_ sql: RuleSQL, _ rules: RuleDeployment) throws(ControlError) -> (
        rule: TriedRule?, findings: [TriedRule.Finding]
    ) {
        guard sql.text.utf8.count <= maxStatementBytes else {
            throw ControlError(.tooLarge, "a statement must be at most \(maxStatementBytes) bytes")
        }
        let definitions = rules.definitions
        return TriedRule.compile(
            sql.text, version: sql.version, resources: definitions.resources, validations: definitions.validations)
    }

    /// EMQX's example values apply to the columns that are left out.
    static func event(_ context: [String: JSONValue]) -> TryRequest {
        var request = TryRequest(nowNanoseconds: WallClock.microseconds * 1000)
        var columns = context.filter { $0.value != .null }
        request.event = columns.removeValue(forKey: "event_type")?.string
        if request.event == "message_publish" || request.event == nil && columns["topic"] != nil {
            request.event = "message_publish"
            request.examplePayload = Array(#"{"msg":"hello"}"#.utf8)
            columns.merge(["clientid": "c_emqx", "username": "u_emqx", "qos": 1]) { given, _ in given }
        }
        request.settings = columns.sorted { $0.key < $1.key }.map { name, value in
            "\(name)=\(name == "payload" ? value.string ?? value.text : value.text)"
        }
        return request
    }
}
