import Buffers
import Cryptography
import Glibc
import HTTPClient
import RuleEngine

/// The requests that an archive makes to S3, signed by libcurl. Each call blocks. Confined to one thread.
///
/// libcurl 7.88 signs the URL as it is given. So paths and parameters are percent-encoded here in upper case, and
/// parameters are sorted and each has an `=`.
package final class S3Client: ObjectStorage {
    private struct Response {
        let status: Int
        let body: [UInt8]
        let storedHash: String?
    }

    private static let hashHeader = "x-amz-meta-sha256"
    private static let emptyHash = HashFunction.sha256.hash([]).hexadecimal
    /// A slower transfer counts as timed out.
    private static let minBytesPerSecond = 32 << 10
    private static let maxListBytes = 8 << 20

    private let target: UploadTarget
    private let isCancelled: () -> Bool
    private let loop: HTTPLoop
    private let connector: HTTPConnector

    /// - Parameter isCancelled: polled during a request.
    package init(_ target: UploadTarget, isCancelled: @escaping () -> Bool = { false }) throws(ArchiveError) {
        guard target.isEnabled else { throw ArchiveError("its connector is disabled") }
        self.target = target
        self.isCancelled = isCancelled
        do { loop = try HTTPLoop() } catch { throw ArchiveError(error.reason) }
        connector = HTTPConnector(target.endpoint, on: loop)
    }

    deinit {
        connector.close()
        loop.shutDown()
    }

    // MARK: ObjectStorage

    package func create(_ key: String, from descriptor: Int32, size: Int, sha256: String) throws(ArchiveError)
        -> String?
    {
        let headers = ["Content-Type: application/zstd", "If-None-Match: *", "\(Self.hashHeader): \(sha256)"]
        let response = try send("PUT", path(key), headers, bytes: size, upload: (descriptor, sha256))
        guard response.status == 412 else { return try check(response, sha256) }
        let existing = try send("GET", path(key), ["Range: bytes=0-0"], bytes: 1)
        return try check(existing, existing.storedHash)
    }

    package func read(_ key: String, _ range: Range<Int>) throws(ArchiveError) -> [UInt8] {
        let header = "Range: bytes=\(range.lowerBound)-\(range.upperBound - 1)"
        let response = try send("GET", path(key), [header], bytes: range.count)
        guard try check(response, response.status) == 206 || range.lowerBound == 0, response.body.count == range.count
        else {
            throw ArchiveError("the server did not return the requested range")
        }
        return response.body
    }

    package func list(prefix: String, after key: String, token: String?) throws(ArchiveError) -> (
        objects: [(key: String, size: Int)], next: String?
    ) {
        let continuation = token.map { "continuation-token=\(Self.encoded($0))&" } ?? ""
        let query = "/?\(continuation)list-type=2&prefix=\(Self.encoded(prefix))&start-after=\(Self.encoded(key))"
        let response = try send("GET", query, [], bytes: Self.maxListBytes)
        let xml = try check(response, response.body[...])
        let next = Self.text(of: "NextContinuationToken", in: xml)
        guard let isTruncated = Self.text(of: "IsTruncated", in: xml), isTruncated != "true" || next != nil else {
            throw ArchiveError("the server's response is not a list of objects")
        }
        let objects = Self.elements("Contents", in: xml).compactMap { object in
            Self.text(of: "Key", in: object).map { ($0, Self.text(of: "Size", in: object).flatMap { Int($0) } ?? 0) }
        }
        return (objects, isTruncated == "true" ? next : nil)
    }

    // MARK: Requests

    private func path(_ key: String) -> String {
        "/"
            + key.split(separator: "/", omittingEmptySubsequences: false).map { Self.encoded(String($0)) }.joined(
                separator: "/")
    }

    private static func encoded(_ text: String) -> String { ByteEncodings.percentEncoded(text) }

    /// - Parameter bytes: the most that it sends or receives.
    private func send(
        _ method: String, _ path: String, _ headers: [String], bytes: Int,
        upload: (descriptor: Int32, sha256: String)? = nil
    ) throws(ArchiveError) -> Response {
        var options = HTTPTransfer.Options()
        options.method = method
        options.connectTimeout = target.connectTimeout
        options.maxResponseBytes = (upload == nil ? bytes : 0) + 65_536
        options.awsSigning = target.signing
        let lines = headers + ["x-amz-content-sha256: \(upload?.sha256 ?? Self.emptyHash)"]
        let timeout = target.requestTimeout + .seconds(path.hasPrefix("/?") ? 0 : bytes / Self.minBytesPerSecond)
        var result: Result<Response, ArchiveError>?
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
        } catch { throw ArchiveError("the request cannot be started: \(error)") }
        guard let result else { throw ArchiveError("the request was cancelled") }
        return try result.get()
    }

    /// A server may refuse an upload and close the connection before it has all bytes.
    private static func result(of response: HTTPResponse) -> Result<Response, ArchiveError> {
        guard let status = response.status, response.failure == nil || status >= 300 else {
            return .failure(ArchiveError(response.failure?.reason ?? "no response"))
        }
        return .success(Response(status: status, body: Array(response.body), storedHash: response.header(hashHeader)))
    }

    private func check<Value>(_ response: Response, _ value: Value) throws(ArchiveError) -> Value {
        guard !(200..<300).contains(response.status) else { return value }
        // The server's message is left out, since it may repeat the request.
        let code = Self.text(of: "Code", in: response.body[...])?.prefix(64).filter { $0.isLetter || $0.isNumber } ?? ""
        let hint =
            switch (response.status, code) {
            case (_, "NoSuchBucket"): "; create the bucket, or correct upload.bucket"
            case (_, "RequestTimeTooSkewed"): "; correct this machine's clock"
            case (301, _), (_, "AuthorizationHeaderMalformed"): "; check the connector's host and region"
            case (401, _), (403, _): "; check the connector's access_key_id and secret_access_key, and its permissions"
            default: ""
            }
        throw ArchiveError(
            "HTTP \(response.status)" + (code.isEmpty ? "" : " \(code)") + hint, code: code == "NoSuchKey" ? ENOENT : 0)
    }

    // MARK: S3's XML

    private static func elements(_ name: String, in xml: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
        var rest = xml
        var found: [ArraySlice<UInt8>] = []
        while let opening = rest.firstRange(of: "<\(name)>".utf8),
            let closing = rest[opening.upperBound...].firstRange(of: "</\(name)>".utf8)
        {
            found.append(rest[opening.upperBound..<closing.lowerBound])
            rest = rest[closing.upperBound...]
        }
        return found
    }

    /// The keys of archives have no character that XML escapes.
    private static func text(of name: String, in xml: ArraySlice<UInt8>) -> String? {
        elements(name, in: xml).first.map { String(decoding: $0, as: UTF8.self) }
    }
}
