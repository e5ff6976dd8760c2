// Simulation FIRST [LAST] [--trace] [--twice]
//
// Runs the histories of those seeds, and exits with 1 if one breaks an invariant. `--trace` prints what happens, and
// `--twice` checks that a seed runs the same way again. docs/adr/0035-simulation.md describes it.
import Glibc

/// - Returns: the digest of the run, and the milliseconds that it simulated.
func simulate(seed: UInt64, isTracing: Bool) throws(Violation) -> (digest: UInt64, milliseconds: Int64) {
    let world = World(seed: seed, isTracing: isTracing)
    try History(in: world).run()
    if let violation = world.violations.first { throw violation }
    return (world.digest, world.now)
}

func main() -> Int32 {
    // The order of dictionaries is random in each process otherwise.
    if getenv("SWIFT_DETERMINISTIC_HASHING") == nil {
        setenv("SWIFT_DETERMINISTIC_HASHING", "1", 1)
        setenv("SLUICE_ASSERTIONS", "1", 1)
        execv("/proc/self/exe", CommandLine.unsafeArgv)
        perror("execv")
        return 2
    }
    let arguments = CommandLine.arguments.dropFirst()
    let seeds = arguments.compactMap { UInt64($0) }
    guard let first = seeds.first, let last = seeds.last, first <= last,
        arguments.count == seeds.count + arguments.count(where: ["--trace", "--twice"].contains)
    else {
        print("usage: Simulation FIRST [LAST] [--trace] [--twice]")
        return 2
    }
    var failures = 0
    var milliseconds: Int64 = 0
    for seed in first...last {
        // A crash leaves the seed as the last line.
        if first != last, isatty(STDERR_FILENO) != 0 {
            _ = "seed \(seed)\r".withCString { write(STDERR_FILENO, $0, strlen($0)) }
        }
        do throws(Violation) {
            let run = try simulate(seed: seed, isTracing: arguments.contains("--trace"))
            milliseconds += run.milliseconds
            if arguments.contains("--twice"), try simulate(seed: seed, isTracing: false) != run {
                throw Violation(check: .notRepeatable, time: run.milliseconds, detail: "a second run differs")
            }
        } catch {
            failures += 1
            print("seed \(seed) failed \(error)\n  replay: make simulate SEEDS=\(seed) TRACE=1")
            fflush(nil)
        }
    }
    print("Simulation: \(last - first + 1) seeds, \(failures) failed, \(milliseconds / 1000) s simulated")
    return failures == 0 ? 0 : 1
}

exit(main())
