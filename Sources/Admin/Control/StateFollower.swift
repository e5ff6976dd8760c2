import Buffers
import Membership
import Synchronization

/// Applies one part of the replicated state to this node: at each change, and again after a failure.
///
/// It owns a serial queue, which also orders the node's own changes to that part. Without a cluster, only the queue is used.
final class StateFollower: Sendable {
    typealias Apply = @Sendable (MetaState) -> Void

    /// A closure that is a `Mutex`'s value itself grows by two thunks with every `withLock`.
    private struct Handler {
        let apply: Apply
    }

    /// Nil on a standalone node.
    let store: MetaStore?
    private let nodeName: String
    private let memberID: @Sendable () -> UInt64
    let runtime: any Runtime
    private let queue: any TaskQueue
    private let handler = Mutex<Handler?>(nil)
    private let isRetryScheduled = Atomic(false)

    init(
        _ label: String, store: MetaStore?, nodeName: String, runtime: any Runtime,
        memberID: @escaping @Sendable () -> UInt64
    ) {
        self.store = store
        self.nodeName = nodeName
        self.memberID = memberID
        self.runtime = runtime
        queue = runtime.makeQueue(label)
    }

    /// Calls `body` on the queue, with the newest state, whenever that part or the membership has changed.
    func follow(_ part: MetaChange, _ body: @escaping Apply) {
        handler.withLock { $0 = Handler(apply: body) }
        store?.machine.observe { [weak self] _, change in
            guard let self, !change.isDisjoint(with: [part, .members]) else { return }
            queue.async { self.refresh() }
        }
    }

    /// Applies the newest state. On the queue.
    func refresh() {
        // A state without a cluster id belongs to a cluster that the node is leaving or joining.
        guard let state = store?.state, state.clusterID != 0 else { return }
        handler.withLock { $0 }?.apply(state)
    }

    /// Applies the newest state, and waits for that for at most five seconds.
    func flush() {
        let done = runtime.makeSemaphore()
        queue.async {
            self.refresh()
            done.signal()
        }
        done.wait(milliseconds: 5000)
    }

    /// Refreshes after a delay, unless that is scheduled already.
    func retry(after delay: Duration = .seconds(1)) {
        guard !isRetryScheduled.exchange(true, ordering: .relaxed) else { return }
        schedule(after: delay) { [weak self] in
            self?.isRetryScheduled.store(false, ordering: .relaxed)
            self?.refresh()
        }
    }

    func schedule(after delay: Duration = .zero, _ body: @escaping @Sendable () -> Void) {
        if delay == .zero { return queue.async(body) }
        queue.async(afterMilliseconds: Int(delay / .milliseconds(1)), body)
    }

    /// Runs `body` on the queue and waits for it.
    func sync<Value, Failure: Error>(_ body: () throws(Failure) -> Value) throws(Failure) -> Value {
        try queue.sync { Result { () throws(Failure) in try body() } }.get()
    }

    /// False while the node is still receiving the state of a cluster that it has joined.
    func isMember(in state: MetaState) -> Bool { state.members[nodeName]?.id == memberID() }

    /// Whether this node contributes its own data where the cluster has none yet.
    func isOldest(in state: MetaState) -> Bool { state.isOldest(memberID()) }

    /// Waits until the node has the state of a cluster. A new core founds one within seconds.
    func requireCluster() throws(ControlError) {
        guard let store else { return }
        let deadline = runtime.now + 8000
        while store.state.members.isEmpty {
            if let refusal = store.refusal { throw ControlError(refusal) }
            guard runtime.now < deadline else {
                throw ControlError(
                    .unavailable, "the cluster is not ready for this change\nNext: sluice ctl cluster status")
            }
            runtime.sleep(milliseconds: 20)
        }
    }
}
