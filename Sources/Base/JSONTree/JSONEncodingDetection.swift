import FoundationEssentials

/// JSON that Windows tools write may have a byte order mark, or be UTF-16 or UTF-32.
enum JSONEncodingDetection {
    private static let byteOrderMarks: [(mark: [UInt8], encoding: String.Encoding)] = [
        ([0, 0, 0xFE, 0xFF], .utf32BigEndian), ([0xFF, 0xFE, 0, 0], .utf32LittleEndian),
        ([0xFE, 0xFF], .utf16BigEndian), ([0xFF, 0xFE], .utf16LittleEndian),
    ]

    /// The text as UTF-8 without a byte order mark; nil if it is invalid UTF-16 or UTF-32.
    static func utf8(_ bytes: [UInt8]) -> ArraySlice<UInt8>? {
        if bytes.starts(with: [0xEF, 0xBB, 0xBF]) { return bytes.dropFirst(3) }
        let marked = byteOrderMarks.first { bytes.starts(with: $0.mark) }
        guard let encoding = marked?.encoding ?? wideEncoding(bytes) else { return bytes[...] }
        return String(bytes: bytes.dropFirst(marked?.mark.count ?? 0), encoding: encoding).map { ArraySlice($0.utf8) }
    }

    /// By the zero bytes of the first characters, which are ASCII. [RFC 4627 §3]
    private static func wideEncoding(_ bytes: [UInt8]) -> String.Encoding? {
        guard bytes.count >= 4 else { return nil }
        switch (bytes[0], bytes[1], bytes[2], bytes[3]) {
        case (0, 0, 0, _): return .utf32BigEndian
        case (_, 0, 0, 0): return .utf32LittleEndian
        case (0, _, 0, _): return .utf16BigEndian
        case (_, 0, _, 0): return .utf16LittleEndian
        default: return nil
        }
    }
}
