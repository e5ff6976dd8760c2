import Buffers
import NIOCore
import NIOEmbedded
import NIOHTTP1

/// Collects the head of one HTTP request, and has NIOHTTP1 parse it.
///
/// The parser never sees the bytes after the first empty line: they are frames, whatever the headers say.
struct UpgradeRequestReader {
    enum Progress {
        case needsMore
        case request(HTTPRequestHead, rest: [UInt8])
        case malformed
        case tooLarge
    }

    private static let (carriageReturn, lineFeed) = (UInt8(ascii: "\r"), UInt8(ascii: "\n"))

    private let maxSize: Int
    private var head: [UInt8] = []
    private var isLineEmpty = true

    init(maxSize: Int) { self.maxSize = maxSize }

    mutating func feed(_ bytes: Bytes) -> Progress {
        let isFirstPart = head.isEmpty
        for (position, byte) in bytes.enumerated() {
            // Empty lines may precede the request. [RFC 9112 §2.2]
            if head.isEmpty, byte == Self.carriageReturn || byte == Self.lineFeed { continue }
            guard head.count < maxSize else { return .tooLarge }
            head.append(byte)
            if byte == Self.lineFeed, isLineEmpty {
                guard case .success(let request?) = parse() else { return .malformed }
                return .request(request, rest: Array(bytes[(position + 1)...]))
            }
            if byte != Self.carriageReturn { isLineEmpty = byte == Self.lineFeed }
        }
        // Another protocol is refused at once. Parsing after every read would take quadratic time.
        if isFirstPart, !head.isEmpty, case .failure = parse() { return .malformed }
        return .needsMore
    }

    /// - Returns: nil for a head that is incomplete.
    private func parse() -> Result<HTTPRequestHead?, any Error> {
        let channel = EmbeddedChannel(handler: ByteToMessageHandler(HTTPRequestDecoder()))
        // Closing reports an incomplete request, which the result already says.
        defer { _ = try? channel.finish(acceptAlreadyClosed: true) }
        return Result {
            try channel.writeInbound(ByteBuffer(bytes: head))
            guard case .head(let request)? = try channel.readInbound(as: HTTPServerRequestPart.self) else { return nil }
            return request
        }
    }
}
