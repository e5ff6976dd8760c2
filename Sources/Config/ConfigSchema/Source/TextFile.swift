/// Why a ``TextFile`` or its CSV cannot be read.
package struct TextFailure: Error {
    package let line: Int
    package let reason: String
    /// Whether another encoding may be the cause.
    package let isEncoding: Bool

    package init(line: Int, _ reason: String, isEncoding: Bool = false) {
        self.line = line
        self.reason = reason
        self.isEncoding = isEncoding
    }
}

/// A text file as editors and spreadsheets save it: UTF-8, or UTF-16 with a byte order mark, with any line ends.
package struct TextFile {
    package struct Line {
        /// From 1.
        package let number: Int
        package let bytes: ArraySlice<UInt8>

        package var text: String { String(decoding: bytes, as: UTF8.self) }
    }

    /// UTF-8 without a byte order mark; lines end in LF.
    package let bytes: [UInt8]

    /// - Throws: for other encodings. Guessing one would give other names, passwords or values.
    package init(_ file: [UInt8]) throws(TextFailure) {
        let advice = "save it as \"CSV UTF-8\""
        guard !file.starts(with: [0x50, 0x4B, 0x03, 0x04]), !file.starts(with: [0xD0, 0xCF, 0x11, 0xE0]) else {
            throw TextFailure(line: 1, "it is a spreadsheet workbook or an archive; \(advice)")
        }
        let text = Self.fromUTF16(file) ?? file
        bytes = Self.withLineFeeds(text.dropFirst(text.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0))
        guard Self.isText(bytes[...]) else {
            let number = lines.first { !Self.isText($0.bytes) }?.number ?? 1
            throw TextFailure(
                line: number, "line \(number) is not UTF-8 text, or contains a NUL character; \(advice)",
                isEncoding: true)
        }
    }

    package var lines: [Line] {
        bytes.split(separator: 0x0A, omittingEmptySubsequences: false).enumerated().map {
            Line(number: $0.offset + 1, bytes: $0.element)
        }
    }

    private static func isText(_ bytes: ArraySlice<UInt8>) -> Bool {
        !bytes.contains(0) && String(validating: bytes, as: UTF8.self) != nil
    }

    /// Excel's "Unicode Text" and the redirections of Windows PowerShell are UTF-16.
    private static func fromUTF16(_ file: [UInt8]) -> [UInt8]? {
        let isLittleEndian = file.starts(with: [0xFF, 0xFE])
        guard isLittleEndian || file.starts(with: [0xFE, 0xFF]), file.count.isMultiple(of: 2) else { return nil }
        let units = stride(from: 0, to: file.count, by: 2).map { index in
            let unit = UInt16(file[index]) << 8 | UInt16(file[index + 1])
            return isLittleEndian ? unit.byteSwapped : unit
        }
        return String(validating: units, as: UTF16.self).map { Array($0.utf8) }
    }

    private static func withLineFeeds(_ text: ArraySlice<UInt8>) -> [UInt8] {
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
