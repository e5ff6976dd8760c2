import Buffers
import Glibc

/// What systemd says about a service that has failed, or that it has just restarted.
struct ServiceFailure: Sendable {
    /// The automatic ones: systemd's `NRestarts`.
    let restarts: Int
    /// Nil if this user may not read the journal.
    let lastError: String?

    /// For this long after a restart, a run may still be one of a loop.
    private static let recentMilliseconds: Int64 = 60_000
    private static let maxOutputBytes = 1 << 20

    /// Blocks on `systemctl` and `journalctl`.
    /// - Returns: nil if the service has not failed, or systemd is not running.
    static func current() -> ServiceFailure? {
        let properties = "--property=ActiveState,SubState,NRestarts,ExecMainStartTimestampMonotonic"
        let state = EnvironmentFile.variables(in: output(of: ["systemctl", "show", "sluice.service", properties]))
        let restarts = state["NRestarts"].flatMap { Int($0) } ?? 0
        let started = state["ExecMainStartTimestampMonotonic"].flatMap { Int64($0) } ?? 0
        var now = timespec()
        clock_gettime(CLOCK_MONOTONIC, &now)
        let isRecent = Int64(now.tv_sec) * 1000 - started / 1000 < recentMilliseconds
        guard
            state["ActiveState"] == "failed" || state["SubState"]?.hasPrefix("auto-restart") == true
                || restarts > 0 && isRecent && state["ActiveState"] != "inactive"
        else { return nil }
        let journal = output(of: ["journalctl", "--unit=sluice.service", "--lines=500", "--output=cat", "--quiet"])
        return ServiceFailure(restarts: restarts, lastError: lastError(in: String(decoding: journal, as: UTF8.self)))
    }

    /// Of the last run that has failed: its own error, or else how it ended.
    private static func lastError(in journal: String) -> String? {
        let lines = journal.split(whereSeparator: \.isNewline).reversed().drop { !$0.contains("Failed with result") }
        let run = lines.prefix { !$0.hasPrefix("Starting ") && !$0.contains("Scheduled restart job") }
        let own = run.first { $0.contains(": error ") } ?? run.first { $0.hasPrefix("Error: ") }?.dropFirst(7)
        let ofSystemd = run.last { $0.hasPrefix("sluice.service: Failed") || $0.contains("Main process exited") }
        return (own ?? ofSystemd).map(String.init)
    }

    /// Empty if the program cannot be run.
    private static func output(of command: [String]) -> [UInt8] {
        guard let pipe = popen("LC_ALL=C " + command.joined(separator: " ") + " 2>/dev/null </dev/null", "re") else {
            return []
        }
        defer { pclose(pipe) }
        var bytes = [UInt8](repeating: 0, count: maxOutputBytes)
        let count = fread(&bytes, 1, maxOutputBytes, pipe)
        return Array(bytes[..<count])
    }
}
