import Buffers

/// What a WebSocket client sends, through the request reader and the frame decoder. The first byte says whether the request is part of it, and in
/// what pieces it comes: MQTT gets the same bytes of it however it is cut.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
    guard count >= 2 else { return 0 }
    let input = Array(UnsafeBufferPointer(start: start + 1, count: count - 1))
    let first = start[0] & 1 == 0 ? request : []
    let whole = receive([first + input])
    let pieces = receive([first] + cut(input, Int(start[0] >> 1) + 1))
    guard whole == pieces else { fatalError("in one: \(whole), in pieces: \(pieces)") }
    guard whole.count <= input.count else { fatalError("\(whole.count) bytes of \(input.count)") }
    return 0
}

/// Pieces of that length; the end of a long input is one piece.
private func cut(_ input: [UInt8], _ length: Int) -> [[UInt8]] {
    let end = min(input.count, length * 64)
    let pieces = stride(from: 0, to: end, by: length).map { Array(input[$0..<min(end, $0 + length)]) }
    return end < input.count ? pieces + [Array(input[end...])] : pieces
}

private let request = Array(
    """
    GET /mqtt HTTP/1.1\r
    Host: localhost\r
    Upgrade: websocket\r
    Connection: Upgrade\r
    Sec-WebSocket-Version: 13\r
    Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r
    Sec-WebSocket-Protocol: mqtt\r
    \r

    """.utf8)

private let maxRequestSize = 2048

/// - Returns: the MQTT bytes.
private func receive(_ pieces: [[UInt8]]) -> [UInt8] {
    var reader: UpgradeRequestReader? = UpgradeRequestReader(maxSize: maxRequestSize)
    var decoder = WebSocketDecoder(maxFrameSize: 1024)
    var data: [UInt8] = []
    for var piece in pieces {
        switch piece.withUnsafeBytes({ reader?.feed($0) }) {
        case nil: break
        case .needsMore?: continue
        case .malformed?, .tooLarge?: return []
        case .request(_, let rest)?: (reader, piece) = (nil, rest)
        }
        let count = piece.withUnsafeMutableBytes { decoder.decode($0, pongs: OutputBuffer()).count }
        data += piece[..<count]
    }
    return data
}
