import Buffers
import ConfigSchema
import FoundationEssentials

/// The systemd unit `sluice`, as its files describe it.
struct SystemdUnit: Sendable {
    /// Nil without such a unit. The first use blocks on the files.
    static let installed = SystemdUnit()

    /// In the order in which systemd prefers them.
    private static let folders = ["/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib"].map { $0 + "/systemd/system/" }
    /// By key, the parent of the folders that systemd creates for the service.
    private static let ownFolders = [
        "StateDirectory": "/var/lib/", "LogsDirectory": "/var/log/", "CacheDirectory": "/var/cache/",
        "RuntimeDirectory": "/run/", "ConfigurationDirectory": "/etc/",
    ]

    /// By key, the words of all its lines.
    private var values: [String: [String]] = [:]

    private init?() {
        func lines(_ path: String) -> [Substring]? {
            FileReading.bytes(ofFile: path).map {
                String(decoding: $0, as: UTF8.self).replacing("\\\n", with: " ").split(whereSeparator: \.isNewline)
            }
        }
        guard var all = Self.folders.compactMap({ lines($0 + "sluice.service") }).first else { return nil }
        let overrides = Self.folders[0] + "sluice.service.d/"
        // Most units have no such folder.
        for name in ((try? FileManager.default.contentsOfDirectory(atPath: overrides)) ?? []).sorted()
        where name.hasSuffix(".conf") {
            all += lines(overrides + name) ?? []
        }
        for line in all {
            guard let equals = line.firstIndex(of: "=") else { continue }
            let key = String(line[..<equals].trimmingWhitespace)
            let words = line[equals...].dropFirst().matches(of: #/(?:"[^"]*"|'[^']*'|\S)+/#).map {
                String($0.output.replacing(#/"([^"]*)"|'([^']*)'/#) { $0.1 ?? $0.2 ?? "" })
            }
            // An empty value resets a key.
            values[key] = words.isEmpty ? [] : values[key, default: []] + words
        }
    }

    /// Nil unless its command names one.
    var configurationFile: String? {
        let words = (values["ExecStart"] ?? []).flatMap { $0.split(separator: "=", maxSplits: 1) }
        return words.drop { $0 != "--config" && $0 != "-c" }.dropFirst().first.map(String.init)
    }

    /// A name or a number, like the groups.
    var user: String { values["User"]?.last ?? (isDynamic ? "sluice" : "root") }
    var group: String? { values["Group"]?.last }
    var otherGroups: [String] { values["SupplementaryGroups"] ?? [] }
    /// Whether systemd makes the user at each start, and then gives it the data directory.
    var isDynamic: Bool { isOn("DynamicUser") }

    /// Each is `NAME=value`.
    var variables: [String] { values["Environment"] ?? [] }
    var environmentFiles: [String] { paths("EnvironmentFile") }

    var mayBindPrivilegedPorts: Bool {
        func has(_ key: String) -> Bool? {
            values[key].map { words in
                words.contains { $0.uppercased().hasSuffix("CAP_NET_BIND_SERVICE") }
                    != (words.first?.hasPrefix("~") == true)
            }
        }
        return has("CapabilityBoundingSet") != false
            && (user == "root" || user == "0" || has("AmbientCapabilities") == true)
    }

    /// The key that keeps the service from storing files in a folder; nil if there is none.
    /// - Parameter folder: an absolute path.
    func keyProtecting(_ folder: String) -> String? {
        func isIn(_ parents: [String]) -> Bool {
            parents.contains { folder.split(separator: "/").starts(with: $0.split(separator: "/")) }
        }
        if isIn(paths("BindPaths").map { String($0.split(separator: ":").prefix(2).last ?? "") }) { return nil }
        if isOn("PrivateTmp") || isDynamic, isIn(["/tmp", "/var/tmp"]) { return "PrivateTmp" }
        if isOn("ProtectHome"), isIn(["/home", "/root", "/run/user"]) { return "ProtectHome" }
        let own = Self.ownFolders.flatMap { key, parent in (values[key] ?? []).map { parent + $0 } }
        let writable = own + paths("ReadWritePaths") + ["/dev", "/tmp", "/var/tmp", "/var/lib/private"]
        return (isDynamic || values["ProtectSystem"]?.last == "strict") && !isIn(writable) ? "ProtectSystem" : nil
    }

    private func isOn(_ key: String) -> Bool {
        ["yes", "true", "on", "1", "disconnected"].contains(values[key]?.last ?? "")
    }

    /// Without the prefixes that make one optional.
    private func paths(_ key: String) -> [String] { (values[key] ?? []).map { String($0.drop { "-+".contains($0) }) } }
}
