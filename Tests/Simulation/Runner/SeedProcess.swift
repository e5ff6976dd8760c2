import Glibc

/// A history in a process of its own, so that a failed assertion or an endless loop fails only that seed.
struct SeedProcess {
    /// CPU seconds after which a history counts as an endless loop.
    private static let maxSeconds: rlim_t = 120

    let seed: UInt64
    let id: pid_t
    private let output: UnsafeMutablePointer<FILE>

    init(seed: UInt64) throws(RunnerError) {
        guard let output = tmpfile() else { throw RunnerError(failed: "create a temporary file") }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        for stream in [STDOUT_FILENO, STDERR_FILENO] {
            posix_spawn_file_actions_adddup2(&actions, fileno(output), stream)
        }
        let arguments = ["Simulation", "\(seed)", "--child"].map { (text: String) in strdup(text) }
        defer { for argument in arguments { free(argument) } }
        var id: pid_t = 0
        errno = posix_spawn(&id, "/proc/self/exe", &actions, nil, arguments + [nil], environ)
        guard errno == 0 else { throw RunnerError(failed: "start a process") }
        self.seed = seed
        self.id = id
        self.output = output
    }

    /// The body of the process.
    static func runChild(seed: UInt64) {
        var limit = rlimit(rlim_cur: maxSeconds, rlim_max: maxSeconds + 1)
        setrlimit(__rlimit_resource_t(RLIMIT_CPU.rawValue), &limit)
        print(Outcome(seed: seed, isTracing: false).text)
    }

    /// Call it once, after the process has ended.
    /// - Parameter status: from `wait`.
    func takeOutcome(status: Int32) -> Outcome {
        defer { fclose(output) }
        rewind(output)
        let text = String(readingRestOf: output)
        if status == 0, let outcome = Outcome(text: text) { return outcome }
        let signal = status & 0x7F
        if signal == SIGXCPU {
            return Outcome(failures: [.init(check: .endlessLoop, detail: "ran for \(Self.maxSeconds) CPU seconds")])
        }
        let cause = signal == 0 ? "exit code \(status >> 8)" : "signal \(signal)"
        let lastLines = text.split(separator: "\n").suffix(3).joined(separator: " ")
        return Outcome(failures: [.init(check: .crash, detail: "\(cause): \(lastLines)")])
    }

    /// Of all the processes that have ended.
    static var totalSeconds: Double {
        var usage = rusage()
        getrusage(__rusage_who_t(RUSAGE_CHILDREN.rawValue), &usage)
        return [usage.ru_utime, usage.ru_stime].reduce(0) { $0 + Double($1.tv_sec) + Double($1.tv_usec) / 1e6 }
    }
}

extension String {
    init(readingRestOf file: UnsafeMutablePointer<FILE>) {
        var bytes: [UInt8] = []
        while let byte = UInt8(exactly: fgetc(file)) { bytes.append(byte) }
        self.init(decoding: bytes, as: UTF8.self)
    }
}
