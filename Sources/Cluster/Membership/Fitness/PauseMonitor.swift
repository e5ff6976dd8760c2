import Buffers
import Logging
import Mesh
import Synchronization

/// Runs a ``PauseMeter`` on a thread that waits for nothing else, and logs long pauses. Thread-safe.
final class PauseMonitor: Sendable {
    /// Milliseconds between two log lines.
    private static let logInterval: Int64 = 10_000

    private let options: ClusterOptions
    private let logger: Logger
    private let meter = Mutex(PauseMeter())

    init(_ options: ClusterOptions, logger: Logger) {
        self.options = options
        self.logger = logger
    }

    /// With a pause that has just ended, which the caller may notice before the monitor's thread does.
    var current: PauseMeter {
        var current = meter.withLock { $0 }
        current.update(now: options.runtime.now)
        return current
    }

    func start(until isStopping: @escaping @Sendable () -> Bool) {
        let hasStarted = options.runtime.startThread("pause-monitor") { [self] in run(until: isStopping) }
        if !hasStarted { logger.warning("Cannot create a thread; the node does not measure its pauses.") }
    }

    private func run(until isStopping: () -> Bool) {
        var nextLine = Int64.min
        while !isStopping() {
            let now = options.runtime.now
            let pause = meter.withLock { $0.update(now: now) }
            if pause >= options.timeouts.longPause, now >= nextLine {
                nextLine = now + Self.logInterval
                // The log output may block, which is no pause.
                _ = options.runtime.run("pause-log") { [logger] in
                    logger.warning(
                        "The node was paused, or had no CPU time.",
                        metadata: ["pause.ms": "\(pause)", "next": "\(Delays.pauseRemedy)"])
                }
            }
            options.runtime.sleep(milliseconds: PauseMeter.interval)
        }
    }

    /// Names this node's recent pauses in a failure that a timeout may have caused, in place of advice on the network.
    func explain(_ failure: MetaFailure) -> MetaFailure {
        guard let pauses = Delays.describePauses(of: options.name, milliseconds: current.recentMilliseconds) else {
            return failure
        }
        switch failure {
        case .outcomeUnknown(let reason, let next): return .outcomeUnknown(reason: "\(reason); \(pauses)", next: next)
        case .refused(let reason, _) where failure.isAboutNetwork:
            return .refused(reason: "\(reason); \(pauses)", next: "\(Delays.pauseRemedy); then try again")
        default: return failure
        }
    }
}
