import Buffers
import Replication
import Sessions
import Topics

/// Decodes the session log's events for one shard, and passes each to its component. Confined to its shard.
final class EventDispatcher {
    let largeMessages = LargeMessages()

    private let roles: PersistenceRoles
    private let drain: QueueDrain
    private let queuedEvents: QueuedEventReporter
    private let sharedBacklogs: SharedBacklogMover
    private let ruleEvents: RuleEvents
    private let delivery: Delivery
    private let groups: SharedGroupDispatcher
    private let drops: DropReporter
    /// The following events refer to this message. It borrows from the events that are being handled.
    private var body = Bytes(start: nil, count: 0)
    private var decoded: FedMessage?

    init(
        _ roles: PersistenceRoles, drain: QueueDrain, queuedEvents: QueuedEventReporter,
        sharedBacklogs: SharedBacklogMover, ruleEvents: RuleEvents, delivery: Delivery, groups: SharedGroupDispatcher,
        drops: DropReporter
    ) {
        (self.roles, self.drain, self.queuedEvents, self.sharedBacklogs) = (roles, drain, queuedEvents, sharedBacklogs)
        (self.ruleEvents, self.delivery, self.groups, self.drops) = (ruleEvents, delivery, groups, drops)
    }

    private var logs: ShardLogs { roles.logs }
    private var holder: SessionHolder { roles.holder }
    private var counters: ShardCounters { logs.context.counters }

    func run(_ events: Bytes) {
        defer { (body, decoded) = (Bytes(start: nil, count: 0), nil) }
        var input = StoredReader(events)
        while !input.isAtEnd {
            guard let event = ShardEvent(&input) else {
                return logs.context.lines.log(.error, "Cannot read an event of the session log.")
            }
            handle(event)
        }
    }

    private func message(_ note: QueueNote) -> FedMessage? {
        if decoded == nil {
            decoded = FedMessage(
                body, note, withPublisher: ruleEvents.needsPublisher, sharing: largeMessages)
        }
        return decoded
    }

    private static func reason(_ code: UInt8) -> DropReason { DropReason(rawValue: Int(code)) ?? .sessionReplaced }

    private func handle(_ event: ShardEvent) {
        switch event {
        case .body(let bytes): (body, decoded) = (bytes, nil)
        case .deliver(let epoch, let connection, let position, let note):
            guard let session = holder.sessions[epoch], let held = HeldSession.of(session) else { return }
            guard let fed = message(note) else {
                counters.storageLost.add(1)
                return roles.sender.acknowledged(position, of: held)
            }
            guard session.connection != nil else {
                return queuedEvents.receive(
                    fed, note, position: position, connection: connection, for: session, held)
            }
            roles.sender.receive(fed.queued(note), position: position, connection: connection, for: session, held)
        case .counts(let epoch, let unfed, let enqueued, let dropped):
            if dropped > 0 { drops.droppedInLog(Int(dropped), of: holder.sessions[epoch]) }
            guard let session = holder.sessions[epoch], let held = HeldSession.of(session) else {
                guard let clientID = holder.expiredUncounted.removeValue(forKey: epoch) else { return }
                return drops.sessionExpired(of: clientID, messages: Int(unfed))
            }
            (held.unfed, held.isCounted) = (Int(unfed), true)
            session.statistics.enqueued += Int(enqueued)
            if session.retainedBacklog.hasOthers { delivery.sendQueued(of: session) }
        case .confirmed(let batch):
            logs.holds.confirmedBatch = batch
            logs.writer.broadcasts.confirm(through: batch)
            logs.writer.releaseBroadcasts()
        case .unrouted(let batch): logs.holds.firstUnroutedBatch = batch
        case .members(let group, let members): groups.setStoredMembers(members, of: group)
        case .relayed(let client, let note):
            guard let queued = message(note)?.queued(note) else { return counters.storageLost.add(1) }
            roles.relay.receive(queued, for: String(decoding: client, as: UTF8.self))
        case .unsent(let epoch, let token, let position, let note):
            sharedBacklogs.receive(message(note), note, position: position, epoch: epoch, token: token)
        case .unsentEnd(let epoch, let token, let next):
            sharedBacklogs.endStep(next: next, epoch: epoch, token: token)
        case .granted(let epoch, let image): holder.granted(epoch: epoch, image)
        case .grantedDelayed(let value):
            if let delayed = DelayedRecord.decode(value) {
                logs.node.delayed.restore([delayed])
            } else {
                counters.storageLost.add(1)
            }
        case .revoked(let epoch, let client): holder.revoked(epoch: epoch, client: client)
        case .wanted(let epoch, let client, let asker, let isCleanStart, let isAccepted):
            holder.wanted(epoch: epoch, client: client, by: asker, isCleanStart: isCleanStart, isAccepted: isAccepted)
        case .refused(let client, let refusal, let epoch, let isHolderUp):
            roles.requests.refused(
                String(decoding: client, as: UTF8.self), refusal, epoch: epoch, isHolderUp: isHolderUp)
        case .dropped(let epoch, let client, let note):
            guard let queued = message(note)?.queued(note) else {
                return drops.droppedInLog(1, of: holder.sessions[epoch])
            }
            guard let session = holder.sessions[epoch] else {
                return drops.dropped(
                    queued, clientID: String(decoding: client, as: UTF8.self), reason: .queueFull)
            }
            drops.dropped(queued, session: session, reason: .queueFull)
        case .drain(let epoch, let client, let reason, let position, let note, let wasSent):
            drain.add(
                .init(
                    epoch: epoch, clientID: String(decoding: client, as: UTF8.self), reason: Self.reason(reason),
                    position: position,
                    note: note, wasSent: wasSent, message: message(note)))
        case .unassigned(let name, let copies):
            guard var stored = StoredMessageCodec.decode(body) else { return }
            stored.traits.copies = copies
            let group = SharedFilter("$share/" + String(decoding: name, as: UTF8.self)).flatMap(
                logs.node.router.sharedGroup)
            groups.reroute(stored.makeMessage(), to: group?.withoutStored)
        case .discarded(let count, let reason): counters.countDropped(Self.reason(reason), Int(count))
        case .welcomed:
            holder.welcomed()
            roles.requests.askAgain()
        case .fenced:
            holder.fenced()
            drain.removeAll()
            logs.holds.abandonUnconfirmed(through: logs.writer.lastBatch)
            roles.committer.abandonQueuedBroadcasts()
        }
    }
}
