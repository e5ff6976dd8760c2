import Buffers

/// The two kinds of files in an archive.
package enum ArchiveSeries: String, Sendable, Codable, CaseIterable {
    /// Messages and events.
    case rows
    /// What rules and actions did with the messages.
    case trace

    /// No archive has this name, because names are percent-encoded.
    static let traceFolder = "@trace"

    /// Below the archive's folder; empty or with a leading slash.
    package var subfolder: String { self == .rows ? "" : "/" + Self.traceFolder }
    /// They differ, so that a pattern for rows matches no trace file.
    var suffix: String { self == .rows ? ".jsonl.zst" : ".ndjson.zst" }
}

/// Identifies a file on all nodes and in object storage: `flow/date=2026-01-01/node=n1%40host/20260101T090000Z-000001`.
package struct ArchiveFileName: Sendable, Hashable, Comparable, Codable, CustomStringConvertible {
    static let day: Int64 = 86_400_000

    package let archive: String
    package let series: ArchiveSeries
    /// The node that wrote it.
    package let node: String
    /// Rises with each file that one node writes to one series.
    package let number: Int
    /// The path below the folder of all archives, without a suffix.
    package let description: String
    /// The UTC day of all its rows, in milliseconds since 1970.
    let dayStart: Int64
    let stem: String

    /// Nil unless the date and the stem are those of an archive file.
    init?(archive: String, series: ArchiveSeries, date: some StringProtocol, node: String, stem: String) {
        guard !archive.isEmpty, !node.isEmpty, !stem.hasPrefix("."), !stem.utf8.contains(where: "/\0".utf8.contains),
            let number = stem.split(separator: "-").last.flatMap({ UInt32($0) }), let start = Self.start(ofDate: date)
        else { return nil }
        self.archive = archive
        self.series = series
        self.node = node
        self.number = Int(number)
        self.stem = stem
        dayStart = start
        description = "\(Self.encoded(archive))\(series.subfolder)/date=\(date)/node=\(Self.encoded(node))/\(stem)"
    }

    /// - Parameter milliseconds: the time of its first row.
    init(new number: Int, archive: String, series: ArchiveSeries, node: String, at milliseconds: Int64) {
        let stem = Self.formatted(milliseconds, "%Y%m%dT%H%M%SZ-") + number.zeroPadded(to: 6)
        guard let name = Self(archive: archive, series: series, date: Self.date(milliseconds), node: node, stem: stem)
        else { preconditionFailure("An archive and a node have names.") }
        self = name
    }

    /// From ``description``. The result never leaves the folder that it is appended to.
    package init?(_ path: some StringProtocol) {
        var parts = path.split(separator: "/", omittingEmptySubsequences: false)
        let series = parts.count == 5 && parts[1] == ArchiveSeries.traceFolder ? ArchiveSeries.trace : .rows
        if series == .trace { parts.remove(at: 1) }
        guard parts.count == 4, parts[1].hasPrefix("date="), parts[2].hasPrefix("node=") else { return nil }
        self.init(
            archive: Self.decoded(parts[0]), series: series, date: parts[1].dropFirst(5),
            node: Self.decoded(parts[2].dropFirst(5)), stem: String(parts[3]))
    }

    package init(from decoder: any Decoder) throws {
        guard let name = Self(try String(from: decoder)) else { throw ArchiveError("a file name is malformed") }
        self = name
    }

    package func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }

    package static func == (a: Self, b: Self) -> Bool { a.description.utf8.elementsEqual(b.description.utf8) }
    package static func < (a: Self, b: Self) -> Bool { a.description < b.description }
    package func hash(into hasher: inout Hasher) { hasher.combine(description) }

    /// The path of its folder below the folder of all archives.
    var folder: Substring { description.dropLast(stem.count + 1) }

    /// The time of its first row, to the second.
    var start: Int64 {
        let digits = stem.utf8.dropFirst(9).prefix(6).map { Int64($0) - 0x30 }
        guard digits.count == 6, digits.allSatisfy({ $0 >= 0 && $0 <= 9 }) else { return dayStart }
        return dayStart + zip(digits, [36_000, 3600, 600, 60, 10, 1]).reduce(0) { $0 + $1.0 * $1.1 } * 1000
    }

    // MARK: Path components

    package static func encoded(_ name: String) -> String {
        let text = PercentEncoding.encode(name)
        return text.hasPrefix(".") ? "%2E" + text.dropFirst() : text
    }

    static func decoded(_ name: some StringProtocol) -> String {
        let parts = Array(name.utf8).split(separator: UInt8(ascii: "%"), omittingEmptySubsequences: false)
        let rest = parts.dropFirst().flatMap { part in
            UInt8(String(decoding: part.prefix(2), as: UTF8.self), radix: 16).map { [$0] + part.dropFirst(2) }
                ?? Array(part)
        }
        return String(decoding: Array(parts[0]) + rest, as: UTF8.self)
    }

    /// `2026-01-01`.
    static func date(_ milliseconds: Int64) -> String { formatted(milliseconds, "%Y-%m-%d") }

    private static func start(ofDate date: some StringProtocol) -> Int64? {
        let numbers = date.split(separator: "-").compactMap { UInt16($0).map(Int32.init) }
        guard date.utf8.count == 10, numbers.count == 3 else { return nil }
        return UTCTime.seconds(year: numbers[0], month: numbers[1], day: numbers[2]) * 1000
    }

    private static func formatted(_ milliseconds: Int64, _ format: String) -> String {
        UTCTime.text(min(max(0, milliseconds), 253_402_300_799_000) / 1000, format: format)
    }
}
