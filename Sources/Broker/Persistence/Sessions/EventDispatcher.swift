import Buffers
import Replication
import Sessions
import Topics

/// Decodes the session log's events for one shard, and passes each to its component. Confined to its shard.
struct EventDispatcher {
    private let side: PersistentShard
    private var body = Bytes(start: nil, count: 0)
    private var decoded: FedMessage?

    static func run(_ events: Bytes, on side: PersistentShard) {
        var (dispatcher, input) = (EventDispatcher(side: side), StoredReader(events))
        while !input.isAtEnd {
            guard let event = ShardEvent(&input) else {
                return side.logs.context.lines.log(.error, "Cannot read an event of the session log.")
            }
            dispatcher.handle(event)
        }
    }

    private init(side: PersistentShard) { self.side = side }

    private mutating func message(_ note: QueueNote) -> FedMessage? {
        if decoded == nil {
            decoded = FedMessage(
                body, note, withPublisher: side.logs.shard.rules.events.needsPublisher, sharing: side.largeMessages)
        }
        return decoded
    }

    private static func reason(_ code: UInt8) -> DropReason { DropReason(rawValue: Int(code)) ?? .sessionReplaced }

    private mutating func handle(_ event: ShardEvent) {
        let (holder, shard): (SessionHolder, Shard) = (side.holder, side.logs.shard)
        switch event {
        case .body(let bytes): (body, decoded) = (bytes, nil)
        case .deliver(let epoch, let connection, let position, let note):
            guard let session = holder.sessions[epoch], let held = HeldSession.of(session) else { return }
            guard let fed = message(note) else {
                shard.counters.storageLost.add(1)
                return side.sender.acknowledged(position, of: held)
            }
            guard session.connection != nil else {
                return side.queuedEvents.receive(
                    fed, note, position: position, connection: connection, for: session, held)
            }
            side.sender.receive(fed.queued(note), position: position, connection: connection, for: session, held)
        case .counts(let epoch, let unfed, let enqueued, let dropped):
            if dropped > 0 { shard.drops.droppedInLog(Int(dropped), of: holder.sessions[epoch]) }
            guard let session = holder.sessions[epoch], let held = HeldSession.of(session) else { return }
            held.unfed = Int(unfed)
            session.statistics.enqueued += Int(enqueued)
            if session.retainedBacklog.hasOthers { shard.delivery.sendQueued(of: session) }
        case .confirmed(let batch):
            side.logs.holds.confirmedBatch = batch
            side.logs.writer.broadcasts.confirm(through: batch)
            side.logs.writer.releaseBroadcasts()
        case .unrouted(let batch): side.logs.holds.firstUnroutedBatch = batch
        case .members(let group, let members): shard.groups.setStoredMembers(members, of: group)
        case .relayed(let client, let note):
            guard let queued = message(note)?.queued(note) else { return shard.counters.storageLost.add(1) }
            side.relay.receive(queued, for: String(decoding: client, as: UTF8.self))
        case .unsent(let epoch, let token, let position, let note):
            side.sharedBacklogs.receive(message(note), note, position: position, epoch: epoch, token: token)
        case .unsentEnd(let epoch, let token, let next):
            side.sharedBacklogs.endStep(next: next, epoch: epoch, token: token)
        case .granted(let epoch, let image): holder.granted(epoch: epoch, image)
        case .grantedDelayed(let value):
            if let delayed = DelayedRecord.decode(value) {
                side.logs.node.delayed.restore([delayed])
            } else {
                shard.counters.storageLost.add(1)
            }
        case .revoked(let epoch, let client): holder.revoked(epoch: epoch, client: client)
        case .wanted(let epoch, let client, let asker, let isCleanStart, let isAccepted):
            holder.wanted(epoch: epoch, client: client, by: asker, isCleanStart: isCleanStart, isAccepted: isAccepted)
        case .refused(let client, let refusal, let epoch, let isHolderUp):
            side.requests.refused(
                String(decoding: client, as: UTF8.self), refusal, epoch: epoch, isHolderUp: isHolderUp)
        case .dropped(let epoch, let client, let note):
            guard let queued = message(note)?.queued(note) else {
                return shard.drops.droppedInLog(1, of: holder.sessions[epoch])
            }
            guard let session = holder.sessions[epoch] else {
                return shard.drops.dropped(
                    queued, clientID: String(decoding: client, as: UTF8.self), reason: .queueFull)
            }
            shard.drops.dropped(queued, session: session, reason: .queueFull)
        case .drain(let epoch, let client, let reason, let position, let note, let wasSent):
            side.drain.add(
                .init(
                    epoch: epoch, clientID: String(decoding: client, as: UTF8.self), reason: Self.reason(reason),
                    position: position,
                    note: note, wasSent: wasSent, message: message(note)))
        case .unassigned(let name):
            guard let message = StoredMessageCodec.decode(body)?.makeMessage() else { return }
            let group = SharedFilter("$share/" + String(decoding: name, as: UTF8.self)).flatMap(
                side.logs.node.router.sharedGroup)
            shard.groups.redispatch(message, to: group?.withoutStored)
        case .discarded(let count, let reason): shard.counters.countDropped(Self.reason(reason), Int(count))
        case .welcomed:
            holder.welcomed()
            side.requests.askAgain()
        case .fenced:
            holder.fenced()
            side.drain.removeAll()
            side.logs.holds.abandonUnconfirmed(through: side.logs.writer.lastBatch)
            side.committer.abandonQueuedBroadcasts()
        }
    }
}
