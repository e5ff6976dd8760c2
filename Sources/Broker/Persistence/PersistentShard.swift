import Replication
import Storage

/// Passes the events of a shard's loop to its ``PersistenceRoles``, and owns the components that only such events drive. It is
/// built last, and no other component of the shard calls it.
///
/// `@unchecked Sendable`: confined to its shard. Other shards only name it in tasks that run on this one.
final class PersistentShard: @unchecked Sendable {
    let roles: PersistenceRoles
    let dispatcher: EventDispatcher
    let scheduler: TaskScheduler

    private let logs: ShardLogs
    private let ruleEvents: RuleEvents
    private let routes: RouteResolver
    private let connections: ConnectionTable
    private let connects: ConnectHandler
    private let drain: QueueDrain
    private let queuedEvents: QueuedEventReporter
    private let sharedBacklogs: SharedBacklogMover
    private let leaderLoss: LeaderLoss
    /// Only the first shard has one, and only if the node has a WAL.
    private var unroutedRouter: UnroutedRouter?
    /// The last tick found the node in this state.
    private var service = (isServed: false, hasPeers: false)

    init(
        _ roles: PersistenceRoles, sharedBacklogs: SharedBacklogMover, rules: RuleStage, routes: RouteResolver,
        admission: PublishAdmission, pipeline: PublishPipeline, delivery: Delivery, groups: SharedGroupDispatcher,
        drops: DropReporter, sessions: SessionTable, connections: ConnectionTable, connects: ConnectHandler,
        scheduler: TaskScheduler
    ) {
        (self.roles, logs, self.sharedBacklogs, ruleEvents) = (roles, roles.logs, sharedBacklogs, rules.events)
        (self.routes, self.connections, self.connects, self.scheduler) = (routes, connections, connects, scheduler)
        drain = QueueDrain(
            logs, events: ruleEvents, admission: admission, groups: groups, drops: drops, scheduler: scheduler)
        queuedEvents = QueuedEventReporter(
            logs, holder: roles.holder, sessions: sessions, rules: rules, admission: admission, pipeline: pipeline)
        leaderLoss = LeaderLoss(
            holder: roles.holder, sessions: sessions, connections: connections, context: logs.context)
        dispatcher = EventDispatcher(
            roles, drain: drain, queuedEvents: queuedEvents, sharedBacklogs: sharedBacklogs, ruleEvents: ruleEvents,
            delivery: delivery, groups: groups, drops: drops)
    }

    /// Gives the shard the node's own WAL. Call it before the shard runs.
    func open(_ store: DurableStore, unrouted: UnroutedQueue) {
        logs.local = LocalWrites(store: store, context: logs.context) { [mailbox = scheduler.mailbox] in mailbox.wake()
        }
        guard logs.context.index == 0 else { return }
        unroutedRouter = UnroutedRouter(unrouted, roles: roles, routes: routes, scheduler: scheduler)
    }

    /// See ``ConnectHandler/refuseWaiting(among:)``. Callable from any thread.
    func refuseWaitingConnects() {
        scheduler.execute { [unowned self] in connects.refuseWaiting(among: connections.all) }
    }

    /// Another node has reported these clients as gone; see ``LoneEnds``. Any thread may call it.
    func repeatStarts(of hashes: Set<UInt64>) {
        scheduler.execute { [unowned self] in roles.presence.repeatStarts(of: hashes) }
    }

    func finishTick() {
        roles.committer.finishTick()
        roles.presence.finishTick()
        let state = logs.state
        roles.gate.updateCongestion(state)
        logs.node.noteDropListeners(ruleEvents.wantsDeliveryDropped)
        logs.writer.reportsQueued = ruleEvents.wantsQueued
        if unroutedRouter != nil, roles.gate.canRouteUnrouted, !state.isBehind { unroutedRouter?.schedule() }
        roles.committer.arrangeWake(state)
        if exchange(&service, with: (state.isServed, state.hasPeers)) != service {
            scheduler.resume { [unowned self] in reconcile() }
        }
    }

    /// Brings the log in line with the connections that the shard has: after a start, an election, a join, a leave or a
    /// recovery, and for the clients that a node without peers has accepted.
    private func reconcile() {
        roles.holder.followCluster()
        roles.holder.registerSessions()
        roles.presence.resume()
    }

    func timerTick() {
        unroutedRouter?.timerTick()
        roles.holder.unverified.runIfVerified()
        reconcile()
        leaderLoss.timerTick(logs.state, isUnfit: logs.node.isUnfit)
        drain.timerTick()
        queuedEvents.timerTick()
        roles.relay.timerTick()
        sharedBacklogs.timerTick()
        dispatcher.largeMessages.sweep()
        if logs.state.isUnavailable { roles.committer.abandonQueuedBroadcasts() }
        if let broadcasts = logs.writer.client.broadcasts { logs.writer.broadcasts.adopt(broadcasts) }
        logs.node.setMemoryLimit(logs.context.settings.totalQueueBytes)
    }

    /// Call it at the start of a tick that follows a stall, since the shard's view of the session log may be stale.
    func resumeAfterStall() {
        logs.writer.client.checkTimeouts()
        roles.gate.updateCongestion(logs.state)
    }

    /// The node is stopping, so the queued broadcasts cannot wait for their turn.
    func flushQueuedBroadcasts() { logs.writer.releaseBroadcasts() }

    /// Sessions and waiting tasks retain the shard's components, which retain these.
    func close() {
        logs.local.take()?.close()
        unroutedRouter = nil
        roles.committer.removeAll()
        roles.requests.removeAll()
        roles.holder.removeAll()
        roles.presence.removeAll()
        drain.removeAll()
        roles.relay.removeAll()
        sharedBacklogs.removeAll()
    }
}
