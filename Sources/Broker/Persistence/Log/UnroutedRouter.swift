import Buffers
import Logging
import Storage

/// Gives the messages of the ``UnroutedQueue`` to the persistent sessions that subscribe to them, in steps. A step is
/// removed from the queue once the session log has committed it, and repeated if that is unknown. Confined to the first shard.
final class UnroutedRouter {
    /// Of one step.
    private static let maxMessages = 1024
    private static let maxBytes = 1 << 20

    private enum Phase {
        case idle
        /// A step is scheduled, or waits for its commit.
        case busy
        /// Until the next timer tick.
        case backingOff
    }

    private let unrouted: UnroutedQueue
    private let reader: StoreReader
    private let logs: ShardLogs
    private let gate: StorageGate
    private let committer: TickCommitter
    private let routes: RouteResolver
    private let scheduler: TaskScheduler
    private var phase = Phase.idle

    init(_ unrouted: UnroutedQueue, roles: PersistenceRoles, routes: RouteResolver, scheduler: TaskScheduler) {
        (self.unrouted, self.routes, self.scheduler) = (unrouted, routes, scheduler)
        (logs, gate, committer) = (roles.logs, roles.gate, roles.committer)
        reader = StoreReader(unrouted.store)
    }

    /// Schedules a step, if none is under way. At the end of a tick in which ``StorageGate/canRouteUnrouted`` holds.
    func schedule() {
        guard phase == .idle else { return }
        phase = .busy
        scheduler.resume { [self] in step() }
    }

    func timerTick() { if phase == .backingOff { phase = .idle } }

    private func step() {
        assert(phase == .busy, "A step runs only after it was scheduled.")
        guard gate.canRouteUnrouted, let queue = unrouted.queue else { return phase = .idle }
        var effects: StorageEffect = []
        var end: UInt64?
        var bytes = 0
        // No message overtakes an earlier broadcast, and the queue of broadcasts refuses none.
        let queuing = exchange(&logs.context.congestion.queuing, with: .always)
        let outcome = reader.read(queue, limit: Self.maxMessages) { stored in
            let effect = route(stored.body)
            guard !effect.contains(.noRoom) else { return false }
            effects.formUnion(effect)
            end = stored.position + 1
            bytes += stored.body.count
            return bytes < Self.maxBytes
        }
        logs.context.congestion.queuing = queuing
        logs.writer.releaseBroadcasts()
        var isUnreadable = false
        switch outcome {
        case .end, .more, .pending: break
        case .failed: isUnreadable = true
        case .damaged(let position):
            logs.context.counters.storageLost.add(1)
            end = position + 1
        }
        unrouted.isUnreadable.store(isUnreadable, ordering: .relaxed)
        guard let end else { return phase = .backingOff }
        committer.whenCommitted(effects) { [self] isCommitted in
            assert(phase == .busy, "No step begins until the previous one has an outcome.")
            phase = isCommitted && remove(before: end) ? .idle : .backingOff
        }
    }

    /// Live subscribers and rules have had the message already.
    private func route(_ body: Bytes) -> StorageEffect {
        guard let message = StoredMessageCodec.decode(body) else {
            logs.context.counters.storageLost.add(1)
            return []
        }
        let publisher = message.makePublisher()
        defer { withExtendedLifetime(publisher) {} }
        var view = message.view
        view.publisher = publisher
        let route = routes.route(for: view.topic).takeUnretainedValue()
        var effects: StorageEffect = []
        if route.hasStoredSubscribers(qos: view.traits.qos, logs.context.settings) {
            effects = logs.publish(view, group: nil)
        }
        for group in route.groups where group.hasStored { effects.formUnion(logs.publish(view, group: group.group)) }
        return effects
    }

    private func remove(before end: UInt64) -> Bool {
        do throws(StorageError) { try unrouted.remove(0..<end) } catch {
            logs.context.lines.warning(
                "Cannot remove routed messages from the WAL; they may be delivered again.",
                metadata: ["error": "\(error)"])
            return false
        }
        return true
    }
}
