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

    package init(_ file: [UInt8], declared: TextDecoding.Encoding = .utf8) throws(TextDecoding.Failure) {
        bytes = Self.withLineFeeds(try TextDecoding.utf8(file, declared: declared))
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
