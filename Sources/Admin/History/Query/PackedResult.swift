import Archive
import Control

/// An ``ArchiveResult`` for the command line. As JSON strings, rows cost more to escape and unescape than to find.
package struct PackedResult: ControlMessage {
    /// Without rows.
    private var result: ArchiveResult
    private var rows: String

    init(_ full: ArchiveResult) {
        result = full
        result.rows = []
        rows = Base64Rows.pack(full.rows)
    }

    package func unpacked() throws -> ArchiveResult {
        var full = result
        full.rows = try Base64Rows.unpack(rows)
        return full
    }
}
