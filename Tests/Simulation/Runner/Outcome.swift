/// What one history found. Its text form carries it from the seed's process to the runner.
struct Outcome: Equatable {
    struct Failure: Equatable {
        let check: Check
        let detail: String
    }

    /// Of all that the history traced.
    var digest: UInt64 = 0
    var simulatedMilliseconds: Int64 = 0
    var failures: [Failure] = []
    var reached: Set<Situation> = []
}

extension Outcome {
    /// Runs the history in this process.
    init(seed: UInt64, isTracing: Bool) {
        let world = World(seed: seed, isTracing: isTracing)
        do { try History(in: world).run() } catch { world.report(error.check, error.detail) }
        self.init(
            digest: world.digest, simulatedMilliseconds: world.now,
            failures: world.violations.map { Failure(check: $0.check, detail: "after \($0.time) ms: \($0.detail)") },
            reached: world.reached)
    }

    /// One line for each failure and situation, and a last line that shows that the history ended.
    var text: String {
        failures.map { "failed \($0.check.rawValue) \($0.detail.replacing("\n", with: " "))\n" }.joined()
            + Situation.allCases.filter(reached.contains).map { "reached \($0.rawValue)\n" }.joined()
            + "ended \(digest) \(simulatedMilliseconds)"
    }

    /// - Returns: nil if the history did not end.
    init?(text: String) {
        var hasEnded = false
        for line in text.split(separator: "\n") {
            let words = line.split(separator: " ", maxSplits: 2).map(String.init)
            if words.count == 2, words[0] == "reached", let situation = Situation(rawValue: words[1]) {
                reached.insert(situation)
            }
            guard words.count == 3 else { continue }
            if words[0] == "failed", let check = Check(rawValue: words[1]) {
                failures.append(Failure(check: check, detail: words[2]))
            } else if words[0] == "ended", let digest = UInt64(words[1]), let milliseconds = Int64(words[2]) {
                self.digest = digest
                simulatedMilliseconds = milliseconds
                hasEnded = true
            }
        }
        guard hasEnded else { return nil }
    }
}
