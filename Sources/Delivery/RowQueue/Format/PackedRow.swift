package import Buffers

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

    package var textBytes: Int {
        event.count + clientID.count + username.count + peerHost.count + topic.count + payload.count + reason.count
            + detail.count
    }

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
    package static func unpack(_ bytes: Bytes) -> (row: PackedRow, rest: Bytes)? {
        var fields = StoredReader(bytes)
        @inline(__always)
        func number() -> UInt64 { fields.bigEndian(UInt64.self) }
        @inline(__always)
        func text() -> Bytes {
            let length = fields.byte()
            return fields.take(length == 0xFF ? Int(fields.bigEndian(UInt32.self)) : Int(length))
        }
        let flags = fields.byte()
        guard flags & 0xF0 == 0x80 else { return nil }
        var row = PackedRow(
            timestamp: Int64(bitPattern: number()),
            id: flags & 8 == 0 ? .text(text()) : .number(high: number(), low: number()))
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
        return fields.hasFailed ? nil : (row, fields.rest)
    }
}
