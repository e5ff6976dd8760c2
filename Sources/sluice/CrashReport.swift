import Glibc

/// What Swift's runtime prints when the process crashes.
enum CrashReport {
    private static let variable = "SWIFT_BACKTRACE"

    /// A core file would hold passwords and keys. Who needs one raises the limit of the running process: `prlimit --core=unlimited`.
    static func forbidCoreFiles() {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &limit) == 0 else { return }
        limit.rlim_cur = 0
        setrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &limit)
    }

    /// Leaves out the registers: with them stands what they point to, which may be a password. And inlined calls: to look them up takes ten
    /// seconds, in which clients hang and nothing restarts the node. The runtime reads its settings before the program begins, so the program is
    /// started anew in its own place, once.
    static func configure() {
        let settings = getenv(variable).map { String(cString: $0) } ?? ""
        guard !settings.contains("registers=") else { return }
        // Of two values the later one counts.
        setenv(variable, "registers=none,symbolicate=fast" + (settings.isEmpty ? "" : "," + settings), 1)
        // In the tarball, /proc/self/exe is the loader.
        if let launcher = getenv("_SLUICE_COMMAND") {
            execv(launcher, CommandLine.unsafeArgv)
            return
        }
        var path = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
        // By its name, which lists of processes show.
        guard readlink("/proc/self/exe", &path, Int(PATH_MAX)) > 0 else { return }
        execv(path, CommandLine.unsafeArgv)
        // Replaced on disk meanwhile, perhaps: it goes on as it is.
    }
}
