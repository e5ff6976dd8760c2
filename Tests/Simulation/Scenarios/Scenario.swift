import JSONTree

/// A script for the simulation's nodes: one step a line. A line with `#` first is a comment, and times are milliseconds.
///
/// ``MachineSteps``, ``CommandSteps``, ``ClusterSteps`` and ``ClientSteps`` list the steps. These forms combine them:
///
///     STEP => CONDITION ; CONDITION   each is an ``Expectation``. A result with `error` fails unless one is about that member.
///     within 20000 STEP               repeats the step until it passes
///     during 3000 STEP                repeats the step, which must pass each time
///     each a,b,c STEP                 runs the step with each of the words in place of `$each`; `0...9` stands for ten
///     wait 5000
final class Scenario {
    private let steps: [TextLine]
    private let world: World
    private let commands: CommandSteps
    private let cluster: ClusterSteps
    private let clients: ClientSteps

    init(_ steps: [TextLine], seed: UInt64, isTracing: Bool) {
        self.steps = steps
        let machines = steps.map(\.words).flatMap(MachineSteps.machines)
        world = World(seed: seed, machines: machines, isTracing: isTracing)
        world.limits.diskBudget = nil
        commands = CommandSteps(in: world)
        cluster = ClusterSteps(in: world)
        clients = ClientSteps(in: world)
    }

    /// - Returns: the first violation, with its line.
    func run() -> String? {
        for step in steps {
            let line = step.number
            let words = cluster.variables.reduce(step.words) { Self.replacing($1.key, with: $1.value, in: $0) }
            world.trace("scenario", words.joined(separator: " "))
            do { try run(words) } catch { return "line \(line): \(error)" }
            if let violation = world.violations.first { return "line \(line): \(violation)" }
        }
        return nil
    }

    private static func replacing(_ variable: String, with value: String, in words: [String]) -> [String] {
        words.map { $0.replacing(variable, with: value) }
    }

    private func run(_ words: [String]) throws(Violation) {
        let step = Array(words.dropFirst(2))
        switch (words[0], words.count) {
        case ("wait", 2): try world.run(for: Int64(world.number(words[1])))
        case ("within", 3...):
            try world.repeatUntilMet(within: Int64(world.number(words[1]))) { () throws(Violation) in try run(step) }
        case ("during", 3...):
            let end = try world.now + Int64(world.number(words[1]))
            repeat {
                try run(step)
                try world.run(for: 100)
            } while world.now < end
        case ("each", 3...):
            for word in words[1].split(separator: ",").flatMap({ Expectation.expanded(String($0)) }) {
                guard !word.contains("..") else { throw world.scriptError("\(word) is not a range such as 0...9") }
                try run(Self.replacing("$each", with: word, in: step))
            }
        default:
            let expectations = try expectations(in: words.drop { $0 != "=>" })
            try check(perform(words[0], Array(words.dropFirst().prefix { $0 != "=>" })), against: expectations)
        }
    }

    /// - Parameter words: from `=>` on; empty for a step without conditions.
    private func expectations(in words: ArraySlice<String>) throws(Violation) -> [Expectation] {
        guard !words.isEmpty else { return [] }
        if let word = words.first(where: { $0 != ";" && $0.contains(";") || $0.contains("$") }) {
            throw world.scriptError("\(word) has an undefined variable, or lacks a space beside `;`")
        }
        let conditions = words.dropFirst().split(separator: ";", omittingEmptySubsequences: false)
        let expectations = conditions.compactMap { Expectation(Array($0)) }
        guard expectations.count == conditions.count else {
            throw world.scriptError("a condition is not PATH OPERATOR TEXT")
        }
        return expectations
    }

    private func perform(_ verb: String, _ words: [String]) throws(Violation) -> JSONValue {
        if let result = try MachineSteps(world: world).run(verb, words) { return result }
        if let result = try commands.run(verb, words) { return result }
        if let result = try cluster.run(verb, words) { return result }
        if let result = try clients.run(verb, words) { return result }
        throw world.scriptError("there is no step `\(verb)` with \(words.count) arguments")
    }

    private func check(_ result: JSONValue, against expectations: [Expectation]) throws(Violation) {
        if result["error"] != nil, !expectations.contains(where: { $0.path == "error" }) {
            throw world.unmet("the step has failed: \(result.text)")
        }
        if let problem = expectations.lazy.compactMap({ $0.problem(with: result) }).first { throw world.unmet(problem) }
    }
}
