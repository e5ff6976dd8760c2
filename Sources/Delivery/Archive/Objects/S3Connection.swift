import Buffers
import Cryptography
import HTTPClient

/// Sends single requests to a bucket, signed by libcurl. Each call blocks. Confined to one thread.
///
/// libcurl 7.88 signs the URL as it is given. So paths and parameters are percent-encoded here in upper case, and
/// parameters are sorted and each has an `=`.
final class S3Connection {
    /// One with a status of success.
    struct Response {
        let status: Int
        let body: [UInt8]
        let storedHash: String?
        let entityTag: String?
    }

    static let hashHeader = "x-amz-meta-sha256"
    private static let emptyHash = HashFunction.sha256.hash([]).hexadecimal
    /// A slower transfer counts as timed out.
    private static let minBytesPerSecond = 32 << 10
    private static let maxListBytes = 8 << 20

    /// Halves the request timeout.
    var hasTimedOut = false
    private let target: UploadTarget
    private let isCancelled: () -> Bool
    private let loop: HTTPLoop
    private let connector: HTTPConnector

    init(_ target: UploadTarget, isCancelled: @escaping () -> Bool) throws(ArchiveError) {
        self.target = target
        self.isCancelled = isCancelled
        do { loop = try HTTPLoop() } catch { throw ArchiveError(ofBucket: error.reason) }
        connector = HTTPConnector(target.endpoint, on: loop)
    }

    deinit {
        connector.close()
        loop.shutDown()
    }

    func get(_ key: String, _ range: Range<Int>) throws(S3Failure) -> Response {
        try send(path(key), ["Range: bytes=\(range.lowerBound)-\(range.upperBound - 1)"], bytes: range.count)
    }

    func put(_ key: String, _ content: ObjectContent, headers: [String]) throws(S3Failure) {
        _ = try send(path(key), headers, bytes: content.size, upload: content)
    }

    func list(_ parameters: [String: String]) throws(S3Failure) -> S3XML {
        let query = parameters.merging(["list-type": "2"]) { $1 }.sorted { $0.key < $1.key }
            .map { "\($0.key)=\(PercentEncoding.encode($0.value))" }.joined(separator: "&")
        let xml = S3XML(try send("/?" + query, [], bytes: Self.maxListBytes).body[...])
        guard xml.closes("ListBucketResult") else {
            throw S3Failure(.transient, "the server's response is not a whole list of objects")
        }
        return xml
    }

    private func path(_ key: String) -> String {
        key.split(separator: "/", omittingEmptySubsequences: false)
            .map { "/" + PercentEncoding.encode(String($0)) }.joined()
    }

    /// - Parameter bytes: the most that it sends or receives.
    private func send(_ path: String, _ headers: [String], bytes: Int, upload: ObjectContent? = nil) throws(S3Failure)
        -> Response
    {
        var options = HTTPTransfer.Options()
        options.method = upload == nil ? "GET" : "PUT"
        options.connectTimeout = target.connectTimeout
        options.maxResponseBytes = (upload == nil ? bytes : 0) + 65_536
        options.awsSigning = target.signing
        let lines = headers + ["x-amz-content-sha256: \(upload?.sha256 ?? Self.emptyHash)"]
        let transferTime = Duration.seconds(path.hasPrefix("/?") ? 0 : bytes / Self.minBytesPerSecond)
        let timeout = target.requestTimeout / (hasTimedOut ? 2 : 1) + transferTime
        var result: Result<Response, S3Failure>?
        do throws(HTTPTransfer.StartError) {
            let transfer = try HTTPTransfer(connector, options)
            transfer.url.append(target.url + path)
            lines.flatMap { $0.utf8 + [0] }.withUnsafeBytes { transfer.headers.append(lines: $0) }
            transfer.completion = { result = Self.result(of: $0) }
            if let upload {
                try transfer.start(file: upload.descriptor, size: bytes, timeout: timeout)
            } else {
                try transfer.start(body: nil, timeout: timeout)
            }
            while result == nil, !isCancelled() { loop.run(until: MonotonicClock.nanoseconds + 100_000_000) }
            withExtendedLifetime(transfer) {}
        } catch { throw S3Failure(.bucket, "the request cannot be started: \(error)") }
        guard let result else { throw S3Failure(.bucket, "the request was cancelled") }
        return try result.get()
    }

    private static func result(of response: HTTPResponse) -> Result<Response, S3Failure> {
        // A server may refuse an upload and close the connection before it has all bytes.
        if let status = response.status, status >= 300 {
            return .failure(S3Failure(status: status, body: Array(response.body), retryAfter: response.retryAfter))
        }
        if let failure = response.failure { return .failure(S3Failure(failure)) }
        guard let status = response.status else { return .failure(S3Failure(.transient, "no response")) }
        return .success(
            Response(
                status: status, body: Array(response.body), storedHash: response.header(hashHeader),
                entityTag: response.header("etag")))
    }
}
