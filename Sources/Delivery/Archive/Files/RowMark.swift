/// A place in one node's files of an archive: before a row of a file.
package struct RowMark: Sendable, Hashable, Codable {
    /// The ``row`` after a file's last one, when the file has ended.
    package static let endOfFile = Int(UInt32.max)
    /// Precedes all files.
    package static let beginning = RowMark(start: 0, number: 0, row: endOfFile)

    /// When the file began, in milliseconds since 1970, rounded down to a second. A node's new data directory numbers its
    /// files from 1 again, so the number alone does not identify a file.
    package let start: Int64
    package let number: Int
    package var row: Int

    package init(start: Int64, number: Int, row: Int) {
        self.start = start / 1000 * 1000
        self.number = number
        self.row = row
    }

    package init(_ name: ArchiveFileName, row: Int) { self.init(start: name.start, number: name.number, row: row) }

    package var isAtEndOfFile: Bool { row == Self.endOfFile }

    /// The same file.
    package func at(row: Int) -> RowMark { RowMark(start: start, number: number, row: row) }
}
