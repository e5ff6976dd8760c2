import Glibc

/// The host's files of time zones, where the C library looks for them too.
package enum TimeZoneDatabase {
    package static let folder =
        getenv("TZDIR").flatMap { $0.pointee == 0 ? nil : String(cString: $0) } ?? "/usr/share/zoneinfo"

    /// The cause and the remedy if the host has none. Minimal images have the folder, with UTC alone.
    package static var problem: String? {
        guard !has("Europe"), !has("Asia"), !has("America") else { return nil }
        return "this host has no time zones in \(folder); install the package tzdata, or name their folder in TZDIR"
    }

    /// `TZ`, if it names a file that is missing. The C library then uses UTC without a word.
    package static var missingLocalZone: String? {
        guard let value = getenv("TZ").map({ String(cString: $0) }) else { return nil }
        let name = value.hasPrefix(":") ? String(value.dropFirst()) : value
        // A POSIX rule, such as CET-1CEST,M3.5.0,M10.5.0/3, needs no file. It has a slash only after a comma.
        guard name.contains("/"), !name.contains(",") else { return nil }
        return (name.hasPrefix("/") ? access(name, R_OK) == 0 : has(name)) ? nil : value
    }

    private static func has(_ name: String) -> Bool { access("\(folder)/\(name)", R_OK) == 0 }
}
