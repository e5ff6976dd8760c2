package import ConfigSchema
package import Dispatcher
package import RuleEngine

/// One inline test, read.
package struct RuleTestCase {
    package struct Input {
        /// Nanoseconds since the test's `now`.
        package var at: Int64
        package var event: EventName
        package var columns: [(name: String, value: StoredValue)]
        /// Set for an entry that is not an event.
        package var command: Command?
    }

    package enum Command {
        case restart
        /// The node is the key.
        case forget(YAMLNode)
    }

    package var name: String
    /// Nanoseconds since 1970.
    package var now: Int64
    package var inputs: [Input]
    /// Nanoseconds since `now` to which the clock moves after the last input.
    package var until: Int64?
    /// What the receiver of each webhook with `reply` answers; nil if the test has no replies.
    package var response: ReceivedResponse?
    package var expect: RuleExpectation
}

/// What a test wants; nil means it does not say.
package struct RuleExpectation {
    package var node: YAMLNode
    package var matched: YAMLNode?
    package var output: YAMLNode?
    package var outputContains: YAMLNode?
    package var error: YAMLNode?
    package var requests: YAMLNode?
    package var records: YAMLNode?
    package var published: YAMLNode?
    package var lines: YAMLNode?
    package var passes: YAMLNode?
}

/// `tests` entries of a rule. [rule file §7]
package enum RuleTestFields {
    static let name = Field("name", .nonEmptyString, doc: "Default: the test's number.")
    static let now = Field(
        "now", .timestamp, default: 1_767_225_600_000_000_000, doc: "Freezes the clock; default 2026-01-01T00:00:00Z.")
    static let env = Field(
        "env", .map(.string), default: [], doc: "The variables for `${env:…}`; the process environment is not used.")
    static let secrets = Field(
        "secrets", .map(.string), default: [],
        doc: "The values for `${secret:…}`; any other secret is a placeholder. Stored secrets are not used.")
    static let input = Field("input", .any, doc: "The event's columns.")
    static let inputs = Field(
        "inputs", .any,
        doc:
            "A sequence of events; `at` moves the clock. `{restart: true}` restarts the broker, and `{forget: KEY}` forgets a key."
    )
    static let until = Field(
        "until", .duration(.zero...RuleTestInput.longestOffset),
        doc: "Moves the clock after the last input, so that windows close and alarms fire.")
    static let response = Field(
        "response", .object(ResponseFields.all), doc: "What a webhook with `reply` gets; its reply is `published`.")
    static let expect = Field("expect", .any, .required, doc: "The expected result.")
    static let all = FieldSet("tests", [name, now, env, secrets, input, inputs, until, response, expect])

    private enum ResponseFields {
        static let status = Field("status", .int(200...599), default: 200, doc: "The HTTP status.")
        static let headers = Field("headers", .map(.string), default: [], doc: "By name.")
        static let body = Field("body", .any, doc: "Text, or a mapping or list that becomes JSON.")
        static let all = FieldSet("response", [status, headers, body])

        static func response(_ values: ConfigValues) -> ReceivedResponse {
            var response = ReceivedResponse(status: values[status])
            response.headers = values[headers].map { ($0.name.lowercased(), $0.value) }
            response.body = values[body].map { Array(($0.text ?? $0.json).utf8) } ?? []
            return response
        }
    }

    private static let any: [any ConfigField] = [
        "matched", "output", "output_contains", "error", "requests", "records", "published", "lines", "passes",
    ].map { Field($0, .any, doc: "") }
    static let expectFields = FieldSet("expect", any)

    /// - Parameters:
    ///   - defaults: `test_defaults`: `env` and `secrets` for all tests, the rest under every input.
    ///   - typed: only together with the defaults, which may give an input its topic.
    package static func read(
        _ node: YAMLNode, number: Int, of rule: CompiledRule?, defaults: YAMLNode?, typed: TypedTopics = .none,
        _ context: inout ReadContext
    ) -> RuleTestCase? {
        guard let values = all.read(node, &context) else {
            if let wanted = node["expect"] { _ = expectFields.read(wanted, &context) }
            return nil
        }
        let inputDefaults = defaults?.removing(env.name).rest.removing(secrets.name).rest
        let nodes: [YAMLNode]
        switch (values[input], values[inputs]) {
        case (let one?, nil): nodes = [one]
        case (nil, let many?): nodes = many.items ?? [many]
        default:
            context.report(node.problem(.badTest, "a test needs either \"input\" or \"inputs\""))
            return nil
        }
        let read = nodes.map { node in
            RuleTestInput.read(node, over: inputDefaults, now: values[now], of: rule, typed: typed, &context)
        }
        let events = read.compactMap { $0 }
        guard events.count == read.count, let expect = expectation(values[expect], &context) else { return nil }
        let end = values[until]?.wholeNanoseconds
        if let end, events.contains(where: { $0.at > end }) {
            context.report(
                values.problem(.badTest, "until is before an input's at; both count from the start", at: until))
            return nil
        }
        return RuleTestCase(
            name: values[name] ?? "\(number)", now: values[now], inputs: events, until: end,
            response: values[response].map(ResponseFields.response), expect: expect)
    }

    /// What `${env:…}` and `${secret:…}` find in a test.
    package struct References: Hashable {
        package let variables: [String: String]
        package let secrets: [String: String]

        package init(of test: YAMLNode?, defaults: YAMLNode?) {
            func values(_ key: String) -> [String: String] {
                let entries = [defaults, test].flatMap { $0?[key]?.entries ?? [] }
                return Dictionary(entries.compactMap { entry in entry.value.text.map { (entry.name, $0) } }) { $1 }
            }
            variables = values(env.name)
            secrets = values(RuleTestFields.secrets.name)
        }
    }

    private static func expectation(_ node: YAMLNode, _ context: inout ReadContext) -> RuleExpectation? {
        guard expectFields.read(node, &context) != nil else { return nil }
        guard node.entries?.isEmpty == false else {
            context.report(node.problem(.badTest, "a test that expects nothing can never fail"))
            return nil
        }
        return RuleExpectation(
            node: node, matched: node["matched"], output: node["output"], outputContains: node["output_contains"],
            error: node["error"], requests: node["requests"], records: node["records"], published: node["published"],
            lines: node["lines"],
            passes: node["passes"])
    }
}

extension FieldType where Value == Int64 {
    /// Nanoseconds since 1970 of `2026-01-01T00:00:00Z`.
    static var timestamp: FieldType {
        .scalar("a time from 1970 to 2199 such as 2026-01-01T00:00:00Z", show: { _ in "2026-01-01T00:00:00Z" }) {
            text, _ in
            Timestamp.nanoseconds(text)
        }
    }
}
