import Buffers
import Glibc
import RuleEngine

/// Finds a text in a row's topic, client id or payload, without unescaping them. It is case-sensitive.
struct TextSearch {
    static let maxBytes = 1024

    private let plain: [UInt8]
    private let escaped: [UInt8]
    private let includesPayloads: Bool

    /// - Parameter text: not empty.
    init(_ text: String, includesPayloads: Bool) throws(ArchiveError) {
        guard text.utf8.count <= Self.maxBytes else {
            throw ArchiveError("the text to search for has at most \(Self.maxBytes) bytes")
        }
        (plain, escaped, self.includesPayloads) = (Array(text.utf8), ArchiveRow.escaped(text), includesPayloads)
    }

    func matches(_ row: ArchiveRow) -> Bool {
        if isPart(ofEscaped: row.topic) || isPart(ofEscaped: row.clientID) { return true }
        guard includesPayloads else { return false }
        guard row.payloadEncoding.equals("base64") else { return isPart(ofEscaped: row.payload) }
        return ByteEncodings.decodeBase64(row.payload)?.withUnsafeBytes { Self.find(plain, in: $0, from: 0) } != nil
    }

    /// A match counts only if it does not begin inside an escape sequence, as `n` would in `\n`.
    private func isPart(ofEscaped text: Bytes) -> Bool {
        var offset = 0
        while let found = Self.find(escaped, in: text, from: offset) {
            while offset < found {
                offset += text[offset] != UInt8(ascii: "\\") ? 1 : text[offset + 1] == UInt8(ascii: "u") ? 6 : 2
            }
            if offset == found { return true }
        }
        return false
    }

    private static func find(_ part: [UInt8], in text: Bytes, from start: Int) -> Int? {
        guard let base = text.baseAddress else { return nil }
        let last = text.count - part.count
        var offset = start
        while offset <= last, let first = UnsafeRawPointer(memchr(base + offset, Int32(part[0]), last - offset + 1)) {
            if memcmp(first, part, part.count) == 0 { return first - base }
            offset = first - base + 1
        }
        return nil
    }
}
