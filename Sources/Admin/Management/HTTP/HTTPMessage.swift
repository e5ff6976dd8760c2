import Buffers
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
        path = segments.compactMap { PercentEncoding.decode($0) }
        let pairs = target.dropFirst().flatMap { $0.split(separator: UInt8(ascii: "&")) }
        query = pairs.compactMap { pair in
            let parts = pair.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }
                .split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
            guard let name = PercentEncoding.decode(parts[0]),
                let value = PercentEncoding.decode(parts.count > 1 ? parts[1] : [])
            else {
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
