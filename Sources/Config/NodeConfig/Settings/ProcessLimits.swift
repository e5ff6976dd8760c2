import ConfigSchema
import Glibc

/// The processors and memory that this process may use: its CPU affinity, and the limits of its cgroup and of those above
/// it, in version 1 or 2.
package struct ProcessLimits: Sendable, Equatable {
    package static let current = ProcessLimits(onlineProcessors: sysconf(Int32(_SC_NPROCESSORS_ONLN))) { path in
        FileReading.bytes(ofFile: path).map { String(decoding: $0, as: UTF8.self) }
    }

    /// At least 1. A quota is rounded up.
    package let processors: Int
    /// Bytes; nil without a limit.
    package let memory: Int?

    /// - Parameter read: returns a file's text.
    package init(onlineProcessors: Int, read: (_ path: String) -> String?) {
        func numbers(_ path: String) -> [Int?] {
            read(path)?.split(whereSeparator: \.isWhitespace).map { Int($0) } ?? []
        }
        func processors(quota: Int?, period: Int?) -> Int? {
            guard let quota, let period, quota > 0, period > 0 else { return nil }
            return (quota - 1) / period + 1
        }
        var processorLimits: [Int?] = [onlineProcessors, read("/proc/self/status").flatMap(Self.affinity)]
        var memoryLimits: [Int?] = []
        for (controllers, directory) in Self.cgroups(read("/proc/self/cgroup") ?? "") {
            if controllers.isEmpty {
                let cpu = numbers(directory + "/cpu.max")
                processorLimits.append(processors(quota: cpu.first ?? nil, period: cpu.last ?? nil))
                memoryLimits += numbers(directory + "/memory.max")
            }
            if controllers.contains("cpu") {
                let (quota, period) = (
                    numbers(directory + "/cpu.cfs_quota_us"), numbers(directory + "/cpu.cfs_period_us")
                )
                processorLimits.append(processors(quota: quota.first ?? nil, period: period.first ?? nil))
            }
            if controllers.contains("memory") { memoryLimits += numbers(directory + "/memory.limit_in_bytes") }
        }
        self.processors = max(1, processorLimits.compactMap(\.self).min() ?? 1)
        // Version 1 writes a huge number for no limit.
        memory = memoryLimits.compactMap(\.self).filter { $0 > 0 && $0 < 1 << 60 }.min()
    }

    /// A default bound, or that fraction of the memory limit if it is less.
    package func fit(_ bytes: Int, oneIn parts: Int) -> Int { min(bytes, (memory ?? .max) / parts) }

    /// The process's cgroups and their ancestors. In a container, only the mount's root may exist.
    private static func cgroups(_ listing: String) -> [(controllers: [Substring], directory: String)] {
        listing.split(separator: "\n").flatMap { line -> [([Substring], String)] in
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { return [] }
            let root = ["/sys/fs/cgroup"] + (fields[1].isEmpty ? [] : [fields[1]])
            let levels = fields[2].split(separator: "/")
            return (0...levels.count).map {
                (fields[1].split(separator: ","), (root + levels[..<$0]).joined(separator: "/"))
            }
        }
    }

    /// Counts a list such as `0-3,8`.
    private static func affinity(_ status: String) -> Int? {
        let line = status.split(separator: "\n").first { $0.hasPrefix("Cpus_allowed_list:") }
        return line?.split(whereSeparator: \.isWhitespace).last?.split(separator: ",").reduce(0) { count, range in
            let bounds = range.split(separator: "-").compactMap { Int($0) }
            return count + (bounds.last ?? 0) - (bounds.first ?? 0) + 1
        }
    }
}

extension KeySection {
    /// A bound on memory: as configured, or its default fitted to the cgroup's limit.
    func memoryBound(_ name: String, _ bytes: Int, oneIn parts: Int) -> Int {
        isSet(name) ? bytes : ProcessLimits.current.fit(bytes, oneIn: parts)
    }
}
