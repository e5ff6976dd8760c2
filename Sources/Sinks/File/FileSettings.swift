package import RuleEngine

/// When what was written is forced to the disk.
package enum FileSync: Sendable, Equatable {
    case never
    case interval(Duration)
    /// Before a line counts as delivered.
    case always
}

/// What the lines of a file are.
package enum FileFormat: String, Sendable, CaseIterable {
    case jsonl
    /// The rendered template as it is, a line feed behind it; line feeds inside are the template's affair.
    case raw
}

/// How finished files are compressed.
package enum FileCompression: String, Sendable, CaseIterable {
    case none, gzip, zstd

    /// What is appended to the name of a compressed file.
    var suffix: String {
        switch self {
        case .none: ""
        case .gzip: ".gz"
        case .zstd: ".zst"
        }
    }

    static let suffixes = [gzip.suffix, zstd.suffix]

    /// The name without its compression suffix; nil if it has none.
    static func plainName(of name: String) -> String? {
        suffixes.first(where: name.hasSuffix).map { String(name.dropLast($0.count)) }
    }
}

package struct FileSettings: Sendable {
    /// Path with `%Y %m %d %H %M` of the event's time and `${field}` parts. A relative one is below ``baseDirectory``.
    package var path: String
    package var baseDirectory: String
    package var format = FileFormat.jsonl
    /// A line; nil for the row as JSON. In a JSONL file a rendered line feed is refused.
    package var template: String?
    package var version = RuleVersion.v1
    package var missing = MissingPolicy.compat
    /// A file is closed and renamed before it would grow beyond; nil for no limit.
    package var rotateSize: Int?
    /// A file is renamed at the multiples of this time of the clock.
    package var rotateEvery: Duration?
    /// Whether dates are the machine's local time; UTC otherwise.
    package var usesLocalTime = false
    /// How many renamed files of each path are kept; 0 for all.
    package var maxFiles = 0
    /// Files whose last write is older are deleted; nil for no limit.
    package var maxAge: Duration?
    /// The oldest files are deleted while all files together are larger; nil for no limit.
    package var maxBytes: Int?
    package var compression = FileCompression.none
    package var sync = FileSync.always
    package var maxOpenFiles = 64

    var deletesAcrossPaths: Bool { maxAge != nil || maxBytes != nil }
    var needsMaintenance: Bool { compression != .none || deletesAcrossPaths }
}
