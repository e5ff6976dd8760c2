import Buffers
import Mesh
import Synchronization

/// Sends this node's routes to the other nodes, and knows which of them they all have. Thread-safe. [ADR-0012]
///
/// `@unchecked Sendable`: `state` is under its lock, which also keeps the batches in order.
final class RouteAnnouncer: RouteAdvertiser, @unchecked Sendable {
    private struct State {
        var local = LocalRoutes()
        var confirmations: RouteConfirmations
        /// Nodes that deltas are posted to: those that a dump has begun for.
        var followers: UInt64 = 0
        var dumps: [Int: LocalRoutes.Dump] = [:]
        /// Of the shards that hold output until the next confirmation.
        var waiting: [Mailbox] = []
    }

    private enum Advertised {
        static let present: UInt8 = 1
        static let online: UInt8 = 2
        static let stored: UInt8 = 4
        static let storedOnline: UInt8 = 8
    }

    private let mesh: any MeshLinks
    private let time: any TimeSource
    private let state: Guarded<State>
    private let isChanged = Atomic<Bool>(false)

    init(mesh: any MeshLinks, time: any TimeSource, timeouts: ClusterTimeouts) {
        state = Guarded(State(confirmations: RouteConfirmations(timeouts)))
        self.mesh = mesh
        self.time = time
    }

    /// See ``LocalRoutes/summary``.
    var summary: [UInt8] { state.withLock { $0.local.summary } }

    // MARK: Changes

    @discardableResult
    func advertise(_ subscription: Subscription, isPresent: Bool) -> UInt64? {
        var flags: UInt8 = 0
        if isPresent {
            flags = Advertised.present
            if subscription.isStored { flags |= Advertised.stored }
            if subscription.shared != nil, subscription.session.isOnline {
                flags |= Advertised.online | (subscription.isStored ? Advertised.storedOnline : 0)
            }
        }
        let old = subscription.advertised.exchange(flags, ordering: .relaxed)
        guard old != flags else { return nil }
        func change(_ bit: UInt8) -> Int { Int(flags & bit) / Int(bit) - Int(old & bit) / Int(bit) }
        let key = RouteKey(filter: subscription.topicFilter, group: subscription.shared?.group)
        defer { isChanged.store(true, ordering: .releasing) }
        return state.withLock { state in
            let addition = state.local.change(
                key, members: change(Advertised.present), online: change(Advertised.online),
                stored: change(Advertised.stored), storedOnline: change(Advertised.storedOnline))
            return state.followers != 0 && addition > state.confirmations.confirmed ? addition : nil
        }
    }

    /// A subscription that is not active stays so.
    func advertiseAgain(_ subscription: Subscription) {
        if subscription.advertised.load(ordering: .relaxed) != 0 { advertise(subscription, isPresent: true) }
    }

    @inline(__always)
    var hasChanges: Bool { isChanged.load(ordering: .relaxed) }

    func postChanges() {
        isChanged.store(false, ordering: .relaxed)
        change { postDeltas(&$0) }
    }

    private func postDeltas(_ state: inout State) {
        var batches: [(slot: Int, number: UInt64)] = []
        while let delta = state.local.takeDelta() {
            batches.removeAll(keepingCapacity: true)
            mesh.post(delta, toAll: state.followers, lane: .state) { batches.append(($0, $1)) }
        }
        state.confirmations.post(through: state.local.lastAddition, batches: batches, now: time.now)
    }

    // MARK: Dumps

    /// Begins to send all routes to a node. ``postChunk(to:)`` continues.
    func beginDump(to slot: Int) {
        change { state in
            // A dump has only what the other nodes have been sent.
            postDeltas(&state)
            let (dump, batch) = state.local.beginDump()
            state.dumps[slot] = dump
            state.followers |= 1 << UInt64(slot)
            state.confirmations.beginDump(to: slot, now: time.now)
            _ = mesh.post(batch, to: slot, lane: .state)
        }
    }

    /// - Returns: whether the dump has come to its end.
    func postChunk(to slot: Int) -> Bool {
        state.withLock { state in
            guard var dump = state.dumps[slot] else { return true }
            let number = mesh.post(state.local.nextChunk(of: &dump), to: slot, lane: .state)
            state.dumps[slot] = dump.isFinished ? nil : dump
            if dump.isFinished { state.confirmations.endDump(to: slot, batch: number) }
            return dump.isFinished
        }
    }

    func linkDown(_ slot: Int) {
        change { state in
            state.followers &= ~(1 << UInt64(slot))
            state.dumps[slot] = nil
            state.confirmations.remove(slot)
        }
    }

    // MARK: Confirmations

    /// The last addition that all nodes have. The mailbox is woken when that rises next.
    func confirmedAddition(waking mailbox: Mailbox) -> UInt64 {
        state.withLock { state in
            if !state.waiting.contains(where: { $0 === mailbox }) { state.waiting.append(mailbox) }
            return state.confirmations.confirmed
        }
    }

    func acknowledged(upTo number: UInt64, by slot: Int) {
        change { $0.confirmations.acknowledge(upTo: number, by: slot) }
    }

    /// Call it twice a second.
    /// - Returns: the nodes that are no longer waited for.
    func checkTimeouts(now: Int64) -> [Int] { change { $0.confirmations.checkTimeouts(now: now) } }

    /// Wakes the waiting shards if `body` confirms an addition.
    private func change<Result>(_ body: (inout State) -> Result) -> Result {
        var woken: [Mailbox] = []
        defer { for mailbox in woken { mailbox.wake() } }
        return state.withLock { state in
            let before = state.confirmations.confirmed
            let result = body(&state)
            if state.confirmations.confirmed > before { swap(&woken, &state.waiting) }
            return result
        }
    }
}
