import Buffers
import Mesh
import Topics

/// The other nodes, as the ``ExclusiveTable`` needs them. Callable from any thread.
protocol ExclusivePeers: AnyObject {
    /// - Returns: false if the node cannot be reached.
    func post(_ message: ExclusiveMessage, to slot: Int) -> Bool
    /// Ends a subscription here, because another node's client had the filter first.
    func end(_ hold: ExclusiveHold, for holder: ByteString)
}

/// Which exclusive filter is whose. Cold: SUBSCRIBE and the end of a subscription come here. [EMQX: exclusive subscription]
///
/// ``ExclusiveClaims`` decides; this carries out.
///
/// `@unchecked Sendable`: `state` is under its lock, `links` does not change once the shards run.
final class ExclusiveTable: @unchecked Sendable {
    private struct State {
        var claims: ExclusiveClaims
        /// By its number, what goes on when a claim is settled.
        var waiting: [UInt64: @Sendable (UInt64) -> Void] = [:]
    }

    private let state: Guarded<State>
    /// Nil for a node without a mesh.
    var links: (any ExclusivePeers)?
    private let clock: any TimeSource

    init(clock: any TimeSource, timeouts: ClusterTimeouts) {
        self.clock = clock
        state = Guarded(State(claims: ExclusiveClaims(timeouts)))
    }

    /// A client wants these filters. What of them it does not subscribe to is to be given back by ``withdraw(_:_:)``.
    /// - Parameter body: called on any thread with the claim's number once other nodes have been heard.
    /// - Returns: the claim's number if nobody has to be asked: `body` is not called then.
    func claim(
        _ filters: [ByteString], for clientID: String, then body: @escaping @Sendable (UInt64) -> Void
    ) -> UInt64? {
        var settled: UInt64?
        change { state in
            let (number, actions) = state.claims.claim(
                filters, for: ByteString(clientID), at: time, now: clock.now)
            if actions.isEmpty { settled = number } else { state.waiting[number] = body }
            return actions
        }
        return settled
    }

    func withdraw(_ filters: [ByteString], _ claim: UInt64) {
        state.withLock { $0.claims.withdraw(filters, claim) }
    }

    /// Whether nobody else has the subscription's filter, or it is not exclusive. Its client must have claimed it.
    func allows(_ subscription: Subscription) -> Bool {
        guard subscription.isExclusive else { return true }
        let client = ByteString(subscription.session.clientID)
        return state.withLock { $0.claims.allows(ByteString(subscription.topicFilter), client) }
    }

    func add(_ subscription: Subscription) {
        let client = ByteString(subscription.session.clientID)
        change {
            $0.claims.add(
                ByteString(subscription.topicFilter), ObjectIdentifier(subscription), of: client, at: time)
        }
    }

    func release(_ subscription: Subscription) {
        state.withLock { $0.claims.release(ByteString(subscription.topicFilter), ObjectIdentifier(subscription)) }
    }

    /// Whether its client has the subscription's filter, and not only the subscription.
    func has(_ subscription: Subscription) -> Bool {
        state.withLock { $0.claims.has(ByteString(subscription.topicFilter), ObjectIdentifier(subscription)) }
    }

    /// Lets others have a filter; who had it keeps its subscription.
    /// - Returns: false when nobody had it.
    func remove(_ filter: String) -> Bool { state.withLock { $0.claims.remove(ByteString(filter)) } }

    var holds: [ExclusiveHold] { state.withLock { $0.claims.holds } }

    private var time: UInt64 { HybridClock.reading(wall: clock.read().wall) }

    // MARK: Other nodes

    func decide(_ body: (inout ExclusiveClaims) -> [ExclusiveClaims.Action]) { change { body(&$0.claims) } }

    /// A node has come up. It hears that this one listens, and what clients here have; it is asked once it has said something itself.
    func greet(_ slot: Int) {
        state.withLock { state in
            state.claims.nodeReached(slot)
            _ = post(.held([]), to: slot)
        }
    }

    /// Tells a node that has come up a part of what it does not know.
    /// - Returns: false when it has all.
    func announce(to slot: Int) -> Bool {
        state.withLock { state in
            guard let message = state.claims.nextAnnouncement(to: slot) else { return false }
            return post(message, to: slot)
        }
    }

    /// Messages leave under the lock, in the order in which they were decided; all else follows.
    private func change(_ body: (inout State) -> [ExclusiveClaims.Action]) {
        let actions = state.withLock { state in
            let actions = body(&state)
            for case .send(let message, let slot) in actions { _ = post(message, to: slot) }
            return actions
        }
        for action in actions {
            switch action {
            case .send: break
            case .settled(let number): state.withLock { $0.waiting.removeValue(forKey: number) }?(number)
            case .end(let hold, let holder): links?.end(hold, for: holder)
            }
        }
    }

    private func post(_ message: ExclusiveMessage, to slot: Int) -> Bool {
        links?.post(message, to: slot) ?? false
    }
}
