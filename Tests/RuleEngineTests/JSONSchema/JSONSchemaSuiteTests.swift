import Buffers
import Foundation
import RuleEngine
import Testing

/// The JSON Schema Test Suite, from the folder that the environment variable `JSON_SCHEMA_SUITE` names.
@Suite struct `JSON Schema Test Suite` {
    private static let folder = ProcessInfo.processInfo.environment["JSON_SCHEMA_SUITE"] ?? ""

    /// The groups that need a remote schema, by draft and description. Each must be refused for that reason.
    private static let remote: [String: Set<String>] = [
        "draft7": ["validate definition against metaschema", "remote ref, containing refs itself"],
        "draft2020-12": [
            "validate definition against metaschema",
            "remote ref, containing refs itself",
            "strict-tree schema, guards against misspelled properties",
            "tests for implementation dynamic anchor and reference link",
            "$ref and $dynamicAnchor are independent of order - $defs first",
            "$ref and $dynamicAnchor are independent of order - $ref first",
            "$ref to $dynamicRef finds detached $dynamicAnchor",
            "schema that uses custom metaschema with with no validation vocabulary",
            "ignore unrecognized optional vocabulary",
        ],
    ]

    @Test(.enabled(if: !folder.isEmpty, "JSON_SCHEMA_SUITE names no folder"), arguments: ["draft7", "draft2020-12"])
    func `every case passes, except those that need a remote schema`(draft: String) throws {
        var refused: Set<String> = []
        var count = 0
        for name in try FileManager.default.contentsOfDirectory(atPath: "\(Self.folder)/\(draft)").sorted()
        where name.hasSuffix(".json") && name != "refRemote.json" {
            let bench = Workbench()
            let file = try String(contentsOfFile: "\(Self.folder)/\(draft)/\(name)", encoding: .utf8)
            func member(_ key: String, _ object: Value) throws -> Value { object.member(try bench.bytes(key)) }
            for group in try bench.json(file).elements {
                let title = try bench.text(member("description", group))
                let schema = try member("schema", group)
                // The cases of draft 7 name their draft only by their folder.
                let version = draft == "draft7" && schema.count > 0 ? "draft-07" : nil
                let validator: JSONSchemaValidator
                do {
                    validator = try .compiled(bench.encoded(schema), draft: version)
                } catch let problem as JSONSchemaValidator.Problem {
                    #expect(["$ref", "$schema"].contains(problem.pointer.last), "\(name): \(title): \(problem)")
                    refused.insert(title)
                    continue
                }
                for test in try member("tests", group).elements {
                    let data = try bench.encoded(member("data", test))
                    let fault = validator.verdict(on: data)
                    #expect(try (fault == nil) == member("valid", test).isTrue, "\(name): \(title): \(data)")
                    #expect(fault?.hasSuffix("does not match the schema") != true, "\(name): \(title): \(data)")
                    count += 1
                }
            }
        }
        print("\(draft): \(count) cases, and \(refused.count) groups that need a remote schema")
        #expect(refused == Self.remote[draft])
    }
}
