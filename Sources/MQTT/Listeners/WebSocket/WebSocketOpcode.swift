package import Buffers

/// The type of a frame. [RFC 6455 §5.2]
package enum WebSocketOpcode: UInt8, Sendable {
    case continuation = 0
    case text = 1
    case binary = 2
    case close = 8
    case ping = 9
    case pong = 10

    var isControl: Bool { rawValue >= 8 }

    /// Appends a final, unmasked frame, as a server sends it.
    package func appendFrame(_ payload: Bytes, to out: OutputBuffer) {
        out.append(0x80 | rawValue)
        if payload.count < 126 {
            out.append(UInt8(payload.count))
        } else if let length = UInt16(exactly: payload.count) {
            out.append(126 as UInt8)
            out.append(bigEndian: length)
        } else {
            out.append(127 as UInt8)
            out.append(bigEndian: UInt64(payload.count))
        }
        out.append(payload)
    }
}

/// [RFC 6455 §7.4.1]
package enum WebSocketCloseCode: UInt16, Sendable {
    case normal = 1000
    case protocolError = 1002
    case unacceptableData = 1003
    case tooLarge = 1009
}
