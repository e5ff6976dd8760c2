import Compression
import Cryptography
import DashboardAssets
import FoundationEssentials
import Synchronization

/// Serves the embedded files of the dashboard and the manual. They hold no data, so they need no credential.
enum DashboardFiles {
    private struct File {
        let contentType: String
        let bytes: [UInt8]
        let gzipped: [UInt8]?
        /// With its quotes.
        let tag: String
    }

    private static let contentTypes = [
        "html": "text/html; charset=utf-8", "js": "text/javascript; charset=utf-8", "css": "text/css; charset=utf-8",
        "svg": "image/svg+xml",
    ]
    private static let securityPolicy = [
        "default-src 'none'", "script-src 'self'", "style-src 'self'", "img-src 'self'", "connect-src 'self'",
        "base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'", "require-trusted-types-for 'script'",
        "trusted-types 'none'",
    ].joined(separator: "; ")

    /// By the segments of their paths.
    private static let indices = Dictionary(
        uniqueKeysWithValues: DashboardAsset.all.enumerated().map { ($1.path.components(separatedBy: "/"), $0) })
    /// By index. Each is compressed at its first request.
    private static let files = Mutex<[Int: File]>([:])

    /// - Returns: nil if no file has the request's path.
    static func reply(to head: RequestHead) -> HTTPReply? {
        let path = head.path.last == "" ? Array(head.path.dropLast()) + ["index.html"] : head.path
        // Relative, so that it holds below a proxy's sub-path.
        if path == ["manual"] { return HTTPReply(status: 308, headers: ["location": "manual/"]) }
        guard let index = indices[path] else { return nil }
        guard head.method == "GET" || head.method == "HEAD" else { return .methodNotAllowed("GET, HEAD") }
        let file = Self.file(at: index)
        var reply = HTTPReply(
            contentType: file.contentType,
            headers: [
                // Weak, because both encodings have it.
                "etag": "W/" + file.tag, "cache-control": "no-cache", "vary": "Accept-Encoding",
                "content-security-policy": securityPolicy, "referrer-policy": "no-referrer",
            ])
        if items(head.ifNoneMatch).contains(where: ["*", file.tag, "W/" + file.tag].contains) {
            reply.status = 304
        } else if let gzipped = file.gzipped, acceptsGzip(head.acceptEncoding) {
            reply.headers["content-encoding"] = "gzip"
            reply.body = gzipped
        } else {
            reply.body = file.bytes
        }
        return reply
    }

    private static func file(at index: Int) -> File {
        if let known = files.withLock({ $0[index] }) { return known }
        let loaded = load(DashboardAsset.all[index])
        files.withLock { $0[index] = loaded }
        return loaded
    }

    private static func load(_ asset: DashboardAsset) -> File {
        let bytes = asset.bytes
        let suffix = asset.path.components(separatedBy: ".").last ?? ""
        return File(
            contentType: contentTypes[suffix] ?? "application/octet-stream", bytes: bytes,
            gzipped: ZlibStream.compressed(bytes, as: .gzip),
            tag: "\"\(Data(HashFunction.sha256.hash(bytes).prefix(18)).base64EncodedString())\"")
    }

    /// [RFC 9110 §12.5.3]
    private static func acceptsGzip(_ header: String?) -> Bool {
        let codings = items(header?.lowercased()).map { $0.components(separatedBy: ";q=") }
        guard let coding = codings.first(where: { $0[0] == "gzip" }) ?? codings.first(where: { $0[0] == "*" }) else {
            return false
        }
        return coding.count == 1 || Double(coding[1]) ?? 0 > 0
    }

    /// The members of a comma-separated header, without white space.
    private static func items(_ header: String?) -> [String] {
        header?.filter { !$0.isWhitespace }.components(separatedBy: ",") ?? []
    }
}
