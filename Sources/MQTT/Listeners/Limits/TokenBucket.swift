package import NodeConfig
import Synchronization

/// So many in a time: tokens that come at an even rate, up to as many as the rate says for its time.
package struct TokenBucket: Sendable {
    private let rate: TokenRate
    /// Below zero after more has come than there were tokens for.
    private var tokens: Double
    private var updatedAt: Int64

    /// Full at first.
    /// - Parameter now: monotonic milliseconds, as everywhere here.
    package init(_ rate: TokenRate, now: Int64) {
        self.rate = rate
        tokens = rate.burst
        updatedAt = now
    }

    /// Takes tokens whether they are there or not.
    /// - Returns: whether at least one is left.
    @discardableResult
    package mutating func take(_ count: Int, now: Int64) -> Bool {
        refill(now)
        tokens -= Double(count)
        return tokens >= 1
    }

    /// Milliseconds until there is a token; 0 when there is one.
    package mutating func wait(now: Int64) -> Int64 {
        refill(now)
        guard tokens < 1 else { return 0 }
        // A year is as good as for ever, and fits.
        return Int64(min(31_536_000_000, max(1, ((1 - tokens) / rate.perMillisecond).rounded(.up))))
    }

    private mutating func refill(_ now: Int64) {
        guard now > updatedAt else { return }
        tokens = min(rate.burst, tokens + Double(now - updatedAt) * rate.perMillisecond)
        updatedAt = now
    }
}

/// What is left of ``ReceiveRates``.
private struct ReceiveBuckets: Sendable {
    private var messages: TokenBucket?
    private var bytes: TokenBucket?

    /// Nil where nothing is limited.
    init?(_ rates: ReceiveRates, now: Int64) {
        guard rates.messages != nil || rates.bytes != nil else { return nil }
        messages = rates.messages.map { TokenBucket($0, now: now) }
        bytes = rates.bytes.map { TokenBucket($0, now: now) }
    }

    mutating func take(messages count: Int, now: Int64) -> Bool { messages?.take(count, now: now) ?? true }
    mutating func take(bytes count: Int, now: Int64) -> Bool { bytes?.take(count, now: now) ?? true }
    mutating func wait(now: Int64) -> Int64 { max(messages?.wait(now: now) ?? 0, bytes?.wait(now: now) ?? 0) }
}

/// The limits on what all clients of a listener send together. Any shard may call.
final class SharedReceiveLimiter: Sendable {
    private let buckets: Mutex<ReceiveBuckets>

    /// Nil where nothing is limited.
    init?(_ rates: ReceiveRates, now: Int64) {
        guard let buckets = ReceiveBuckets(rates, now: now) else { return nil }
        self.buckets = Mutex(buckets)
    }

    func received(bytes count: Int, now: Int64) -> Bool { buckets.withLock { $0.take(bytes: count, now: now) } }
    func receivedMessage(now: Int64) -> Bool { buckets.withLock { $0.take(messages: 1, now: now) } }
    func wait(now: Int64) -> Int64 { buckets.withLock { $0.wait(now: now) } }
}

/// The limits on what a client sends: its own and those that it shares. Confined to its shard's thread.
///
/// A client that finds them exceeded waits for as long as it takes to make up for what has been taken by then, and goes on without asking
/// again: so clients that share a limit go on one after the other, each in its turn.
package final class ReceiveLimiter {
    private var own: ReceiveBuckets?
    private let shared: SharedReceiveLimiter?
    /// Bytes that have come and are not counted yet: what a client sends before it is let in is bounded otherwise.
    package var uncounted = 0
    /// When the client is read from again, if it is held.
    package private(set) var resumesAt: Int64 = 0

    /// Nil where nothing is limited.
    init?(_ rates: ReceiveRates, shared: SharedReceiveLimiter?, now: Int64) {
        own = ReceiveBuckets(rates, now: now)
        self.shared = shared
        guard own != nil || shared != nil else { return nil }
    }

    /// Counts what has come.
    /// - Returns: whether the client may go on.
    package func countBytes(now: Int64) -> Bool {
        guard uncounted > 0 else { return true }
        defer { uncounted = 0 }
        let mayGoOn = own?.take(bytes: uncounted, now: now) ?? true
        return shared?.received(bytes: uncounted, now: now) ?? true && mayGoOn
    }

    package func receivedMessage(now: Int64) -> Bool {
        let mayGoOn = own?.take(messages: 1, now: now) ?? true
        return shared?.receivedMessage(now: now) ?? true && mayGoOn
    }

    /// Says how long the client is held. Not for each token: it goes on when there are some.
    package func hold(now: Int64) { resumesAt = now + max(10, own?.wait(now: now) ?? 0, shared?.wait(now: now) ?? 0) }
}
