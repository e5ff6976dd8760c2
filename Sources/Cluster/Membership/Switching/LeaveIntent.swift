import Buffers
import Mesh
import Synchronization

/// This node's own ``Departure``. It is recorded while a `cluster leave` runs here, and withdrawn when none does, as after
/// a refusal or a restart. Thread-safe. [ADR-0047]
final class LeaveIntent: Sendable {
    /// Milliseconds between attempts to withdraw.
    private static let retryInterval = 1000

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let observer: MembershipObserver
    private let commands = Atomic(0)
    private let isWithdrawing = Atomic(false)

    init(_ context: ClusterContext, phase: MembershipPhase, observer: MembershipObserver) {
        self.context = context
        self.phase = phase
        self.observer = observer
    }

    func start() {
        context.machine.observe { [weak self] _, _ in self?.withdrawInBackground() }
        withdrawInBackground()
    }

    /// Records the intent, and waits until the other cores could do without this node. Blocks. ``end()`` must follow, also
    /// after an error.
    func begin() throws(MetaFailure) {
        commands.add(1, ordering: .relaxed)
        let (state, id) = (context.store.state, phase.identity.id)
        // A node that has not finished joining, or is in no cluster, has no entry to mark.
        if state.members[context.name]?.id == id, state.departures[id] == nil {
            try context.store.change(.setDeparture(.draining, id: id))
        }
        var obstacle: MetaFailure?
        // The leave waits for the other cores before it moves any client.
        context.runtime.wait(until: context.runtime.now + 2 * context.options.timeouts.change, every: 50) {
            obstacle = self.obstacle
            return obstacle?.mayEndByItself != true || context.calls.isStopping
        }
        if let obstacle { throw obstacle }
    }

    /// The command has ended. Blocks.
    func end() {
        commands.subtract(1, ordering: .relaxed)
        if !withdraw() { withdrawInBackground() }
    }

    private var obstacle: MetaFailure? {
        let failure = MembershipPlan(observer.facts).progress(ofNode: context.name).failure
        return failure == .isDraining(context.name) ? nil : failure
    }

    private var isAbandoned: Bool {
        let current = phase.current
        guard commands.load(ordering: .relaxed) == 0, current.isIdle, current.exclusion == nil else { return false }
        return context.store.state.departures[current.identity.id].map { $0 != .forced } ?? false
    }

    /// - Returns: false if it has to be tried again.
    private func withdraw() -> Bool {
        guard isAbandoned else { return true }
        do throws(MetaFailure) {
            try context.store.change(.setDeparture(nil, id: phase.identity.id), timeoutMilliseconds: 2000)
            return true
        } catch {
            context.logger.debug("Cannot withdraw the node's leave; retrying.", metadata: ["error": "\(error)"])
            return false
        }
    }

    private func withdrawInBackground() {
        guard isAbandoned, !isWithdrawing.exchange(true, ordering: .relaxed) else { return }
        context.schedule(afterMilliseconds: Self.retryInterval) { [weak self] in
            _ = self?.withdraw()
            self?.isWithdrawing.store(false, ordering: .relaxed)
            self?.withdrawInBackground()
        }
    }
}
