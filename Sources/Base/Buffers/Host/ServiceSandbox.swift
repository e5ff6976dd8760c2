import Glibc

/// The folders that a systemd unit replaces for its process, as the process's mounts show them.
package struct ServiceSandbox: Sendable {
    private struct Mount {
        /// The folder of the file system that is mounted.
        let root: Substring
        let point: Substring
        /// Whether it comes from the host's mounts.
        let isInherited: Bool
        let isInMemory: Bool
    }

    /// The next step after "Read-only file system".
    package static let readOnlyRemedy = "under systemd, add the folder to ReadWritePaths: systemctl edit sluice"

    /// Without /proc nothing is known of a sandbox.
    package static let current: ServiceSandbox = {
        var text = ""
        if let file = fopen("/proc/self/mountinfo", "re") {
            var chunk = [UInt8](repeating: 0, count: 65536)
            while case let count = fread(&chunk, 1, chunk.count, file), count > 0 {
                text += String(decoding: chunk[..<count], as: UTF8.self)
            }
            fclose(file)
        }
        return ServiceSandbox(mountInfo: text, isService: getenv("INVOCATION_ID") != nil)
    }()

    /// The later of two on one point is the visible one.
    private let mounts: [Mount]
    /// `PrivateTmp=disconnected` mounts new file systems, whose names do not show that they are private.
    private let isDisconnected: Bool

    /// - Parameter mountInfo: in the format of proc_pid_mountinfo(5).
    package init(mountInfo: String, isService: Bool) {
        let mounts = mountInfo.split(separator: "\n").compactMap { line -> Mount? in
            let fields = line.split(separator: " ")
            guard let dash = fields.firstIndex(of: "-"), dash >= 6, dash + 1 < fields.count else { return nil }
            return Mount(
                root: fields[3], point: fields[4], isInherited: fields[6..<dash].contains { $0.hasPrefix("master:") },
                isInMemory: fields[dash + 1] == "tmpfs")
        }
        func isOwn(_ point: Substring) -> Bool {
            mounts.last { $0.point == point }.map { $0.isInMemory && !$0.isInherited } ?? false
        }
        self.mounts = mounts
        isDisconnected =
            isService && isOwn("/tmp") && isOwn("/var/tmp") && mounts.last { $0.point == "/" }?.isInherited == true
    }

    /// Why nothing may be stored in a folder, which need not exist yet; nil if the unit leaves it alone.
    package func obstacle(to folder: String) -> String? {
        let path = Self.resolved(folder) + "/"
        guard
            let mount = mounts.reversed().filter({ path.hasPrefix($0.point + "/") }).max(by: {
                $0.point.count < $1.point.count
            })
        else { return nil }
        if mount.root.hasSuffix("/inaccessible/dir") {
            return "the systemd unit hides \(mount.point) (ProtectHome or InaccessiblePaths)"
        }
        guard mount.point == "/tmp" || mount.point == "/var/tmp",
            isDisconnected || mount.root.split(separator: "/").contains(where: { $0.hasPrefix("systemd-private-") })
        else { return nil }
        return "the systemd unit has PrivateTmp, so files in \(mount.point) are hidden, and deleted when it stops"
    }

    /// Absolute, and without links in the part that exists.
    private static func resolved(_ path: String) -> String {
        let parts = path.split(separator: "/")
        for count in (0...parts.count).reversed() {
            let start = (path.hasPrefix("/") ? "/" : "./") + parts[..<count].joined(separator: "/")
            guard let real = realPath(start) else { continue }
            return "/" + (real.split(separator: "/") + parts[count...]).joined(separator: "/")
        }
        return path
    }
}
