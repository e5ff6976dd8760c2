import Glibc

/// A wrong command line or list, or a failed system call. No seed is at fault.
struct RunnerError: Error {
    let message: String

    init(_ message: String) { self.message = message }
    init(failed action: String) { message = "Cannot \(action): \(String(cString: strerror(errno)))." }
}

struct RunnerOptions {
    static let usage = """
        usage: Simulation FIRST [LAST] [OPTION...]
               Simulation --scenario FILE [SEED] [--trace]
          --trace         print the events and the nodes' logs of one seed, which runs in this process
          --twice         check that each seed runs the same way again
          --jobs N        run N seeds at once (default: the number of CPUs)
          --known FILE    expect exactly the failures that FILE lists for these seeds
          --update        rewrite FILE's lines for these seeds
          --listed        also run the seeds that FILE lists
          --until CHECKS  stop at the first unexpected failure of one of these comma-separated checks
        """

    let seeds: ClosedRange<UInt64>
    private(set) var isTracing = false
    private(set) var runsTwice = false
    private(set) var jobs = sysconf(Int32(_SC_NPROCESSORS_ONLN))
    private(set) var knownPath: String?
    private(set) var updatesKnown = false
    private(set) var runsListed = false
    private(set) var stoppingChecks: Set<Check> = []
    /// The runner has started this process for one seed.
    private(set) var isChild = false

    init(_ arguments: [String]) throws(RunnerError) {
        var rest = arguments[...]
        var numbers: [UInt64] = []
        while let argument = rest.popFirst() {
            switch argument {
            case "--trace": isTracing = true
            case "--twice": runsTwice = true
            case "--jobs": jobs = try Self.require(rest.popFirst().flatMap { Int($0) })
            case "--known": knownPath = try Self.require(rest.popFirst())
            case "--update": updatesKnown = true
            case "--listed": runsListed = true
            case "--until":
                for name in try Self.require(rest.popFirst()).split(separator: ",") {
                    stoppingChecks.insert(try Self.require(Check(rawValue: String(name))))
                }
            case "--child": isChild = true
            default: numbers.append(try Self.require(UInt64(argument)))
            }
        }
        guard let first = numbers.first, let last = numbers.last, numbers.count <= 2, first <= last, jobs > 0,
            first == last || !isTracing, knownPath != nil || !(updatesKnown || runsListed)
        else { throw RunnerError(Self.usage) }
        seeds = first...last
    }

    private static func require<Value>(_ value: Value?) throws(RunnerError) -> Value {
        guard let value else { throw RunnerError(usage) }
        return value
    }
}
