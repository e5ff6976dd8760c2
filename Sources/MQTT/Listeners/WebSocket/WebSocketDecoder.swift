package import Buffers

/// Extracts the MQTT bytes from a client's frames, in place. MQTT travels in binary messages, and packet boundaries are
/// independent of frames. [MQTT-6.0.0-1] [MQTT-6.0.0-2] [MQTT3-6.0.0-1] [MQTT3-6.0.0-2]
///
/// Payload is passed on as it arrives, so no data frame is buffered. A header is: flags and opcode (1 byte), mask bit and
/// length (1), extended length (0, 2 or 8), masking key (4). [RFC 6455 §5.2]
package struct WebSocketDecoder {
    package enum End: Equatable, Sendable {
        case closed
        case violation(WebSocketCloseCode)
    }

    private enum Field { case opcode, length, extendedLength, mask, payload }

    private static let maxControlPayload: UInt64 = 125

    private let maxFrameSize: UInt64
    private var field = Field.opcode
    /// The bytes that the extended length or the masking key still lacks.
    private var missing: UInt8 = 0
    private var opcode = WebSocketOpcode.binary
    private var isInMessage = false
    /// The payload bytes that the frame still lacks.
    private var remaining: UInt64 = 0
    /// The masking key, rotated so that its lowest byte applies to the next payload byte.
    private var mask: UInt32 = 0
    /// The payload of a ping that spans several reads; at most 125 bytes.
    private var partialPing: [UInt8] = []
    private var end: End?

    package init(maxFrameSize: Int) { self.maxFrameSize = UInt64(clamping: maxFrameSize) }

    /// The violation that has ended the stream, as a sentence.
    package var failure: String? {
        guard case .violation(let code)? = end else { return nil }
        return switch code {
        case .tooLarge: "The WebSocket frame size of \(remaining) bytes exceeds the maximum of \(maxFrameSize)."
        case .unacceptableData: "A WebSocket frame has text; MQTT needs binary frames."
        case .protocolError, .normal: "A WebSocket frame is invalid."
        }
    }

    /// Consumes all of `bytes`, or up to the end of the stream, and moves the unmasked MQTT bytes to their front.
    /// - Parameter pongs: receives a frame for each ping; nil leaves pings unanswered.
    /// - Returns: the number of MQTT bytes, and whether the stream has ended after them.
    package mutating func decode(_ bytes: UnsafeMutableRawBufferPointer, pongs: OutputBuffer?) -> (
        count: Int, end: End?
    ) {
        guard let base = bytes.baseAddress else { return (0, end) }
        var (position, count) = (0, 0)
        while end == nil, position < bytes.count {
            if field != .payload {
                readHeader(bytes[position])
                position += 1
                guard field == .payload, end == nil else { continue }
            }
            let length = Int(min(remaining, UInt64(bytes.count - position)))
            unmask(length, from: base + position, to: base + count)
            position += length
            remaining -= UInt64(length)
            if opcode.isControl {
                readControl(Bytes(start: base + count, count: length), pongs: pongs)
            } else {
                count += length
            }
            if remaining == 0 { field = .opcode }
        }
        return (count, end)
    }

    private mutating func readHeader(_ byte: UInt8) {
        switch field {
        case .opcode: readOpcode(byte)
        case .length:
            guard byte & 0x80 != 0 else { return fail(.protocolError) }
            let length = byte & 0x7F
            remaining = length < 126 ? UInt64(length) : 0
            if length < 126 { endLength() } else { (field, missing) = (.extendedLength, length == 126 ? 2 : 8) }
        case .extendedLength:
            remaining = remaining << 8 | UInt64(byte)
            missing -= 1
            if missing == 0 { endLength() }
        case .mask:
            mask = mask >> 8 | UInt32(byte) << 24
            missing -= 1
            if missing == 0 { field = .payload }
        case .payload: preconditionFailure("The header is complete.")
        }
    }

    private mutating func readOpcode(_ byte: UInt8) {
        // No extension is negotiated, so the reserved bits must be zero.
        guard byte & 0x70 == 0, let next = WebSocketOpcode(rawValue: byte & 0x0F) else { return fail(.protocolError) }
        let isFinal = byte & 0x80 != 0
        switch next {
        case .text: return fail(.unacceptableData)
        case .binary, .continuation:
            guard isInMessage == (next == .continuation) else { return fail(.protocolError) }
            isInMessage = !isFinal
        case .close, .ping, .pong:
            guard isFinal else { return fail(.protocolError) }
        }
        opcode = next
        field = .length
    }

    private mutating func endLength() {
        guard remaining <= maxFrameSize else { return fail(.tooLarge) }
        guard !opcode.isControl || remaining <= Self.maxControlPayload else { return fail(.protocolError) }
        (field, missing) = (.mask, 4)
    }

    private mutating func readControl(_ payload: Bytes, pongs: OutputBuffer?) {
        if opcode == .close, remaining == 0 { end = .closed }
        guard opcode == .ping else { return }
        if remaining == 0, partialPing.isEmpty {
            if let pongs { WebSocketOpcode.pong.appendFrame(payload, to: pongs) }
            return
        }
        partialPing += payload
        guard remaining == 0 else { return }
        if let pongs { partialPing.withUnsafeBytes { WebSocketOpcode.pong.appendFrame($0, to: pongs) } }
        partialPing = []
    }

    /// The ranges may overlap if `target` is not after `source`.
    private mutating func unmask(_ count: Int, from source: UnsafeMutableRawPointer, to target: UnsafeMutableRawPointer)
    {
        let wideMask = (UInt64(mask) << 32 | UInt64(mask)).littleEndian
        var offset = 0
        while count - offset >= 8 {
            let word = source.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            target.storeBytes(of: word ^ wideMask, toByteOffset: offset, as: UInt64.self)
            offset += 8
        }
        while offset < count {
            let byte = source.load(fromByteOffset: offset, as: UInt8.self)
            target.storeBytes(of: byte ^ UInt8(truncatingIfNeeded: mask), toByteOffset: offset, as: UInt8.self)
            mask = mask >> 8 | mask << 24
            offset += 1
        }
    }

    private mutating func fail(_ code: WebSocketCloseCode) { end = .violation(code) }
}
