import ConfigSchema
import RuleFiles
import Testing

struct SecretReferenceTests {
    private static let hook = """
        version: 1
        vars: {token: "${secret:TOKEN}"}
        rules:
          r:
            sql: SELECT * FROM "t"
            actions:
              - webhook: {url: "${secret:URL}", auth: {bearer: "${var:token}"}, sign: {secret: "${secret:KEY}"}}
          plain: {sql: 'SELECT * FROM "t"', description: "${secret:-none}"}
        """
    private static let values = [
        "URL": "http://h/MARKER-1", "TOKEN": "MARKER-2", "KEY": "whsec_" + String(repeating: "A", count: 32),
    ]

    private func loaded(_ text: String = hook, _ secrets: SecretSource, isRestricted: Bool = false) -> LoadedRules {
        var options = RuleFileLoader.LoadOptions(environment: Environment())
        options.secrets = secrets
        options.isRestricted = isRestricted
        return RuleFileLoader.load(sources([text]), options)
    }

    @Test(arguments: [false, true])
    func `a new value changes an action's content, but not what identifies its queue`(isRestricted: Bool) throws {
        let changed = Self.values.merging(["TOKEN": "other", "URL": "http://other/"]) { $1 }
        let old = try #require(
            loaded(Self.hook, .stored(Self.values), isRestricted: isRestricted).definition.actions.first)
        let new = try #require(loaded(Self.hook, .stored(changed), isRestricted: isRestricted).definition.actions.first)
        #expect(old.content != new.content)
        #expect(old.written == new.written)
        #expect(old.writtenDestination == new.writtenDestination)
    }

    @Test func `an unset secret is the only error, and names the command`() {
        let errors = loaded(Self.hook, .stored(Self.values.filter { $0.key != "URL" })).problems.filter {
            $0.severity == .error
        }
        #expect(errors.map(\.code) == [.secretNotSet])
        #expect(errors.map(\.message) == ["the secret URL is not set: run sluice ctl secrets set URL"])
    }

    @Test func `an invalid value is not repeated`() {
        let result = loaded(Self.hook, .stored(Self.values.merging(["URL": "MARKER is no URL"]) { $1 }))
        #expect(result.problems.hasErrors)
        #expect(!ProblemRenderer().render(result.problems).contains("MARKER"))
    }

    @Test func `files are checked without the values, also where a placeholder does not fit`() {
        let result = loaded(Self.hook, .placeholders(except: [:]))
        #expect(!result.problems.hasErrors)
        #expect(result.definition.actions.count == 1)
        let timed = Self.hook.replacing("auth:", with: #"rate_limit: "${secret:RATE}", auth:"#)
        #expect(!loaded(timed, .placeholders(except: [:])).problems.hasErrors)
        #expect(loaded(timed.replacing("${secret:RATE}", with: "fast"), .placeholders(except: [:])).problems.hasErrors)
    }

    @Test func `a secret's users include those that reach it through a variable`() {
        let uses = SecretUse.all(in: sources([Self.hook]))
        #expect(uses.map(\.user) == ["rule:r", "var:token"])
        #expect(uses.map(\.secrets) == [["URL", "TOKEN", "KEY"], ["TOKEN"]])
    }
}
