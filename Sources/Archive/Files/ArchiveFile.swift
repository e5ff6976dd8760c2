import Buffers
import Glibc
import RuleEngine

/// A file of the layout `<archive>/date=2026-01-01/node=n1%40host/20260101T090000Z-000001.jsonl.zst`. While it is written it is
/// plain JSON Lines and is called `.20260101T090000Z-000001.open`.
package struct ArchiveFile: Sendable {
    package let archive: String
    package let node: String
    /// `2026-01-01`: the UTC date of all its rows.
    package let date: String
    /// Rises with each file that one node writes to one archive.
    package let number: Int
    package internal(set) var isFinished: Bool
    let folder: String
    private let stem: String

    package var path: String { isFinished ? finishedPath : openPath }
    var finishedPath: String { "\(folder)/\(stem).jsonl.zst" }
    var openPath: String { "\(folder)/.\(stem).open" }
    var temporaryPath: String { "\(folder)/.\(stem).tmp" }

    /// The folder of a node's archives.
    package static func root(in dataDirectory: String) -> String { dataDirectory + "/archive" }

    /// A name as a path component.
    package static func encoded(_ name: String) -> String {
        ByteEncodings.percentEncoded(name).replacing(#/^\./#, with: "%2E")
    }

    private static func decoded(_ name: Substring) -> String {
        let parts = name.utf8.split(separator: UInt8(ascii: "%"), omittingEmptySubsequences: false)
        let rest = parts.dropFirst().flatMap { part in
            UInt8(String(decoding: part.prefix(2), as: UTF8.self), radix: 16).map { [$0] + part.dropFirst(2) }
                ?? Array(part)
        }
        return String(decoding: Array(parts[0]) + rest, as: UTF8.self)
    }

    /// - Parameter milliseconds: the time of its first row.
    init(new number: Int, in directory: String, node: String, at milliseconds: Int64) {
        let digits = "\(number)"
        archive = Self.archiveName(directory)
        self.node = node
        date = Self.date(milliseconds)
        self.number = number
        isFinished = false
        folder = "\(directory)/date=\(date)/node=\(Self.encoded(node))"
        stem =
            Self.formatted(milliseconds, "%Y%m%dT%H%M%SZ-") + String(repeating: "0", count: max(0, 6 - digits.count))
            + digits
    }

    private init?(_ name: String, in folder: String, archive: String, date: Substring, node: Substring) {
        isFinished = name.hasSuffix(".jsonl.zst") && !name.hasPrefix(".")
        guard isFinished || name.hasPrefix(".") && name.hasSuffix(".open") else { return nil }
        stem = String(isFinished ? name.dropLast(10) : name.dropFirst().dropLast(5))
        guard let number = stem.split(separator: "-").last.flatMap({ UInt32($0) }) else { return nil }
        (self.archive, self.node, self.date, self.number, self.folder) = (
            archive, Self.decoded(node), String(date), Int(number), folder
        )
    }

    static func date(_ milliseconds: Int64) -> String {
        formatted(min(max(0, milliseconds), 253_402_300_799_000), "%Y-%m-%d")
    }

    private static func formatted(_ milliseconds: Int64, _ format: String) -> String {
        var (seconds, parts) = (time_t(milliseconds / 1000), tm())
        gmtime_r(&seconds, &parts)
        var text = [UInt8](repeating: 0, count: 64)
        let count = strftime(&text, text.count, format, &parts)
        return String(decoding: text.prefix(count), as: UTF8.self)
    }

    private static func archiveName(_ directory: String) -> String {
        decoded(directory.split(separator: "/").last ?? "")
    }

    /// The files of one archive, or of all archives in a folder, by date, node and number.
    /// - Parameters:
    ///   - dates: only the folders of these dates.
    ///   - includesLeftovers: whether to list an open file whose finished form exists.
    package static func all(
        in directory: String, dates: ClosedRange<String>? = nil, includesLeftovers: Bool = false
    ) throws(ArchiveError) -> [ArchiveFile] {
        let names = try Folder.names(in: directory)
        let directories = names.contains { $0.hasPrefix("date=") } ? [directory] : names.map { "\(directory)/\($0)" }
        var files: [ArchiveFile] = []
        for directory in directories {
            let archive = archiveName(directory)
            for day in try Folder.names(in: directory)
            where day.hasPrefix("date=") && dates?.contains(String(day.dropFirst(5))) ?? true {
                for node in try Folder.names(in: "\(directory)/\(day)") where node.hasPrefix("node=") {
                    let folder = "\(directory)/\(day)/\(node)"
                    let found = try Folder.names(in: folder).compactMap {
                        ArchiveFile($0, in: folder, archive: archive, date: day.dropFirst(5), node: node.dropFirst(5))
                    }
                    let finished = Set(found.filter(\.isFinished).map(\.stem))
                    files += found.filter { $0.isFinished || includesLeftovers || !finished.contains($0.stem) }.sorted {
                        $0.number < $1.number
                    }
                }
            }
        }
        return files
    }
}
