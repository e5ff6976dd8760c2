package import Buffers
import Glibc
import RuleEngine

/// One line of the archive, read in place. Its texts are still escaped as in JSON; escaping keeps equality and topic levels.
package struct ArchiveRow {
    package static let columns = [
        "timestamp", "id", "event", "clientid", "username", "peerhost", "topic", "qos", "retain", "payload",
        "payload_encoding", "reason", "detail",
    ]

    /// Without the line feed.
    let line: Bytes
    let timestamp: Int64
    let id: Bytes
    let event: Bytes
    let clientID: Bytes
    let username: Bytes
    let peerHost: Bytes
    let topic: Bytes
    let qos: Int
    let isRetained: Bool
    let payload: Bytes
    let payloadEncoding: Bytes
    let reason: Bytes
    let detail: Bytes

    /// Nil unless the line is laid out exactly as ``ArchiveRowWriter`` writes it.
    init?(_ line: Bytes) {
        var scanner = Scanner(line)
        self.line = line
        timestamp = Int64(scanner.number(after: #"{"timestamp":"#))
        id = scanner.text(after: #","id":""#)
        event = scanner.text(after: #","event":""#)
        clientID = scanner.text(after: #","clientid":""#)
        username = scanner.text(after: #","username":""#)
        peerHost = scanner.text(after: #","peerhost":""#)
        topic = scanner.text(after: #","topic":""#)
        qos = scanner.number(after: #","qos":"#)
        isRetained = scanner.skip(#","retain":true"#)
        if !isRetained { scanner.require(#","retain":false"#) }
        payload = scanner.text(after: #","payload":""#)
        payloadEncoding = scanner.text(after: #","payload_encoding":""#)
        reason = scanner.text(after: #","reason":""#)
        detail = scanner.text(after: #","detail":""#)
        scanner.require("}")
        guard scanner.isValid, scanner.offset == line.count else { return nil }
    }

    /// Without reading the rest of the line.
    static func timestamp(of line: Bytes) -> Int64? {
        var scanner = Scanner(line)
        let time = scanner.number(after: #"{"timestamp":"#)
        return scanner.isValid ? Int64(time) : nil
    }

    /// When a message was published: the first 16 hexadecimal digits of its id, in milliseconds.
    package static func time(ofID id: Bytes) -> Int64? {
        guard id.count == 32 else { return nil }
        var time: UInt64 = 0
        for index in 0..<16 {
            let byte = id[index]
            guard (0x30...0x39).contains(byte) || (0x41...0x46).contains(byte) else { return nil }
            time = time << 4 | UInt64(byte <= 0x39 ? byte - 0x30 : byte - 0x37)
        }
        return Int64(exactly: time)
    }

    static func escaped(_ text: String) -> [UInt8] {
        let output = OutputBuffer()
        Array(text.utf8).withUnsafeBytes { JSON.appendEscaped($0, to: output) }
        return Array(output.bytes)
    }

    /// Calls `body` for each line that has its line feed.
    @inline(__always)
    static func forEachLine<Failure>(in bytes: Bytes, _ body: (Bytes) throws(Failure) -> Void) throws(Failure) {
        guard var start = bytes.baseAddress else { return }
        let end = start + bytes.count
        while start < end, let feed = UnsafeRawPointer(memchr(start, 0x0A, end - start)) {
            try body(Bytes(start: start, count: feed - start))
            start = feed + 1
        }
    }
}

private struct Scanner {
    private let line: Bytes
    private(set) var offset = 0
    private(set) var isValid = true

    init(_ line: Bytes) { self.line = line }

    @inline(__always)
    mutating func skip(_ literal: StaticString) -> Bool {
        let count = literal.utf8CodeUnitCount
        // A literal of one character has no pointer.
        guard offset + count <= line.count, let start = line.baseAddress,
            literal.withUTF8Buffer({ memcmp(start + offset, $0.baseAddress.unsafelyUnwrapped, count) }) == 0
        else { return false }
        offset += count
        return true
    }

    @inline(__always)
    mutating func require(_ literal: StaticString) { if !skip(literal) { isValid = false } }

    @inline(__always)
    mutating func number(after key: StaticString) -> Int {
        require(key)
        let isNegative = skip("-")
        var (value, digits) = (0, 0)
        while offset < line.count, digits < 18, line[offset] &- 0x30 < 10 {
            value = value * 10 + Int(line[offset] - 0x30)
            (offset, digits) = (offset + 1, digits + 1)
        }
        if digits == 0 { isValid = false }
        return isNegative ? -value : value
    }

    /// - Parameter key: up to the opening quote.
    @inline(__always)
    mutating func text(after key: StaticString) -> Bytes {
        require(key)
        let start = offset
        while offset < line.count {
            if offset + 8 <= line.count {
                let found = Self.quotesAndBackslashes(
                    line.loadUnaligned(fromByteOffset: offset, as: UInt64.self).littleEndian)
                offset += found.trailingZeroBitCount >> 3
                if found == 0 { continue }
            }
            let byte = line[offset]
            if byte == UInt8(ascii: "\"") {
                offset += 1
                return Bytes(rebasing: line[start..<offset - 1])
            }
            offset += byte == UInt8(ascii: "\\") ? 2 : 1
        }
        (isValid, offset) = (false, line.count)
        return Bytes(start: nil, count: 0)
    }

    /// The lowest set bit is in the first byte that is one of them.
    @inline(__always)
    private static func quotesAndBackslashes(_ word: UInt64) -> UInt64 {
        let (ones, quotes, backslashes): (UInt64, UInt64, UInt64) = (
            0x0101_0101_0101_0101, word ^ 0x2222_2222_2222_2222, word ^ 0x5C5C_5C5C_5C5C_5C5C
        )
        return (((quotes &- ones) & ~quotes) | ((backslashes &- ones) & ~backslashes)) & 0x8080_8080_8080_8080
    }
}

extension Bytes {
    @inline(__always)
    func equals(_ literal: StaticString) -> Bool {
        count == literal.utf8CodeUnitCount && literal.withUTF8Buffer { compareBytes(self, Bytes($0)) == 0 }
    }

    func equals(_ other: [UInt8]) -> Bool {
        count == other.count && other.withUnsafeBytes { compareBytes(self, $0) == 0 }
    }
}
