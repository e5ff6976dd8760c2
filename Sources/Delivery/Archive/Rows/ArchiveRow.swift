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
    package let timestamp: Int64
    package let id: Bytes
    let event: Bytes
    package let clientID: Bytes
    let username: Bytes
    let peerHost: Bytes
    package let topic: Bytes
    let qos: Int
    let isRetained: Bool
    let payload: Bytes
    let payloadEncoding: Bytes
    let reason: Bytes
    package let detail: Bytes

    /// Nil unless the line is laid out exactly as ``PackedRow`` writes it.
    package init?(_ line: Bytes) {
        var scanner = LineScanner(line)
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
        payload = scanner.longText(after: #","payload":""#)
        payloadEncoding = scanner.text(after: #","payload_encoding":""#)
        reason = scanner.text(after: #","reason":""#)
        detail = scanner.text(after: #","detail":""#)
        scanner.require("}")
        guard scanner.isValid, scanner.offset == line.count else { return nil }
    }

    /// The line that a query's match was rendered from; nil for a selection or a trace record.
    /// - Parameter buffer: holds the line from then on.
    package init?(match json: Bytes, in buffer: OutputBuffer) {
        guard let comma = json.lastIndex(of: UInt8(ascii: ",")), json[comma...].starts(with: #","node":"#.utf8) else {
            return nil
        }
        buffer.removeAll()
        buffer.append(Bytes(rebasing: json[..<comma]))
        buffer.append(UInt8(ascii: "}"))
        self.init(buffer.bytes)
    }

    package var isRedacted: Bool {
        let ending: StaticString = #"\"redacted\":true}"#
        return Bytes(rebasing: detail.suffix(ending.utf8CodeUnitCount)).equals(ending)
    }

    /// Nil if its Base64 is damaged.
    package var originalPayload: [UInt8]? {
        let output = OutputBuffer()
        defer { withExtendedLifetime(output) {} }
        return appendOriginalPayload(to: output) ? Array(output.bytes) : nil
    }

    /// - Returns: false if its Base64 is damaged.
    package func appendOriginalPayload(to output: OutputBuffer) -> Bool {
        if payloadEncoding.equals("base64") { return Base64.appendDecoded(payload, to: output) }
        JSONEscapes.appendUnescaped(payload, to: output)
        return true
    }

    /// The detail of any other row may have content: a message's properties, or a rule's own columns.
    var isAboutClient: Bool { event.begins(with: "client.") || event.begins(with: "session.") }

    /// Where one of its texts is in ``line``.
    @inline(__always)
    func range(of text: Bytes) -> Range<Int> {
        let start = text.baseAddress.unsafelyUnwrapped - line.baseAddress.unsafelyUnwrapped
        return start..<start + text.count
    }

    /// In the payload's original bytes.
    var payloadSize: Int {
        guard payloadEncoding.equals("base64") else { return JSONEscapes.unescapedCount(payload) }
        return payload.count / 4 * 3 - payload.suffix(2).count { $0 == UInt8(ascii: "=") }
    }

    /// Without reading the rest of the line.
    static func timestamp(of line: Bytes) -> Int64? {
        var scanner = LineScanner(line)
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
        Array(text.utf8).withUnsafeBytes { _ = JSON.appendEscaped($0, to: output) }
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
