import Glibc
import Logging
import NodeConfig

/// The limit of open files: each connection needs one.
enum OpenFiles {
    /// What the node has open besides connections: listeners, loops, libraries, sinks.
    static let others = 256

    /// Raises this process's soft limit to the hard one. Before anything that depends on it.
    /// - Returns: the limit in force.
    static func raiseLimit(_ logger: Logger) -> Int {
        var limits = rlimit()
        guard getrlimit(resource, &limits) == 0 else {
            logger.warning(
                "Cannot read the open file limit.", metadata: ["error": "\(String(cString: strerror(errno)))"])
            return 1024
        }
        if limits.rlim_cur < limits.rlim_max {
            var raised = limits
            raised.rlim_cur = limits.rlim_max
            if setrlimit(resource, &raised) == 0 {
                limits = raised
            } else {
                logger.warning(
                    "Cannot raise the open file limit.",
                    metadata: [
                        "error": "\(String(cString: strerror(errno)))", "process.open_files": "\(limits.rlim_cur)",
                    ])
            }
        }
        return Int(clamping: limits.rlim_cur)
    }

    /// Says when the listeners may take more connections than there can be files.
    static func check(_ limit: Int, _ listeners: [ListenerOptions], _ logger: Logger) {
        let room = max(0, limit - others)
        let wanted = listeners.map { $0.maxConnections == .max ? nil : $0.maxConnections }
        let bounded = wanted.reduce(0) { sum, count in sum.addingReportingOverflow(count ?? 0).partialValue }
        if !wanted.contains(nil), bounded > room {
            logger.warning(
                "The open file limit is too low for max_connections; raise it (ulimit -Hn, or LimitNOFILE= in systemd).",
                metadata: ["process.open_files": "\(limit)", "listeners.max_connections": "\(bounded)"])
        } else {
            logger.info(
                "The open file limit caps the number of connections.",
                metadata: ["process.open_files": "\(limit)", "connections.room": "\(room)"])
        }
    }

    private static var resource: __rlimit_resource_t { __rlimit_resource_t(RLIMIT_NOFILE.rawValue) }
}
