import Buffers
package import ConfigSchema
import RuleEngine
package import RuleFiles

/// What became of one inline test.
package struct RuleTestResult: Sendable {
    package let rule: String
    package let name: String
    /// Where the test stands.
    package let origin: DefinitionOrigin
    /// Empty when it passed.
    package let failures: [ConfigProblem]
    package let duration: Duration
    var unusable: UnusableSummary?

    package var passed: Bool { failures.isEmpty }
}

/// Runs the inline tests of rule files without a broker: nothing is sent, the clock stands, randomness has a seed.
package struct RuleTestRunner {
    private let sources: [SourceFile]
    private let nodeName: String
    /// What the files come to under an environment: tests bring their own.
    private var loaded: [RuleTestFields.References: LoadedRules] = [:]
    /// What counts the branches, when that is wanted.
    private var coverage: CoverageCollector?

    /// All tests of all transformations and rules, in the files' order.
    ///
    /// - Parameters:
    ///   - filter: runs only tests whose rule or name contains it.
    ///   - deadline: tests that would begin later fail.
    package static func run(
        _ sources: [SourceFile], nodeName: String = "sluice@127.0.0.1", filter: String? = nil,
        deadline: ContinuousClock.Instant? = nil
    ) -> [RuleTestResult] {
        trials(sources, nodeName: nodeName, filter: filter, deadline: deadline).map(\.result)
    }

    /// The same, with which branches of the rules the tests took.
    package static func runWithCoverage(
        _ sources: [SourceFile], nodeName: String = "sluice@127.0.0.1", filter: String? = nil
    ) -> (results: [RuleTestResult], coverage: [RuleCoverageReport]) {
        var runner = RuleTestRunner(sources: sources, nodeName: nodeName)
        runner.coverage = CoverageCollector()
        let results = runner.run(filter, nil).map(\.result)
        return (results, runner.coverage?.reports ?? [])
    }

    /// An environment that has what any of the files' tests brings, where the given one has nothing of that name: what is missing then is
    /// missing for everybody.
    package static func environment(_ environment: Environment, withTestsOf sources: [SourceFile]) -> Environment {
        let documents = RuleDocuments(sources)
        let tests = documents.objects.filter { $0.kind == .rule }.flatMap { $0.node["tests"]?.items ?? [] }
        var result = environment
        for node in [documents.testDefaults].compactMap({ $0 }) + tests {
            for entry in node["env"]?.entries ?? [] where result.variables[entry.name] == nil {
                result.variables[entry.name] = entry.value.text
            }
        }
        return result
    }

    /// A test that ran, with what it saw.
    struct Trial {
        let result: RuleTestResult
        /// The test as written, and its number among the rule's.
        let node: YAMLNode
        let number: Int
        /// Nil when the test or its rule cannot be read.
        let expect: RuleExpectation?
        let seen: RuleTrialResult

        var source: SourceFile { node.source }
        /// The same for the same test of another text.
        var id: String { "\(result.rule)\u{0}\(number)" }
    }

    static func trials(
        _ sources: [SourceFile], nodeName: String = "sluice@127.0.0.1", filter: String? = nil,
        deadline: ContinuousClock.Instant? = nil
    ) -> [Trial] {
        var runner = RuleTestRunner(sources: sources, nodeName: nodeName)
        return runner.run(filter, deadline)
    }

    private mutating func run(_ filter: String?, _ deadline: ContinuousClock.Instant?) -> [Trial] {
        let documents = RuleDocuments(sources)
        var trials: [Trial] = []
        for object in documents.transformations + documents.objects.filter({ $0.kind == .rule }) {
            let tests = (object.node["tests"]?.items ?? []).enumerated().map { index, node in
                (node: node, number: index + 1, name: node["name"]?.text ?? "\(index + 1)")
            }.filter { test in filter.map { object.name.hasSubstring($0) || test.name.hasSubstring($0) } ?? true }
            guard !tests.isEmpty || filter.map({ object.name.hasSubstring($0) }) ?? true else { continue }
            for test in tests {
                let start = ContinuousClock.now
                let (failures, expect, seen) =
                    deadline.map { start > $0 } ?? false
                    ? (
                        [test.node.problem(.badTest, "the time limit for tests expired before this test began")], nil,
                        nil
                    )
                    : object.kind == .rule
                        ? run(object.name, test.node, test.number, documents.testDefaults)
                        : run(transformation: object.name, test.node, test.number, documents.testDefaults)
                let result = RuleTestResult(
                    rule: object.kind == .rule ? object.name : ResourceKind.transformation.id(object.name),
                    name: test.name, origin: DefinitionOrigin(test.node), failures: failures,
                    duration: ContinuousClock.now - start, unusable: seen?.unusable)
                trials.append(
                    Trial(
                        result: result, node: test.node, number: test.number, expect: expect,
                        seen: seen ?? RuleTrialResult()))
            }
            guard coverage != nil, object.kind == .rule else { continue }
            // A statement with a secret can be read only with a test's variables.
            let references = RuleTestFields.References(of: tests.first?.node, defaults: documents.testDefaults)
            if let definition = rules(references).definition.rule(object.name) {
                coverage?.add(object, definition, tests: tests.count)
            }
        }
        return trials
    }

    private mutating func run(
        _ rule: String, _ node: YAMLNode, _ number: Int, _ defaults: YAMLNode?
    ) -> (failures: [ConfigProblem], expect: RuleExpectation?, seen: RuleTrialResult?) {
        var context = ReadContext(path: ["rules", rule, "tests", "\(number)"])
        let rules = rules(RuleTestFields.References(of: node, defaults: defaults))
        let definition = rules.definition.rule(rule)
        let typed = definition.map { TypedTopics($0.compiled) } ?? TypedTopics.none
        guard
            let test = RuleTestFields.read(
                node, number: number, of: definition?.compiled, defaults: defaults, typed: typed, &context)
        else {
            return (context.problems, nil, nil)
        }
        guard let definition else {
            return (rules.broken["rule:\(rule)"] ?? [node.problem(.badTest, "the rule cannot be read")], nil, nil)
        }
        let compiled = coverage?.compiled(definition) ?? definition.compiled
        let seen = RuleTrial(definition, compiled, rules, test, nodeName).run()
        return (RuleTestCheck(expect: test.expect, seen: seen).failures(), test.expect, seen)
    }

    private mutating func run(
        transformation name: String, _ node: YAMLNode, _ number: Int, _ defaults: YAMLNode?
    ) -> (failures: [ConfigProblem], expect: RuleExpectation?, seen: RuleTrialResult?) {
        let references = RuleTestFields.References(of: node, defaults: defaults)
        let rules = rules(references)
        guard let trial = TransformationTrial(of: name, in: rules.definition) else {
            let problems = rules.broken[ResourceKind.transformation.id(name)]
            return (problems ?? [node.problem(.badTest, "the transformation cannot be read")], nil, nil)
        }
        var context = ReadContext(path: ["transformations", name, "tests", "\(number)"])
        guard
            let test = RuleTestFields.read(
                node, number: number, of: nil, defaults: defaults, typed: trial.typed, &context)
        else { return (context.problems, nil, nil) }
        let seen = trial.run(test, at: node, in: EvaluationContext(node: nodeName, environment: references.variables))
        return (RuleTestCheck(expect: test.expect, seen: seen).failures(), test.expect, seen)
    }

    private mutating func rules(_ references: RuleTestFields.References) -> LoadedRules {
        if let known = loaded[references] { return known }
        var options = RuleFileLoader.LoadOptions(
            environment: Environment(variables: references.variables), nodeName: nodeName)
        options.secrets = .placeholders(except: references.secrets)
        // Whoever loads the files judges that.
        options.acceptsLiteralSecrets = true
        options.storedFiles = Set(sources.map(\.name))
        let rules = RuleFileLoader.load(sources, options)
        loaded[references] = rules
        return rules
    }
}
