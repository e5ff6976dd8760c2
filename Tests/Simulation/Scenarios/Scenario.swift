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
    private let steps: [(line: Int, words: [String])]
    private let world: World
    private let commands: CommandSteps
    private let cluster: ClusterSteps
    private let clients: ClientSteps

    init(_ text: String, seed: UInt64, isTracing: Bool) {
        steps = text.split(separator: "\n", omittingEmptySubsequences: false).enumerated()
            .map { ($0 + 1, $1.split(separator: " ").map(String.init)) }.filter { $0.1.first?.hasPrefix("#") == false }
        let machines = steps.map(\.words).flatMap(MachineSteps.machines)
        world = World(seed: seed, machines: machines, isTracing: isTracing)
        commands = CommandSteps(in: world)
        cluster = ClusterSteps(in: world)
        clients = ClientSteps(in: world)
    }

    /// - Returns: the first violation, with its line.
    func run() -> String? {
        for (line, words) in steps {
            let words = cluster.variables.reduce(words) { Self.replacing($1.key, with: $1.value, in: $0) }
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
                try run(Self.replacing("$each", with: word, in: step))
            }
        default:
            let result = try perform(words[0], Array(words.dropFirst().prefix { $0 != "=>" }))
            try check(result, against: words.drop { $0 != "=>" }.dropFirst().split(separator: ";").map(Array.init))
        }
    }

    private func perform(_ verb: String, _ words: [String]) throws(Violation) -> JSONValue {
        if let result = try MachineSteps(world: world).run(verb, words) { return result }
        if let result = try commands.run(verb, words) { return result }
        if let result = try cluster.run(verb, words) { return result }
        if let result = try clients.run(verb, words) { return result }
        throw world.scriptError("there is no such step")
    }

    private func check(_ result: JSONValue, against conditions: [[String]]) throws(Violation) {
        let expectations = conditions.compactMap(Expectation.init)
        guard expectations.count == conditions.count else { throw world.scriptError("a condition is malformed") }
        if result["error"] != nil, !expectations.contains(where: { $0.path == "error" }) {
            throw world.unmet("the step has failed: \(result.text)")
        }
        if let problem = expectations.lazy.compactMap({ $0.problem(with: result) }).first { throw world.unmet(problem) }
    }
}
