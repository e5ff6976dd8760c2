import Buffers
import Replication

/// Builds the components that implement one shard's ``PersistenceRoles``, and passes the loop's events to them.
///
/// `@unchecked Sendable`: confined to its shard. Other shards only name it in tasks that run on this one.
final class PersistentShard: PersistenceLifecycle, @unchecked Sendable {
    let logs: ShardLogs
    let committer: TickCommitter
    let gate: StorageGate
    let sender: SessionSender
    let requests: SessionRequests
    let relay: QueueRelay
    let presence: PresenceOrder
    let holder: SessionHolder
    let drain: QueueDrain
    let queuedEvents: QueuedEventReporter
    let sharedBacklogs: SharedBacklogMover
    let largeMessages = LargeMessages()
    /// Nil with `durability: none`, and on all shards but the first.
    var unroutedRouter: UnroutedRouter?

    private let leaderLoss: LeaderLoss
    /// As of the last tick: whether a leader served the node, and whether it had peers.
    private var service: SessionLogState = []

    init(context: ShardContext, node: PersistentNode, client: SessionLogClient) {
        logs = ShardLogs(context: context, node: node, client: client)
        committer = TickCommitter(logs)
        gate = StorageGate(logs)
        sender = SessionSender(logs)
        presence = PresenceOrder(logs)
        requests = SessionRequests(logs, presence: presence)
        relay = QueueRelay(logs)
        holder = SessionHolder(logs, requests: requests, sender: sender, relay: relay, presence: presence)
        drain = QueueDrain(logs)
        queuedEvents = QueuedEventReporter(logs, holder: holder)
        sharedBacklogs = SharedBacklogMover(logs, holder: holder, committer: committer)
        leaderLoss = LeaderLoss(logs, holder: holder)
        presence.side = self
    }

    /// Call it once, for the shard's initialiser.
    func makeRoles() -> PersistenceRoles {
        PersistenceRoles(
            lifecycle: self, committer: committer, commits: committer, status: gate, grants: requests, records: holder,
            ownership: holder, presence: presence, queues: logs, sender: sender, sharedBacklogs: sharedBacklogs,
            acknowledgements: sender,
            inboundFlows: InboundFlowRecorder(logs, committer: committer), retained: RetainedRecorder(logs),
            delayed: DelayedRecorder(logs, committer: committer), rows: RowRecorder(logs, committer: committer))
    }

    func receive(events: Bytes) { EventDispatcher.run(events, on: self) }

    func finishTick() {
        committer.finishTick()
        let state = logs.state
        gate.updateCongestion(state)
        logs.node.noteDropListeners(logs.shard.rules.events.wantsDeliveryDropped)
        logs.writer.reportsQueued = logs.shard.rules.events.wantsQueued && !state.contains(.lacksQueuedEvents)
        if unroutedRouter != nil, gate.canRouteUnrouted, !state.contains(.behind) { unroutedRouter?.schedule() }
        committer.arrangeWake(state)
        if exchange(&service, with: state.service) != service, service.contains(.served) {
            logs.shard.scheduler.resume { [unowned self] in catchUp() }
        }
    }

    /// Tells the log what has happened without it.
    private func catchUp() {
        holder.registerSessions()
        presence.resume()
    }

    func timerTick() {
        unroutedRouter?.timerTick()
        holder.unverified.runIfVerified()
        catchUp()
        leaderLoss.timerTick(logs.state, isUnfit: logs.node.isUnfit)
        drain.timerTick()
        queuedEvents.timerTick()
        relay.timerTick()
        sharedBacklogs.timerTick()
        largeMessages.sweep()
        if logs.state.contains(.unavailable) { committer.abandonQueuedBroadcasts() }
        if let broadcasts = logs.writer.client.broadcasts { logs.writer.broadcasts.adopt(broadcasts) }
        logs.node.setMemoryLimit(logs.context.settings.totalQueueBytes)
    }

    func resumeAfterStall() {
        logs.writer.client.checkTimeouts()
        gate.updateCongestion(logs.state)
    }

    func flushQueuedBroadcasts() { logs.writer.releaseBroadcasts() }

    /// Sessions and waiting tasks retain the shard's components, which retain these.
    func close() {
        logs.local.take()?.close()
        unroutedRouter = nil
        committer.removeAll()
        requests.removeAll()
        holder.removeAll()
        presence.removeAll()
        drain.removeAll()
        relay.removeAll()
        sharedBacklogs.removeAll()
    }
}
