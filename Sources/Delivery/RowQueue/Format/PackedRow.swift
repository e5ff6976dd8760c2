package import Buffers
import RuleEngine

/// The columns of one row, borrowed. A shard packs them for the archive's queue, and the writer's thread makes the line.
/// The packed form is stored in the WAL; its integers are big-endian:
///
///     0x80 + flags (1) · timestamp (8) · id · event · client id · username · host · topic · payload · reason · detail
///
/// The flags are the QoS plus one (2 bits), retain (4), and whether the id is 16 bytes (8) and not a text. A text begins
/// with its length: one byte, or 0xFF and four more.
package struct PackedRow {
    package enum ID {
        case text(Bytes)
        case number(high: UInt64, low: UInt64)
    }

    /// A larger row is queued as its line, so that the limit on a row's size applies to the line.
    package static let maxBytes = 1 << 20

    private static var nothing: Bytes { Bytes(start: nil, count: 0) }

    /// Milliseconds since 1970.
    package var timestamp: Int64
    package var id: ID
    package var event = nothing
    package var clientID = nothing
    package var username = nothing
    package var peerHost = nothing
    package var topic = nothing
    /// -1 if the event has none.
    package var qos = -1
    package var isRetained = false
    package var payload = nothing
    package var reason = nothing
    package var detail = nothing

    package init(timestamp: Int64, id: ID) {
        self.timestamp = timestamp
        self.id = id
    }

    var textBytes: Int {
        event.count + clientID.count + username.count + peerHost.count + topic.count + payload.count + reason.count
            + detail.count
    }

    // MARK: The packed form

    package func pack(into output: OutputBuffer) {
        assert((-1...2).contains(qos), "The flags have two bits for it.")
        @inline(__always)
        func append(_ text: Bytes) {
            output.append(UInt8(min(text.count, 0xFF)))
            if text.count >= 0xFF { output.append(bigEndian: UInt32(text.count)) }
            output.append(text)
        }
        let isNumber = if case .number = id { true } else { false }
        output.append(0x80 | UInt8(qos + 1) | (isRetained ? 4 : 0) | (isNumber ? 8 : 0))
        output.append(bigEndian: timestamp)
        switch id {
        case .text(let text): append(text)
        case .number(let high, let low):
            output.append(bigEndian: high)
            output.append(bigEndian: low)
        }
        append(event)
        append(clientID)
        append(username)
        append(peerHost)
        append(topic)
        append(payload)
        append(reason)
        append(detail)
    }

    /// - Returns: the row, and the bytes after it; nil unless the bytes begin with a packed row.
    @inline(__always)
    package static func unpack(_ bytes: Bytes) -> (row: PackedRow, rest: Bytes)? {
        var fields = FieldReader(bytes)
        @inline(__always)
        func text() -> Bytes {
            let length = fields.next(UInt8.self)
            return fields.bytes(length == 0xFF ? fields.size() : Int(length))
        }
        let flags = fields.next(UInt8.self)
        guard flags & 0xF0 == 0x80 else { return nil }
        var row = PackedRow(
            timestamp: fields.next(Int64.self),
            id: flags & 8 == 0 ? .text(text()) : .number(high: fields.next(UInt64.self), low: fields.next(UInt64.self)))
        row.qos = Int(flags & 3) - 1
        row.isRetained = flags & 4 != 0
        row.event = text()
        row.clientID = text()
        row.username = text()
        row.peerHost = text()
        row.topic = text()
        row.payload = text()
        row.reason = text()
        row.detail = text()
        return fields.isOverrun ? nil : (row, fields.bytes(fields.remaining))
    }

    /// Appends the bytes with the line in place of a packed row that they begin with.
    package static func appendUnpacked(_ bytes: Bytes, to output: OutputBuffer) {
        guard let (row, rest) = unpack(bytes) else { return output.append(bytes) }
        row.appendLine(to: output)
        output.append(rest)
    }

    // MARK: The line

    /// Every line has the same keys with the same types and no null, because DuckDB and Polars guess the schema from the
    /// first rows.
    /// - Returns: the keys, which are valid until the output changes.
    @discardableResult
    func appendLine(to output: OutputBuffer) -> RowKeys {
        /// - Returns: where the text is, without its quotes.
        @inline(__always)
        @discardableResult
        func append(_ key: StaticString, _ text: Bytes) -> Range<Int> {
            output.append(key)
            let start = output.count
            if text.isEmpty { output.append("\"\"" as StaticString) } else { JSON.appendString(text, to: output) }
            return start + 1..<output.count - 1
        }
        output.append(#"{"timestamp":"# as StaticString)
        output.append(decimal: Int(timestamp))
        var idText = 0..<0
        switch id {
        case .text(let text): idText = append(#","id":"#, text)
        case .number(let high, let low):
            output.append(#","id":""# as StaticString)
            if Int64(exactly: high) != timestamp { idText = output.count..<output.count + 32 }
            Self.appendHex(high, to: output)
            Self.appendHex(low, to: output)
            output.append(UInt8(ascii: "\""))
        }
        let event = append(#","event":"#, event)
        let clientID = append(#","clientid":"#, clientID)
        append(#","username":"#, username)
        append(#","peerhost":"#, peerHost)
        let topic = append(#","topic":"#, topic)
        output.append(#","qos":"# as StaticString)
        output.append(decimal: qos)
        if isRetained {
            output.append(#","retain":true"# as StaticString)
        } else {
            output.append(#","retain":false"# as StaticString)
        }
        if PayloadEncoding.isUTF8(payload) {
            append(#","payload":"#, payload)
            output.append(#","payload_encoding":"utf8""# as StaticString)
        } else {
            output.append(#","payload":""# as StaticString)
            ByteEncodings.appendBase64(payload, to: output)
            output.append(#"","payload_encoding":"base64""# as StaticString)
        }
        let reason = append(#","reason":"#, reason)
        append(#","detail":"#, detail)
        output.append("}\n" as StaticString)
        let bytes = output.bytes
        return RowKeys(
            timestamp: timestamp, id: Bytes(rebasing: bytes[idText]), event: Bytes(rebasing: bytes[event]),
            clientID: Bytes(rebasing: bytes[clientID]), topic: Bytes(rebasing: bytes[topic]),
            reason: Bytes(rebasing: bytes[reason]), payloadSize: payload.count)
    }

    @inline(__always)
    private static func appendHex(_ number: UInt64, to output: OutputBuffer) {
        output.reserve(16)
        HexText.store(number, at: output.writePointer)
        output.advance(16)
    }
}
