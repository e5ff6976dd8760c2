import ConfigSchema
import FoundationEssentials

/// The systemd unit `sluice`, as its files describe it.
struct SystemdUnit: Sendable {
    /// In the order in which systemd prefers them.
    private static let folders = ["/etc", "/usr/local/lib", "/usr/lib", "/lib"].map { $0 + "/systemd/system/" }

    /// A name or a number, like the groups.
    let user: String
    let group: String?
    let otherGroups: [String]
    /// Whether systemd makes the user at each start, and then gives it the data directory.
    let isDynamic: Bool

    /// Blocks on the files.
    /// - Returns: nil unless there is such a unit, and it starts the node of this configuration.
    init?(configurationFile: String) {
        func lines(_ path: String) -> [Substring]? {
            FileReading.bytes(ofFile: path).map {
                String(decoding: $0, as: UTF8.self).split(whereSeparator: \.isNewline)
            }
        }
        guard var all = Self.folders.compactMap({ lines($0 + "sluice.service") }).first else { return nil }
        let overrides = Self.folders[0] + "sluice.service.d/"
        // Most units have no such folder.
        for name in ((try? FileManager.default.contentsOfDirectory(atPath: overrides)) ?? []).sorted()
        where name.hasSuffix(".conf") {
            all += lines(overrides + name) ?? []
        }
        // An empty value resets a key.
        var values: [Substring: [String]] = [:]
        for line in all {
            guard let equals = line.firstIndex(of: "="),
                let key = line[..<equals].split(whereSeparator: \.isWhitespace).first
            else { continue }
            let words = line[equals...].dropFirst().split(whereSeparator: \.isWhitespace).map { String($0) }
            values[key] = words.isEmpty ? [] : values[key, default: []] + words
        }
        guard values["ExecStart"]?.contains(configurationFile) == true else { return nil }
        let isDynamic = ["yes", "true", "on", "1"].contains(values["DynamicUser"]?.last ?? "")
        self.isDynamic = isDynamic
        user = values["User"]?.last ?? (isDynamic ? "sluice" : "root")
        group = values["Group"]?.last
        otherGroups = values["SupplementaryGroups"] ?? []
    }
}
