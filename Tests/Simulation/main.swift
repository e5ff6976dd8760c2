// Runs the histories of a range of seeds, and exits with 1 unless exactly the known failures occur. `RunnerOptions` has
// the usage, and docs/adr/0035-simulation.md the design.
import Glibc

func main() throws(RunnerError) -> Bool {
    // The order of dictionaries is random in each process otherwise.
    if getenv("SWIFT_DETERMINISTIC_HASHING") == nil {
        setenv("SWIFT_DETERMINISTIC_HASHING", "1", 1)
        setenv("SLUICE_ASSERTIONS", "1", 1)
        // Huge pages and larger caches make malloc faster.
        setenv(
            "GLIBC_TUNABLES", "glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=1000:glibc.malloc.top_pad=67108864", 0)
        execv("/proc/self/exe", CommandLine.unsafeArgv)
        throw RunnerError(failed: "restart the program")
    }
    if CommandLine.arguments.dropFirst().first == "--scenario" {
        return try runScenario(Array(CommandLine.arguments.dropFirst(2)))
    }
    let options = try RunnerOptions(Array(CommandLine.arguments.dropFirst()))
    if options.isChild {
        SeedProcess.runChild(seed: options.seeds.lowerBound)
        return true
    }
    if options.isTracing {
        let outcome = Outcome(seed: options.seeds.lowerBound, isTracing: true)
        print(outcome.text)
        return outcome.failures.isEmpty
    }
    // A backtrace takes seconds, and has addresses that differ between two runs. A replay prints it.
    setenv("SWIFT_BACKTRACE", "enable=no", 1)
    var runner = try Runner(options)
    return try runner.run()
}

do {
    exit(try main() ? 0 : 1)
} catch {
    print(error.message)
    exit(2)
}
