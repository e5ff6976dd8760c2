import Access
import Buffers
import Dispatch
import Synchronization

/// The keys of a token authenticator: fixed, from a PEM file, or a JWK set from a file or URL.
///
/// A JWK set is refreshed in the background every `refresh_interval`, and when a token names an unknown `kid`. A login
/// with a known key never waits for a refresh. When a refresh fails, the previous keys stay active. Any thread.
final class TokenKeySource: Sendable {
    typealias Waiter = @Sendable (TokenKeySet?) -> Void

    private struct State: Sendable {
        var keys: TokenKeySet?
        var isRefreshing = false
        /// Monotonic milliseconds before which no login starts a refresh.
        var nextOnDemand: Int64 = .min
        /// Logins that wait for the running refresh.
        var waiters: [Waiter] = []
        var isStopped = false
    }

    private enum Origin: Sendable {
        case fixed
        case publicKeyFile(String)
        case file(String)
        case url(HTTPRequestQueue.Request, HTTPRequestQueue)
    }

    let health: SourceHealth
    private let origin: Origin
    private let state: Mutex<State>

    private static let maxWaiters = 16_384
    /// Milliseconds between two refreshes for an unknown `kid`, which any unauthenticated client can send.
    private static let unknownKeyInterval: Int64 = 10_000
    /// Milliseconds between two attempts while there are no keys at all.
    private static let retryInterval: Int64 = 1000

    init(_ settings: TokenSettings, lines: LogThrottle) throws(AccessFailure) {
        health = SourceHealth("Cannot read the JWT keys; the previous keys stay active.", lines: lines)
        var state = State()
        if let place = settings.keySet {
            if place.hasPrefix("http://") || place.hasPrefix("https://") {
                let request = HTTPRequestQueue.Request(url: place, headers: try Self.headers(settings))
                origin = .url(
                    request,
                    try HTTPRequestQueue(url: place, posts: false, limit: 1, timeout: 5000, tls: settings.tls) {
                        $0.status == 200
                    })
            } else {
                origin = .file(place)
                state.keys = try Self.readSet(place)
            }
        } else if settings.algorithm == .hmac {
            origin = .fixed
            state.keys = TokenKeySet(secret: try Self.secret(settings))
        } else if let text = settings.publicKey {
            origin = text.hasPrefix("-----BEGIN") ? .fixed : .publicKeyFile(text)
            state.keys = try Self.publicKey(text)
        } else {
            throw AccessFailure("jwt: no key is available")
        }
        self.state = Mutex(state)
        if isRemote { refresh() }
        if isKeySet { refresh(every: settings.refreshInterval) }
    }

    var isRemote: Bool { if case .url = origin { true } else { false } }

    /// Nil for a secret, and for keys from a URL.
    var contentHash: UInt64? { isRemote ? nil : state.withLock { $0.keys?.contentHash } }

    private var isKeySet: Bool {
        switch origin {
        case .file, .url: true
        case .fixed, .publicKeyFile: false
        }
    }

    func reload() throws(AccessFailure) {
        switch origin {
        case .fixed: return
        case .publicKeyFile(let path):
            let keys = try Self.publicKey(path)
            state.withLock { $0.keys = keys }
        case .file(let path): finishRefresh(.success(try Self.readSet(path)))
        case .url: refresh()
        }
    }

    func stop() {
        state.withLock { $0.isStopped = true }
        if case .url(_, let client) = origin { client.stop() }
    }

    /// Calls `body` once with the keys to verify the token with; nil when no keys could be loaded yet.
    func withKeys(for token: JSONWebToken, _ body: @escaping Waiter) {
        let keys = state.withLock { $0.keys }
        guard isKeySet, keys?.lacksKey(of: token) ?? true else { return body(keys) }
        let now = MonotonicClock.milliseconds
        // The token may be for the next authenticator, so it does not wait for an endpoint that is known to fail.
        let mayWait = keys == nil || health.current == nil
        let (starts, waits) = state.withLock { state in
            let starts = !state.isRefreshing && now >= state.nextOnDemand
            if starts {
                state.isRefreshing = true
                state.nextOnDemand = now + (state.keys == nil ? Self.retryInterval : Self.unknownKeyInterval)
            }
            let waits = state.isRefreshing && mayWait && state.waiters.count < Self.maxWaiters
            if waits { state.waiters.append(body) }
            return (starts, waits)
        }
        if starts { load() }
        if !waits { body(state.withLock { $0.keys }) }
    }

    // MARK: Refresh

    private func refresh(every interval: Duration) {
        let deadline = DispatchTime.now() + .milliseconds(Int(interval.inMilliseconds))
        DispatchQueue.global(qos: .utility).asyncAfter(deadline: deadline) { [weak self] in
            guard let self, !state.withLock({ $0.isStopped }) else { return }
            refresh()
            refresh(every: interval)
        }
    }

    private func refresh() {
        let starts = state.withLock { state in
            defer { state.isRefreshing = true }
            return !state.isRefreshing
        }
        if starts { load() }
    }

    /// Called by whoever has set `isRefreshing`.
    private func load() {
        switch origin {
        case .fixed, .publicKeyFile: preconditionFailure("Only a JWK set is refreshed.")
        case .file(let path): finishRefresh(Result { () throws(AccessFailure) in try Self.readSet(path) })
        case .url(let request, let client):
            client.send(request) { [self] result in
                finishRefresh(Result { () throws(AccessFailure) in try Self.readSet(result) })
            }
        }
    }

    private func finishRefresh(_ result: Result<TokenKeySet, AccessFailure>) {
        switch result {
        case .success: health.succeeded()
        case .failure(let failure): health.failed("\(failure)")
        }
        let (waiters, keys) = state.withLock { state in
            state.isRefreshing = false
            if case .success(let found) = result { state.keys = found }
            defer { state.waiters = [] }
            return (state.waiters, state.keys)
        }
        for waiter in waiters { waiter(keys) }
    }
}

// Reading keys.
extension TokenKeySource {
    /// The ``contentHash`` of the keys that are on disk; nil also if they cannot be used.
    static func contentHash(_ settings: TokenSettings, readFile: (String) -> [UInt8]?) -> UInt64? {
        if let place = settings.keySet { return readFile(place).flatMap { try? TokenKeySet(json: $0) }?.contentHash }
        guard settings.algorithm == .publicKey else { return nil }
        return settings.publicKey.flatMap(readFile).flatMap { TokenKeySet(pem: String(decoding: $0, as: UTF8.self)) }?
            .contentHash
    }

    private static func headers(_ settings: TokenSettings) throws(AccessFailure) -> [String] {
        do throws(AccessRuleError) {
            guard let lines = try HTTPHeaderTemplate(settings.headers, allowed: []).render({ _ in nil }) else {
                throw AccessRuleError("a header is too long")
            }
            return lines
        } catch { throw AccessFailure("jwt: \(error)") }
    }

    private static func secret(_ settings: TokenSettings) throws(AccessFailure) -> [UInt8] {
        guard let text = settings.secret?.revealed, !text.isEmpty else { throw AccessFailure("jwt: secret is empty") }
        guard settings.secretIsBase64 else { return text.bytes }
        guard let bytes = Base64.decodeCanonical(text), !bytes.isEmpty else {
            throw AccessFailure("jwt: secret is not valid Base64")
        }
        return bytes
    }

    private static func publicKey(_ text: String) throws(AccessFailure) -> TokenKeySet {
        var pem = text
        if !text.hasPrefix("-----BEGIN") {
            guard let bytes = try SecretFile.read(text) else {
                throw AccessFailure("jwt: the file \(text) does not exist")
            }
            pem = String(decoding: bytes, as: UTF8.self)
        }
        guard let keys = TokenKeySet(pem: pem) else {
            throw AccessFailure("jwt: public_key is not an RSA (2048 bits or more), P-256 or P-384 key in PEM format")
        }
        return keys
    }

    private static func readSet(_ path: String) throws(AccessFailure) -> TokenKeySet {
        guard let bytes = try SecretFile.read(path) else { throw AccessFailure("jwt: the file \(path) is missing") }
        do throws(AccessFailure) { return try TokenKeySet(json: bytes) } catch {
            throw AccessFailure("jwt: the file \(path): \(error)")
        }
    }

    private static func readSet(
        _ result: Result<HTTPRequestQueue.Answer, HTTPRequestQueue.Failure>
    ) throws(AccessFailure) -> TokenKeySet {
        switch result {
        case .failure(let failure): throw AccessFailure("jwt: the JWK set: \(failure)")
        case .success(let answer) where answer.status != 200:
            throw AccessFailure("jwt: the JWK set: the service returned HTTP \(answer.status)")
        case .success(let answer):
            do throws(AccessFailure) { return try TokenKeySet(json: answer.body) } catch {
                throw AccessFailure("jwt: the service's response: \(error)")
            }
        }
    }
}
