/// Why a CSV file or an attached file cannot be read.
package struct TextFailure: Error {
    package let line: Int
    package let reason: String

    package init(line: Int, _ reason: String) {
        self.line = line
        self.reason = reason
    }
}

/// A text file as editors and spreadsheets save it, with any line ends.
package struct TextFile {
    package struct Line {
        /// From 1.
        package let number: Int
        package let bytes: ArraySlice<UInt8>

        package var text: String { String(decoding: bytes, as: UTF8.self) }
    }

    /// UTF-8 without a byte order mark; lines end in LF.
    package let bytes: [UInt8]

    /// Refuses the invisible characters that joining files leaves behind, since they would become part of a name or key.
    package init(_ file: [UInt8], declared: TextDecoding.Encoding = .utf8) throws(TextDecoding.Failure) {
        bytes = Self.withLineFeeds(try TextDecoding.utf8(file, declared: declared))
        for index in bytes.indices {
            if bytes[index] == 0x1A {
                throw TextDecoding.Failure(
                    after: bytes[..<index], "contains a Ctrl-Z character, as Windows appends when it joins files",
                    next: "delete that character")
            }
            if index == 0 || bytes[index - 1] == 0x0A, bytes[index...].starts(with: TextDecoding.byteOrderMark) {
                throw TextDecoding.Failure(
                    after: bytes[..<index], "begins with a stray byte order mark, as in files that were joined",
                    next: "the mark is invisible, so delete the line, and type it again unless it repeats the header")
            }
        }
    }

    /// Reads a table's file as the releases up to 0.5.0 did, which have stored files that are refused now.
    package init(stored file: [UInt8], declared: TextDecoding.Encoding) throws(TextDecoding.Failure) {
        let encoding = declared.signOfUTF8(in: file) == nil ? declared : .utf8
        bytes = Self.withLineFeeds(try TextDecoding.utf8(file, declared: encoding))
    }

    package var lines: [Line] {
        bytes.split(separator: 0x0A, omittingEmptySubsequences: false).enumerated().map {
            Line(number: $0.offset + 1, bytes: $0.element)
        }
    }

    private static func withLineFeeds(_ text: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.count)
        var followsReturn = false
        for byte in text {
            if byte != 0x0A || !followsReturn { bytes.append(byte == 0x0D ? 0x0A : byte) }
            followsReturn = byte == 0x0D
        }
        return bytes
    }
}
