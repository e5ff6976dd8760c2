import Buffers
import ConfigSchema
import TLS

/// The first commands on a new connection, whose replies show whether its server is the one to use.
protocol Greeting {
    mutating func begin(on link: RedisLink) throws(RedisError)
    /// - Returns: whether it was the last reply.
    mutating func take(_ reply: RedisReply, on link: RedisLink) throws(RedisError) -> Bool
    /// The server is used only if no other one answers.
    var isLastResort: Bool { get }
    /// What to try at the same address after an error.
    func alternative(after error: RedisError) -> Self?
}

/// Tries the addresses of some hosts in turn, until one passes the greeting. The addresses that are left get equal shares of the
/// time that is left. Times are monotonic milliseconds.
final class AddressSearch<Opening: Greeting>: RedisTask {
    struct Attempt {
        let endpoint: Endpoint
        let link: RedisLink
        var greeting: Opening
        let deadline: Int64
    }

    private let greeting: Opening
    private let tls: TLSContext?
    private let deadline: Int64
    private let preferred: Endpoint?
    /// Not looked up yet.
    private var hosts: [ServerAddress]
    private var endpoints: [Endpoint] = []
    private var attempt: Attempt?
    private var lastResort: Attempt?
    private var failures: [RedisError] = []

    /// - Parameter preferred: is tried first, so that a dead host does not delay every search.
    init(_ hosts: [ServerAddress], preferred: Endpoint?, _ greeting: Opening, tls: TLSContext?, deadline: Int64) {
        assert(!hosts.isEmpty, "The configuration has a host.")
        self.hosts = hosts.filter { $0 == preferred?.server } + hosts.filter { $0 != preferred?.server }
        self.preferred = preferred
        self.greeting = greeting
        self.tls = tls
        self.deadline = deadline
    }

    var wait: SocketWait { SocketWait(attempt?.link, deadline: attempt?.deadline ?? 0) }

    func advance() throws(RedisError) -> Attempt? {
        while attempt != nil || startNext() {
            do throws(RedisError) {
                guard let passed = try continueAttempt() else { return nil }
                guard passed.greeting.isLastResort else { return passed }
                lastResort = lastResort ?? passed
            } catch {
                if let failed = attempt.take(), let alternative = failed.greeting.alternative(after: error) {
                    start(failed.endpoint, alternative, deadline: failed.deadline)
                } else {
                    failures.append(error)
                }
            }
        }
        guard let lastResort else { throw RedisError(failures: failures) }
        return lastResort
    }

    private func continueAttempt() throws(RedisError) -> Attempt? {
        guard let link = attempt?.link, let deadline = attempt?.deadline else { return nil }
        while let reply = try link.nextReply() {
            if try attempt?.greeting.take(reply, on: link) == true { return attempt.take() }
        }
        guard MonotonicClock.milliseconds >= deadline else { return nil }
        let step = link.isShakingHands && !link.wantsWrite ? "TLS handshake with" : "connection attempt to"
        throw RedisError(.timeout, "the \(step) \(link.address) timed out")
    }

    /// - Returns: false if no address is left.
    private func startNext() -> Bool {
        while attempt == nil, let endpoint = nextEndpoint() {
            let now = MonotonicClock.milliseconds
            start(endpoint, greeting, deadline: now + (deadline - now) / Int64(1 + endpoints.count + hosts.count))
        }
        return attempt != nil
    }

    private func start(_ endpoint: Endpoint, _ greeting: Opening, deadline: Int64) {
        do throws(RedisError) {
            let link = try RedisLink(endpoint, tls: tls)
            var greeting = greeting
            try greeting.begin(on: link)
            attempt = Attempt(endpoint: endpoint, link: link, greeting: greeting, deadline: deadline)
        } catch { failures.append(error) }
    }

    private func nextEndpoint() -> Endpoint? {
        while endpoints.isEmpty, !hosts.isEmpty {
            do throws(RedisError) {
                let found = try Endpoint.all(of: hosts.removeFirst())
                endpoints = found.filter { $0 == preferred } + found.filter { $0 != preferred }
            } catch { failures.append(error) }
        }
        return endpoints.isEmpty ? nil : endpoints.removeFirst()
    }
}
