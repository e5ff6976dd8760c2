import Glibc
import HTTPClient

/// Why one request to S3 has failed, and what that says about the next one.
struct S3Failure: Error {
    enum Kind {
        /// There is no such object.
        case missing
        /// The service refuses this request, and may accept one for another object.
        case object
        /// It would refuse any request, as with wrong credentials.
        case bucket
        /// Another attempt may succeed.
        case transient
        /// No connection was made.
        case unreachable
    }

    let kind: Kind
    let reason: String
    private(set) var status: Int?
    /// S3's error code.
    private(set) var code = ""
    private(set) var retryAfter: Duration?
    private(set) var isTimeout = false

    init(_ kind: Kind, _ reason: String) {
        self.kind = kind
        self.reason = reason
    }

    /// For a transfer that has ended without a whole response.
    init(_ failure: HTTPResponse.Failure) {
        let mayPass = [.closed, .closedAfterHandshake, .other].contains(failure.cause) && !failure.isInvalidRequest
        self.init(!mayPass ? .bucket : failure.isConnectFailure ? .unreachable : .transient, failure.reason)
        isTimeout = failure.isTimeout
    }

    init(status: Int, body: [UInt8], retryAfter: Duration?) {
        // The server's message is left out, since it may repeat the request.
        let code = S3XML(body[...]).text(of: "Code")?.prefix(64).filter { $0.isLetter || $0.isNumber } ?? ""
        let (kind, advice) = Self.classify(status, code)
        self.init(kind, "HTTP \(status)" + (code.isEmpty ? "" : " \(code)") + (advice.map { "; \($0)" } ?? ""))
        self.status = status
        self.code = code
        self.retryAfter = retryAfter
    }

    private static func classify(_ status: Int, _ code: String) -> (Kind, advice: String?) {
        let credentials = "check the connector's access_key_id and secret_access_key"
        return switch (status, code) {
        case (_, "NoSuchKey"): (.missing, nil)
        case (_, "InvalidObjectState"): (.object, "it is in a cold storage class, so restore it in the bucket first")
        case (_, "NoSuchBucket"): (.bucket, "create the bucket, or correct upload.bucket")
        case (_, "RequestTimeTooSkewed"): (.bucket, "correct this machine's clock")
        case (300..<400, _), (_, "AuthorizationHeaderMalformed"): (.bucket, "check the connector's host and region")
        case (401, _), (_, "InvalidAccessKeyId"), (_, "SignatureDoesNotMatch"): (.bucket, credentials)
        case (_, "SlowDown"), (_, "RequestTimeout"), (_, "ConditionalRequestConflict"), (_, "OperationAborted"):
            (.transient, nil)
        // The body was changed or cut off on its way.
        case (_, "BadDigest"), (_, "IncompleteBody"), (_, "XAmzContentSHA256Mismatch"): (.transient, nil)
        case (403, _): (.object, "check the permissions of the connector's access_key_id")
        case (501, _): (.object, nil)
        case (408, _), (429, _), (500..., _): (.transient, nil)
        default: (.object, nil)
        }
    }

    var isDenial: Bool { status == 403 && kind == .object }

    /// For a request that is not tried again.
    var error: ArchiveError {
        switch kind {
        case .missing: ArchiveError(reason, code: ENOENT)
        case .object where status == 403 || status == 404: ArchiveError(reason, code: EACCES)
        case .object, .transient: ArchiveError(reason)
        case .bucket, .unreachable: ArchiveError(ofBucket: reason)
        }
    }
}
