import Buffers
import ConfigSchema
import JSONTree
import RuleEngine
package import RuleFiles

/// Writes a draft as a rule file.
package enum PreviewFile {
    /// What the test has in place of each secret. It is also a valid signing secret.
    private static let testSecret = "whsec_" + String(repeating: "A", count: 32)

    /// - Parameters:
    ///   - document: with its secrets masked. A rule file may hold none, so they become environment variables.
    ///   - used: the actions, sources and connectors that the file must define for it, masked too.
    ///   - preview: becomes the inline test of a rule.
    package static func text(_ document: RuleObjectDocument, used: [RuleObjectDocument], preview: RulePreview?)
        -> String
    {
        var variables: [String] = []
        let prefix = document.name.uppercased().replacing("-", with: "_")
        func withReferences(_ object: RuleObjectDocument) -> RuleObjectDocument {
            var object = object
            object.value = replacingMasks(in: object.value) {
                variables.append("SECRET_\(prefix)_\(variables.count + 1)")
                return "${env:\(variables[variables.count - 1])}"
            }
            return object
        }
        let document = withReferences(document)
        let others = definitions(used.map(withReferences), after: document.version)
        // The file lacks the checks, so a test of a refused message cannot be verified.
        guard document.kind == .rule, let preview, !preview.hasRefusal else {
            return text(document, test: nil) + others
        }
        let env = JSONValue.object(Dictionary(uniqueKeysWithValues: variables.map { ($0, .string(testSecret)) }))
        // The actions may be defined elsewhere, and do not change the rows.
        var bare = document
        (bare.value["actions"], bare.value["on_error"]) = (nil, nil)
        let passing = tests(of: preview).map { variables.isEmpty ? $0 : $0.overlaid(by: ["env": env]) }.first { test in
            let file = SourceFile(name: "preview.yaml", text: text(bare, test: test) + others)
            return RuleTestRunner.run([file]).map(\.passed) == [true]
        }
        return text(document, test: passing) + others
    }

    /// Actions of another version go into a document of their own.
    private static func definitions(_ objects: [RuleObjectDocument], after version: RuleVersion) -> String {
        func differs(_ object: RuleObjectDocument) -> Bool { object.kind.hasVersion && object.version != version }
        let other = objects.first(where: differs).map { "---\nversion: \($0.version.number)\n" } ?? ""
        return definitions(objects.filter { !differs($0) }) + other + definitions(objects.filter(differs))
    }

    private static func definitions(_ objects: [RuleObjectDocument]) -> String {
        let roots = objects.reduce(JSONValue.object([:])) { roots, object in
            roots.overlaid(by: [object.kind.root: [object.type: [object.name: object.value]]])
        }
        return roots.yaml(indent: "", hasBlockItems: true)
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
            body = "    sql: " + sql
        }
        body += rest.yaml(indent: "    ", hasBlockItems: true)
        if let test {
            body += "    tests:\n      - name: example\n" + test.yaml(indent: "        ", hasBlockItems: true)
        }
        let name = document.name.first?.isLetter == true ? document.name : JSONValue.string(document.name).text
        return "version: \(document.version.number)\n\(document.kind.root):\n  \(name):"
            + (body.isEmpty ? " {}\n" : "\n" + body)
    }

    /// Returns the text as a literal block below a rule's key, or nil if a block cannot hold it.
    private static func block(_ text: String) -> String? {
        let lines = text.trimmingWhitespace.split(separator: "\n", omittingEmptySubsequences: false)
        guard lines != [""], text.unicodeScalars.allSatisfy({ $0 == "\t" || $0 == "\n" || $0.isPrintableInYAML })
        else { return nil }
        return "|\n" + lines.map { $0.isEmpty ? "\n" : "      \($0)\n" }.joined()
    }
}

extension JSONValue {
    /// A rule's metadata without what the API adds; nil if nothing is left.
    fileprivate var withoutTimes: JSONValue? {
        let own = members?.filter { !["created_at", "last_modified_at"].contains($0.key) } ?? [:]
        return own.isEmpty ? nil : .object(own)
    }
}
