import Control
import Problems

/// Open files, disk space and ports.
enum ResourceChecks {
    /// A listener without `max_connections` gets a warning up to this limit, the kernel's default.
    private static let lowFileLimit = 4096

    static func findings(_ evidence: Evidence) -> [Finding] {
        evidence.installations.flatMap { node, installation in
            [files(installation, evidence.activity(of: node), on: node), disk(installation, on: node)].compactMap { $0 }
        } + (evidence.blockedAddresses ?? []).map { port($0, on: evidence.localNode) }
    }

    private static func files(
        _ installation: DoctorFacts.Installation, _ activity: DoctorFacts.Activity?, on node: String
    ) -> Finding? {
        guard let limit = installation.maxFiles else {
            return Finding(
                .unknown, .limits, "file_limit_not_checked", on: [node], "The open file limit cannot be read.",
                next: "Read it in /proc/PID/limits.")
        }
        func raise(_ wanted: Int) -> String {
            "Set LimitNOFILE=\(max(wanted, 1_048_576)) in the systemd unit, or raise ulimit -Hn, and restart the node"
        }
        if let open = activity?.openFiles, open >= limit - limit / 10 {
            return Finding(
                .problem, .limits, "files_exhausted", on: [node], "The node uses \(open) of its \(limit) open files.",
                next: raise(0) + ".")
        }
        let room = max(0, limit - OpenFiles.others)
        let wanted = installation.listeners.reduce(0) { $0 + min($1.maxConnections ?? 0, 1 << 30) }
        let isUnlimited = installation.listeners.contains { $0.isExposed && $0.maxConnections == nil }
        guard wanted > room || isUnlimited && limit <= lowFileLimit else { return nil }
        return Finding(
            .warning, .limits, "file_limit_low", on: [node],
            "\(activity == nil ? "This shell's" : "The") limit of \(limit) open files leaves room for \(room) connections"
                + (wanted > room ? ", and the listeners' max_connections add up to \(wanted)." : "."),
            next: raise(wanted + OpenFiles.others) + "; or lower max_connections.")
    }

    private static func disk(_ installation: DoctorFacts.Installation, on node: String) -> Finding? {
        let directory = installation.dataDirectory
        guard let free = installation.diskFree, let total = installation.diskTotal else {
            return Finding(
                .unknown, .disk, "disk_not_checked", on: [node], "The free space of \(directory) cannot be read.",
                next: "Run: df -h \(directory.asShellWord)")
        }
        let space = "The disk of \(directory) has \(free.asSize) free"
        let enlarge = "Free or add space, but delete nothing in the data directory: df -h \(directory.asShellWord)"
        // As the store decides it.
        if free < min(64 << 20, max(8 << 20, total / 32)) {
            return Finding(
                .problem, .disk, Alarms.storage.diskFull.name, on: [node],
                space + ", so messages that must be stored are refused.",
                next: enlarge)
        }
        if free < min(1 << 30, total / 20) {
            return Finding(.warning, .disk, "disk_low", on: [node], space + " of \(total.asSize).", next: enlarge)
        }
        guard let archives = installation.archiveGrowth else {
            return Finding(
                .unknown, .disk, "disk_not_checked", on: [node],
                "The archives' files in \(directory) cannot be listed.",
                next: "Run sluice doctor as the node's user, and check the disk.")
        }
        guard installation.bufferGrowth + archives > free else { return nil }
        let parts = [("the queues", installation.bufferGrowth), ("the archives", archives)]
            .filter { $0.1 > 0 }.map { "\($0.0) may grow by \($0.1.asSize)" }
        return Finding(
            .warning, .disk, "disk_too_small", on: [node], "\(space), and \(parts.joined(separator: " and ")).",
            next: "Add space, or lower queues.disk_budget and retention.max_bytes of the archives; "
                + "a lower retention deletes what exceeds it.")
    }

    private static func port(_ blocked: Evidence.BlockedAddress, on node: String) -> Finding {
        let (key, address) = (blocked.key, blocked.address)
        let port = address.split(separator: ":").last ?? ""
        return switch blocked.cause {
        case .inUse:
            Finding(
                .problem, .ports, "port_in_use", about: key, on: [node], "Another process listens on \(address).",
                next: "Change \(key), or find that process: ss -ltnp 'sport = :\(port)'")
        case .unavailable:
            Finding(
                .problem, .ports, "address_unavailable", about: key, on: [node],
                "This machine cannot listen on \(address).", next: "Set \(key) to one of its addresses: ip address")
        case .forbidden:
            Finding(
                .problem, .ports, "port_privileged", about: key, on: [node],
                "The service may not listen on \(address), which is a privileged port.",
                next: "Set \(key) to a port above 1023, or set both AmbientCapabilities and CapabilityBoundingSet to "
                    + "CAP_NET_BIND_SERVICE under [Service]: sudo systemctl edit sluice")
        case .privileged:
            Finding(
                .unknown, .ports, "port_not_checked", about: key, on: [node], "This user may not listen on \(address).",
                next: "Give the service AmbientCapabilities=CAP_NET_BIND_SERVICE, or set \(key) to a port above 1023.")
        }
    }
}
