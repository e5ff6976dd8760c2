import Buffers

/// Rows in one text that JSON need not escape: JSON Lines in Base64.
package enum Base64Rows {
    package static func pack(_ rows: [String]) -> String {
        let (lines, packed) = (OutputBuffer(), OutputBuffer())
        for row in rows {
            lines.append(row)
            lines.append(UInt8(ascii: "\n"))
        }
        withExtendedLifetime(lines) { Base64.append(lines.bytes, to: packed) }
        return packed.description
    }

    package static func unpack(_ packed: String) throws(ArchiveError) -> [String] {
        guard let lines = Base64.decode(packed.utf8) else { throw ArchiveError("the rows are not Base64") }
        var rows: [String] = []
        lines.withUnsafeBytes { ArchiveRow.forEachLine(in: $0) { rows.append(String(decoding: $0, as: UTF8.self)) } }
        return rows
    }
}
