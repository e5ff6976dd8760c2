import ConfigSchema
import JSONTree

/// Writes a draft as a rule file.
package enum PreviewFile {
    /// What the test has in place of each secret. It is also a valid signing secret.
    private static let testSecret = "whsec_" + String(repeating: "A", count: 32)

    /// - Parameters:
    ///   - document: with its secrets masked. A rule file may hold none, so they become environment variables.
    ///   - preview: becomes the inline test of a rule.
    package static func text(_ document: RuleObjectDocument, preview: RulePreview?) -> String {
        var (document, variables) = (document, [String]())
        let prefix = document.name.uppercased().replacing("-", with: "_")
        document.value = replacingMasks(in: document.value) {
            variables.append("SECRET_\(prefix)_\(variables.count + 1)")
            return "${env:\(variables[variables.count - 1])}"
        }
        // The file lacks the checks, so a test of a refused message cannot be verified.
        guard document.kind == .rule, let preview, !preview.hasRefusal else { return text(document, test: nil) }
        // The actions may be defined elsewhere, and do not change the rows.
        var bare = document
        (bare.value["actions"], bare.value["on_error"]) = (nil, nil)
        var passing = tests(of: preview).first { test in
            RuleTestRunner.run([SourceFile(name: "preview.yaml", text: text(bare, test: test))]).map(\.passed) == [true]
        }
        if !variables.isEmpty {
            passing?["env"] = .object(Dictionary(uniqueKeysWithValues: variables.map { ($0, .string(testSecret)) }))
        }
        return text(document, test: passing)
    }

    private static func replacingMasks(in value: JSONValue, with reference: () -> String) -> JSONValue {
        switch value {
        case .string(let text): return .string(text.replacing(#/\*{6}/#) { _ in reference() })
        case .array(let items): return .array(items.map { replacingMasks(in: $0, with: reference) })
        case .object(var members):
            // There, asterisks are ordinary text.
            for key in members.keys.sorted() where !["sql", "when", "description"].contains(key) {
                members[key] = members[key].map { replacingMasks(in: $0, with: reference) }
            }
            return .object(members)
        default: return value
        }
    }

    /// The most exact first. YAML cannot express every row, and `sample` may hold the event back.
    private static func tests(of preview: RulePreview) -> [JSONValue] {
        let rows = preview.rows.compactMap { JSONValue(Array($0.utf8)) }
        var expectations: [JSONValue] = [["matched": true], ["matched": false]]
        if !rows.isEmpty { expectations.insert(["output": rows.count == 1 ? rows[0] : .array(rows)], at: 0) }
        if let error = preview.errorName { expectations.insert(["error": .string(error)], at: 0) }
        let start = preview.inputs[0].time
        func offset(_ time: Int64) -> JSONValue { .string(Units.show(.nanoseconds(time - start))) }
        let inputs = preview.inputs.map { time, event in
            var input = EventExample.testInput(event, nowNanoseconds: time)
            if time > start { input["at"] = offset(time) }
            return input
        }
        return expectations.map { expectation in
            var test: JSONValue = [
                "now": .string(Timestamp.rfc3339(milliseconds: start / 1_000_000)), "expect": expectation,
            ]
            test[inputs.count == 1 ? "input" : "inputs"] = inputs.count == 1 ? inputs[0] : .array(inputs)
            test["until"] = preview.until.map(offset)
            return test
        }
    }

    private static func text(_ document: RuleObjectDocument, test: JSONValue?) -> String {
        var rest = document.value
        (rest["tests"], rest["metadata"]) = (nil, rest["metadata"]?.withoutTimes)
        var body = ""
        if let sql = rest["sql"]?.string.flatMap(block) {
            rest["sql"] = nil
            body = "sql: " + sql
        }
        body += rest.yaml
        if let test { body += "tests:\n  - name: example\n" + indented(test.yaml, by: 4) }
        let name = document.name.first?.isLetter == true ? document.name : JSONValue.string(document.name).text
        return "version: 1\n\(document.kind.root):\n  \(name):"
            + (body.isEmpty ? " {}\n" : "\n" + indented(body, by: 4))
    }

    /// A literal block scalar; nil if that cannot hold the text.
    private static func block(_ text: String) -> String? {
        let isPrintable = text.unicodeScalars.allSatisfy {
            switch $0.value {
            case 0x09, 0x0A: true
            case ..<0x20, 0x7F...0x9F, 0x2028, 0x2029, 0xFEFF, 0xFFFE, 0xFFFF: false
            default: true
            }
        }
        let trimmed = String(text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
        return isPrintable && !trimmed.isEmpty ? "|\n" + indented(trimmed + "\n", by: 2) : nil
    }

    private static func indented(_ text: String, by count: Int) -> String {
        text.split(separator: "\n", omittingEmptySubsequences: false)
            .map { $0.isEmpty ? "" : String(repeating: " ", count: count) + $0 }.joined(separator: "\n")
    }
}

extension JSONValue {
    /// A rule's metadata without what the API adds; nil if nothing is left.
    fileprivate var withoutTimes: JSONValue? {
        let own = members?.filter { !["created_at", "last_modified_at"].contains($0.key) } ?? [:]
        return own.isEmpty ? nil : .object(own)
    }
}
