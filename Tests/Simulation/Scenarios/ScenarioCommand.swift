import Glibc

/// `Simulation --scenario FILE [SEED] [--trace]`.
/// - Returns: whether the scenario has passed.
func runScenario(_ arguments: [String]) throws(RunnerError) -> Bool {
    let values = arguments.filter { $0 != "--trace" }
    guard let path = values.first, values.count <= 2, let seed = values.count == 2 ? UInt64(values[1]) : 1 else {
        throw RunnerError(RunnerOptions.usage)
    }
    let steps = try TextLine.read(path).filter { !$0.isComment }
    guard !steps.isEmpty else { throw RunnerError("\(path) has no steps.") }
    let failure = Scenario(steps, seed: seed, isTracing: values != arguments).run()
    print(failure.map { "FAILED: \(path), seed \(seed), \($0)" } ?? "passed: \(path)")
    return failure == nil
}
