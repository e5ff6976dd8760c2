/// A shard's other components call these parts of its persistence, through the protocols of `Interfaces`. They are
/// built first, from the few components that need none of them. A shard without storage has none. [ADR-0028] [ADR-0031]
///
/// The message path calls a role only after it has tested a flag, such as ``Route/storedQoS``. Confined to its shard.
final class PersistenceRoles {
    let logs: ShardLogs
    let committer: TickCommitter
    let gate: StorageGate
    let sender: SessionSender
    let presence: PresenceOrder
    let requests: SessionRequests
    let relay: QueueRelay
    let holder: SessionHolder
    let inboundFlows: InboundFlowRecorder

    init(_ logs: ShardLogs, rules: RuleStage, drops: DropReporter, scheduler: TaskScheduler, outboxes: Outboxes) {
        self.logs = logs
        committer = TickCommitter(logs, rules: rules, scheduler: scheduler)
        gate = StorageGate(logs, rules: rules)
        sender = SessionSender(logs, events: rules.events, drops: drops)
        presence = PresenceOrder(logs, rules: rules, scheduler: scheduler)
        requests = SessionRequests(logs, presence: presence, scheduler: scheduler)
        relay = QueueRelay(logs)
        holder = SessionHolder(
            logs, requests: requests, sender: sender, relay: relay, presence: presence, committer: committer,
            rules: rules, scheduler: scheduler, outboxes: outboxes)
        inboundFlows = InboundFlowRecorder(logs, committer: committer, rules: rules)
    }

    /// Gives the roles their callers, which they do not retain. Call it before the first tick.
    func connect(delivery: Delivery, sessions: SessionTable, opener: SessionOpener, reporter: PresenceReporter) {
        sender.delivery = delivery
        holder.table = sessions
        (requests.opener, requests.table) = (opener, sessions)
        (presence.holder, presence.requests, presence.table, presence.reporter) = (holder, requests, sessions, reporter)
    }
}
