import HTTPTypes

/// A request without its body.
struct RequestHead: Sendable {
    let method: String
    /// Split first and then percent-decoded, so that a segment may contain `/`.
    let path: [String]
    let query: [(name: String, value: String)]
    let authorization: String?
    let contentType: String?
    let acceptEncoding: String?
    let ifNoneMatch: String?
    /// The client's IP address; empty on a unix socket.
    let peer: String

    /// Nil if the target is not percent-encoded UTF-8.
    init?(_ request: HTTPRequest, peer: String) {
        let target = Array((request.path ?? "/").utf8).split(
            separator: UInt8(ascii: "?"), maxSplits: 1, omittingEmptySubsequences: false)
        let segments = target[0].split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).dropFirst()
        path = segments.compactMap { Self.decoded($0) }
        let pairs = target.dropFirst().flatMap { $0.split(separator: UInt8(ascii: "&")) }
        query = pairs.compactMap { pair in
            let parts = pair.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }
                .split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
            guard let name = Self.decoded(parts[0]), let value = Self.decoded(parts.count > 1 ? parts[1] : []) else {
                return nil
            }
            return (name, value)
        }
        guard path.count == segments.count, query.count == pairs.count else { return nil }
        method = request.method.rawValue
        authorization = request.headerFields[.authorization]
        contentType = request.headerFields[.contentType]
        acceptEncoding = request.headerFields[.acceptEncoding]
        ifNoneMatch = request.headerFields[.ifNoneMatch]
        self.peer = peer
    }

    private static func decoded(_ bytes: ArraySlice<UInt8>) -> String? {
        var (rest, result) = (bytes, [UInt8]())
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                result.append(byte)
                continue
            }
            let digits = rest.prefix(2).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
            guard digits.count == 2 else { return nil }
            result.append(UInt8(digits[0] << 4 | digits[1]))
            rest = rest.dropFirst(2)
        }
        return String(validating: result, as: UTF8.self)
    }
}

struct HTTPReply: Sendable {
    var status = 200
    var contentType = "application/json"
    var headers: [String: String] = [:]
    var body: [UInt8] = []
    /// For a response without an end: called ten times a second on a worker for the next bytes. An error ends the response.
    var stream: (@Sendable () throws -> [UInt8])?

    static func text(_ text: String, status: Int = 200, type: String = "text/plain; charset=utf-8") -> HTTPReply {
        HTTPReply(status: status, contentType: type, body: Array(text.utf8))
    }

    static func methodNotAllowed(_ allowed: String) -> HTTPReply {
        var reply = APIError(405, "METHOD_NOT_ALLOWED", "this path allows \(allowed)").reply
        reply.headers["allow"] = allowed
        return reply
    }
}

/// What a listener does with a request whose head has arrived.
enum Admission {
    case reply(HTTPReply)
    /// Reads the body, then calls `run` on a worker.
    case accept(maxBodyBytes: Int, run: @Sendable ([UInt8]) -> HTTPReply)
}
