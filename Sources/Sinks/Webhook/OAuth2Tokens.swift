import Buffers
import ConfigSchema
import Dispatcher
import HTTPClient
import RowQueue
import RuleEngine

/// Fetches and caches an access token with the client credentials grant, one request at a time. Confined to the HTTP
/// loop's thread. [RFC 6749 §4.4]
final class OAuth2Tokens {
    struct Failure: Error {
        let reason: String
        let response: [UInt8]
        /// When the token service may be asked again, in monotonic nanoseconds.
        var retryAt: Int64?
    }

    private let connector: HTTPConnector
    private let transfer: HTTPTransfer
    private let form = OutputBuffer()
    private let timeout: Duration
    private var token: (text: String, renewAt: Int64)?
    private let maxRetryAfter: Duration
    private var lastFailure: Failure?
    private var setupFaults: SetupFaults
    private var requestedAt: Int64 = 0
    private var waiters: [(Result<String, Failure>) -> Void] = []

    init(_ oauth: OAuth2Settings, _ settings: WebhookSettings, receiver: HTTPAddress, _ loop: HTTPLoop)
        throws(SinkFailure)
    {
        let address = try oauth.address
        var endpoint = settings.endpoint(address)
        endpoint.version = .auto
        // The receiver's `verify_none` and client certificate are not meant for another server.
        if address.origin != receiver.origin { endpoint.tls = ClientTLS() }
        if let file = oauth.caFile { endpoint.tls.caFile = file }
        connector = HTTPConnector(endpoint, on: loop)
        setupFaults = SetupFaults(endpoint)
        timeout = settings.totalTimeout
        maxRetryAfter = settings.maxRetryAfter
        var options = HTTPTransfer.Options()
        options.method = "POST"
        options.connectTimeout = settings.connectTimeout
        var fields = [("grant_type", "client_credentials"), ("scope", oauth.scope), ("audience", oauth.audience)]
        let (id, secret) = (oauth.clientID, oauth.clientSecret.revealed)
        switch oauth.credentialsPlace {
        case .header:
            options.basicCredentials = (PercentEncoding.encode(id), PercentEncoding.encode(secret))
        case .body: fields += [("client_id", id), ("client_secret", secret)]
        }
        let pairs = fields.compactMap { name, value in value.map { "\(name)=\(PercentEncoding.encode($0))" } }
        form.append(pairs.joined(separator: "&"))
        do { transfer = try HTTPTransfer(connector, options) } catch { throw SinkFailure("out of memory") }
        transfer.url.append(address.url)
        transfer.headers.appendMissing("accept") { $0.append("application/json") }
        transfer.completion = { [unowned self] in finish(read($0)) }
    }

    /// Nil if there is none or it is about to expire.
    var current: String? { token.flatMap { MonotonicClock.nanoseconds < $0.renewAt ? $0.text : nil } }

    /// The last failure, for as long as the token service has asked not to be called.
    var refusal: Failure? { lastFailure.flatMap { MonotonicClock.nanoseconds < $0.retryAt ?? 0 ? $0 : nil } }

    /// Calls `completion` later, with a new token.
    /// - Returns: false if no request could be started.
    func fetch(_ completion: @escaping (Result<String, Failure>) -> Void) -> Bool {
        if waiters.isEmpty {
            requestedAt = MonotonicClock.nanoseconds
            do { try transfer.start(body: form.bytes, timeout: timeout) } catch { return false }
        }
        waiters.append(completion)
        return true
    }

    /// The token service may be asked again at once.
    func endBackoff() { lastFailure = nil }

    /// The receiver has refused this token.
    func invalidate(_ text: String) {
        if token?.text == text { token = nil }
    }

    private func finish(_ result: Result<String, Failure>) {
        for waiter in exchange(&waiters, with: []) { waiter(result) }
    }

    private func read(_ response: HTTPResponse) -> Result<String, Failure> {
        func failure(_ reason: String, showsBody: Bool = false) -> Result<String, Failure> {
            let body = showsBody ? Array(response.body.prefix(DeliveryAttempt.capturedLength)) : []
            let delay = response.retryAfter.map { min($0, maxRetryAfter).nanoseconds }
            let failure = Failure(
                reason: "no OAuth2 token: \(reason)", response: body,
                retryAt: delay.map(MonotonicClock.nanoseconds.addingSaturating))
            lastFailure = failure
            return .failure(failure)
        }
        guard let status = response.status, (200...299).contains(status) else {
            let reason = response.status.map { "HTTP status \($0)" } ?? response.failure?.reason ?? "no response"
            return failure(
                setupFaults.cause(of: response) ?? "\(reason); check auth.oauth2 and the token service", showsBody: true
            )
        }
        setupFaults.noteSuccess()
        let arena = Arena()
        defer { withExtendedLifetime(arena) {} }
        guard let answer = try? JSON.decode(response.body, in: arena), answer.kind == .object else {
            return failure("the response is not a JSON object")
        }
        func member(_ name: String) -> Value { Array(name.utf8).withUnsafeBytes { answer.member($0) } }
        let bytes = member("access_token").bytes
        guard !bytes.isEmpty, bytes.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else {
            return failure("the response has no usable access_token")
        }
        let text = String(decoding: bytes, as: UTF8.self)
        // The lifetime began at some time after the request. Without one, the token is used until the receiver refuses it.
        let lifetime = Self.lifetime(member("expires_in"))
        token = (text, lifetime.map { requestedAt + $0 - min($0 / 10, 60_000_000_000) } ?? .max)
        return .success(text)
    }

    /// Services write it as an integer, a decimal or text. A token that has expired already serves for a second, so that not
    /// every row fetches one.
    /// - Returns: nanoseconds; nil if it is not a number.
    private static func lifetime(_ expiresIn: Value) -> Int64? {
        let seconds: Double? =
            switch expiresIn.kind {
            case .integer: Double(expiresIn.integer)
            case .float: expiresIn.float
            case .string: Double(String(decoding: expiresIn.bytes.filter { $0 != 0x20 }, as: UTF8.self))
            default: nil
            }
        guard let seconds, !seconds.isNaN else { return nil }
        return Int64((seconds > 0 ? min(seconds, 1e9) : 1) * 1e9)
    }
}
