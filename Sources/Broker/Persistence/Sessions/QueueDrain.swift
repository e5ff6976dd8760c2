import DequeModule
import Sessions
import Topics

/// Disposes of the messages of ended sessions as the leader feeds them: those of shared groups go to other members, and
/// the rest are reported as dropped. Confined to its shard. [MQTT5 §4.8.2]
final class QueueDrain {
    struct Item {
        let epoch: UInt64
        let clientID: String
        let reason: DropReason
        let position: UInt64
        let note: QueueNote
        let wasSent: Bool
        /// Nil if it cannot be read.
        let message: FedMessage?
    }

    /// Milliseconds for which a queue's progress is remembered, since a new leader feeds it again.
    private static let memory: Int64 = 60_000

    private let logs: ShardLogs
    private let events: RuleEvents
    private let admission: PublishAdmission
    private let groups: SharedGroupDispatcher
    private let drops: DropReporter
    private let scheduler: TaskScheduler
    /// At most a window of each ended session.
    private var items: Deque<Item> = []
    private var progress: [UInt64: (next: UInt64, at: Int64)] = [:]

    init(
        _ logs: ShardLogs, events: RuleEvents, admission: PublishAdmission, groups: SharedGroupDispatcher,
        drops: DropReporter, scheduler: TaskScheduler
    ) {
        (self.logs, self.events, self.admission) = (logs, events, admission)
        (self.groups, self.drops, self.scheduler) = (groups, drops, scheduler)
    }

    func add(_ item: Item) {
        guard item.position >= progress[item.epoch]?.next ?? 0 else { return }
        progress[item.epoch] = (item.position + 1, logs.context.now)
        items.append(item)
        if items.count == 1 { run() }
    }

    /// A node with a newer generation feeds these under other epochs.
    func removeAll() { (items, progress) = ([], [:]) }

    func timerTick() {
        if !progress.isEmpty, items.isEmpty {
            progress = progress.filter { logs.context.now - $0.value.at < Self.memory }
        }
    }

    private func run() {
        while let item = items.first {
            // Like a publisher, this waits for a sink that is full. A full disk needs the room more.
            let demand = PublishAdmission.Demand(rules: events.sets[.deliveryDropped])
            if admission.obstacle(to: demand) != nil, !logs.writer.client.state.isDiskFull {
                return scheduler.postpone { [unowned self] in run() }
            }
            items.removeFirst()
            dispose(of: item)
            logs.writer.append(.acknowledge(epoch: item.epoch, item.position..<item.position + 1))
        }
    }

    private func dispose(of item: Item) {
        guard let fed = item.message else { return logs.context.counters.storageLost.add(1) }
        let shared = fed.target.flatMap { SharedFilter(String(decoding: $0.sharedFilter, as: UTF8.self)) }
        // The client may have a QoS 2 message that was sent. [MQTT-4.8.2-5]
        guard let shared, item.note.qos == 1 || !item.wasSent else {
            return drops.dropped(fed.queued(item.note), clientID: item.clientID, reason: item.reason)
        }
        guard fed.message.traits.expiresAt > logs.context.wall else {
            return drops.dropped(fed.queued(item.note), clientID: item.clientID, reason: .expired)
        }
        groups.redispatch(fed.message, to: logs.node.router.sharedGroup(shared))
    }
}
