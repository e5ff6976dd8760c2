import Glibc

/// Runs a range of seeds in parallel processes, and compares their failures with the known ones.
struct Runner {
    /// So many seeds must reach each ``Situation``.
    private static let seedsForCoverage = 100

    private let options: RunnerOptions
    private var known: KnownFailures
    private var running: [pid_t: SeedProcess] = [:]
    /// With `--twice`, the outcomes that wait for the second run.
    private var firstOutcomes: [UInt64: Outcome] = [:]
    private var isStopping = false

    private var histories = 0
    private var simulatedMilliseconds: Int64 = 0
    private var finishedSeeds = 0
    private var failedSeeds: Set<UInt64> = []
    private var knownCount = 0
    private var unexpectedCount = 0
    private var fixedCount = 0
    /// By situation, the seeds that have reached it.
    private var reached: [Situation: Int] = [:]

    init(_ options: RunnerOptions) throws(RunnerError) {
        self.options = options
        known = try options.knownPath.map(KnownFailures.init(path:)) ?? KnownFailures()
    }

    /// - Returns: whether exactly the known failures occurred, and a long range of seeds has reached each situation.
    mutating func run() throws(RunnerError) -> Bool {
        let listed = options.runsListed ? Set(known.entries.map(\.seed)).filter { !options.seeds.contains($0) } : []
        for seed in [AnySequence(options.seeds), AnySequence(listed.sorted())].joined() where !isStopping {
            for _ in 0..<(options.runsTwice ? 2 : 1) {
                let process = try SeedProcess(seed: seed)
                running[process.id] = process
                if running.count == options.jobs { try awaitProcess() }
            }
        }
        while !running.isEmpty { try awaitProcess() }
        printSummary()
        guard options.updatesKnown, let path = options.knownPath else {
            return checkCoverage() && unexpectedCount + fixedCount == 0
        }
        try known.write(to: path)
        print("Updated \(path). Describe the product's fault in each line that is marked as unreviewed.")
        return true
    }

    private mutating func awaitProcess() throws(RunnerError) {
        var status: Int32 = 0
        guard let process = running.removeValue(forKey: wait(&status)) else {
            throw RunnerError(failed: "wait for a process")
        }
        var outcome = process.takeOutcome(status: status)
        histories += 1
        simulatedMilliseconds += outcome.simulatedMilliseconds
        if options.runsTwice {
            guard let first = firstOutcomes.removeValue(forKey: process.seed) else {
                return firstOutcomes[process.seed] = outcome
            }
            if first != outcome { outcome.failures.append(.init(check: .notRepeatable, detail: "two runs differ")) }
        }
        for situation in outcome.reached { reached[situation, default: 0] += 1 }
        finishedSeeds += 1
        report(outcome.failures, of: process.seed)
        if options.updatesKnown { known.update(seed: process.seed, to: outcome.failures) }
    }

    private mutating func report(_ failures: [Outcome.Failure], of seed: UInt64) {
        for failure in failures {
            let name = "seed \(seed) [\(failure.check.rawValue)]"
            if let entry = known.entry(seed: seed, check: failure.check), entry.isReviewed {
                knownCount += 1
                print("known: \(name) \(entry.description)")
            } else {
                unexpectedCount += 1
                failedSeeds.insert(seed)
                if options.stoppingChecks.contains(failure.check) { isStopping = true }
                print("FAILED: \(name) \(failure.detail)\n  replay: make simulate SEEDS=\(seed) TRACE=1")
            }
        }
        for entry in known.entries where entry.seed == seed && !failures.contains(where: { $0.check == entry.check }) {
            fixedCount += 1
            print("NO LONGER FAILS: seed \(seed) [\(entry.check.rawValue)] \(entry.description)")
        }
        fflush(nil)
    }

    private func checkCoverage() -> Bool {
        guard !isStopping, options.seeds.count >= Self.seedsForCoverage else { return true }
        let missed = Situation.allCases.filter { reached[$0] == nil }
        for situation in missed { print("NOT REACHED: no seed has reached \(situation.rawValue)") }
        return missed.isEmpty
    }

    private func printSummary() {
        print("Seeds with " + Situation.allCases.map { "\($0.rawValue): \(reached[$0] ?? 0)" }.joined(separator: ", "))
        let hundredths = (100 * SeedProcess.totalSeconds / Double(histories)).rounded()
        print(
            "Simulation: \(histories) histories, \(unexpectedCount) unexpected failures, \(knownCount) known, "
                + "\(fixedCount) no longer failing; a history simulates \(Int(simulatedMilliseconds) / histories / 1000) s "
                + "in \(hundredths / 100) CPU s")
        print("seeds: \(finishedSeeds - failedSeeds.count) passed, \(failedSeeds.count) failed")
    }
}
