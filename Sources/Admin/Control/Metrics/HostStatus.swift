import ConfigSchema
import Glibc
import NodeConfig

/// What the system reports about this process and its host. Memory is in bytes; a value that cannot be read is nil.
package struct HostStatus: ControlMessage {
    package var cpuSeconds: Double?
    package var residentMemory: Int?
    package var totalMemory: Int?
    package var openFiles: Int?
    package var maxFiles: Int?
    /// Over 1, 5 and 15 minutes.
    package var loadAverages: [Double] = []

    package static var current: HostStatus {
        var status = withoutOpenFiles
        status.openFiles = countOpenFiles()
        return status
    }

    /// Counting the open files takes time for each connection.
    static var withoutOpenFiles: HostStatus {
        var status = HostStatus(residentMemory: residentPages.map { $0 * pageSize })
        status.totalMemory = min(sysconf(Int32(_SC_PHYS_PAGES)) * pageSize, ProcessLimits.current.memory ?? .max)
        var usage = rusage()
        if getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage) == 0 {
            status.cpuSeconds = [usage.ru_utime, usage.ru_stime].reduce(0) {
                $0 + Double($1.tv_sec) + Double($1.tv_usec) / 1e6
            }
        }
        var limit = rlimit()
        if getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 {
            status.maxFiles = Int(clamping: limit.rlim_cur)
        }
        var load = [0.0, 0.0, 0.0]
        if getloadavg(&load, 3) == 3 { status.loadAverages = load.map { ($0 * 100).rounded() / 100 } }
        return status
    }

    /// The bytes of the file system that holds a directory.
    static func disk(of directory: String) -> (free: Int, total: Int)? {
        var status = statvfs()
        guard statvfs(directory, &status) == 0 else { return nil }
        return (Int(clamping: status.f_bavail &* status.f_frsize), Int(clamping: status.f_blocks &* status.f_frsize))
    }

    private static var pageSize: Int { sysconf(Int32(_SC_PAGESIZE)) }

    private static var residentPages: Int? {
        let fields = FileReading.bytes(ofFile: "/proc/self/statm")?.split(separator: UInt8(ascii: " ")) ?? []
        return fields.count > 1 ? Int(String(decoding: fields[1], as: UTF8.self)) : nil
    }

    private static func countOpenFiles() -> Int? {
        guard let directory = opendir("/proc/self/fd") else { return nil }
        defer { closedir(directory) }
        var count = 0
        while readdir(directory) != nil { count += 1 }
        // Without `.`, `..` and the descriptor of this directory.
        return count - 3
    }
}
