/// A place in the order of all rows. It stays valid when a file is finished.
package struct ArchivePosition: Sendable, Codable, Comparable {
    package var time: Int64
    package var node = ""
    package var archive = ""
    package var file = -1
    package var row = -1

    /// Whether it precedes all rows of its time.
    package var isBetweenMilliseconds: Bool { row < 0 }

    static let last = ArchivePosition(time: .max)

    package static func < (a: Self, b: Self) -> Bool {
        (a.time, a.node, a.archive, a.file, a.row) < (b.time, b.node, b.archive, b.file, b.row)
    }
}

extension ArchivePosition {
    init(_ name: ArchiveFileName, time: Int64, row: Int) {
        self.init(time: time, node: name.node, archive: name.archive, file: name.number, row: row)
    }
}
