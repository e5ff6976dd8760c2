import Buffers
import Glibc
import RuleEngine

/// Finds a text in a row's topic, client id or payload, also where a JSON payload has escaped it, and in a typed payload's
/// decoded JSON. It is case-sensitive. Confined to one thread.
struct TextSearch {
    static let maxBytes = 1024

    /// JSON inside a string of JSON is escaped once more.
    private static let maxEscapings = 3
    private static let escapedBackslash = Array(#"\\"#.utf8)

    private let scratch = OutputBuffer()
    private let plain: [UInt8]
    private let escaped: [UInt8]
    private let includesPayloads: Bool
    private let formats: StoredFormats?
    private let arena = Arena()

    /// - Parameter text: not empty.
    init(_ text: String, includesPayloads: Bool, payloads: PayloadCatalog) throws(ArchiveError) {
        guard text.utf8.count <= Self.maxBytes else {
            throw ArchiveError("the search text exceeds \(Self.maxBytes) bytes")
        }
        (plain, escaped, self.includesPayloads) = (Array(text.utf8), ArchiveRow.escaped(text), includesPayloads)
        formats = StoredFormats(payloads)
    }

    func matches(_ row: ArchiveRow) -> Bool {
        if isPart(ofEscaped: row.topic) || isPart(ofEscaped: row.clientID) { return true }
        return includesPayloads && (isPart(ofStored: row) || isPart(ofDecoded: row))
    }

    private func isPart(ofStored row: ArchiveRow) -> Bool {
        guard row.payloadEncoding.equals("base64") else {
            return isPart(ofEscaped: row.payload) || isPart(ofUnescaped: row.payload)
        }
        return Base64.decode(row.payload)?.withUnsafeBytes { Self.find(plain, in: $0, from: 0) } != nil
    }

    /// Field names, enum values and numbers are not text in a binary format. A malformed payload has only its bytes.
    private func isPart(ofDecoded row: ArchiveRow) -> Bool {
        guard let formats, let declaration = formats.declaration(of: row), let payload = row.originalPayload else {
            return false
        }
        arena.reset()
        arena.admit(inputBytes: payload.count)
        scratch.removeAll()
        return payload.withUnsafeBytes { bytes in
            formats.declare(bytes, of: row, as: declaration, in: arena)
            do throws(EvaluationError) {
                try arena.appendJSON(try arena.decode(bytes), to: scratch, undefinedAs: .null)
            } catch { return false }
            return Self.find(plain, in: scratch.bytes, from: 0) != nil
        }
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

    private func isPart(ofUnescaped payload: Bytes) -> Bool {
        // A backslash of the payload is two in the row.
        guard Self.find(Self.escapedBackslash, in: payload, from: 0) != nil,
            payload.starts(with: #"\""#.utf8) || payload.contains(where: "{[".utf8.contains)
        else { return false }
        scratch.removeAll()
        JSONEscapes.appendUnescaped(payload, to: scratch)
        let start = scratch.start + scratch.head
        var text = scratch.bytes
        for _ in 0..<Self.maxEscapings {
            let count = JSONEscapes.unescape(text, into: start.assumingMemoryBound(to: UInt8.self))
            guard count < text.count else { return false }
            text = Bytes(start: start, count: count)
            if Self.find(plain, in: text, from: 0) != nil { return true }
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
