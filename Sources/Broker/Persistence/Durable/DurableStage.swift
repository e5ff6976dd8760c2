import Buffers
import DequeModule
import Logging
import Storage

/// A shard's side of the store: encodes during the tick, commits at its end, and keeps back what may not leave before.
///
/// What a connection has written while something of its own was on the way to the log stays in a ``TickHold`` until the
/// log has it: PUBACK, PUBREC, PUBCOMP, SUBACK, CONNACK, and the messages of persistent sessions. Messages for sessions on
/// other shards go by mail; at the end of the tick these shards are asked up to where the log must have come. [ADR-0009]
///
/// Confined to the shard's thread. Encoding stands here, exchanges, commits and holds in the extensions.
final class DurableStage {
    let store: DurableStore
    let batch: StoreBatch
    let reader: StoreReader
    unowned(unsafe) let shard: PersistentShard
    let waiter: LogWaiter
    let writesNow: Bool

    /// Bytes that were stored although the log takes none, since it last did.
    private var overdraft = 0
    /// A part of what the log keeps free, which is there for all shards.
    private lazy var mostOverdraft = store.log.options.reserveBytes / (4 * max(1, shard.context.shardCount))

    /// Of a batch that grows in the middle of a turn: it is committed then.
    static let commitBytes = 1 << 20

    /// The message whose record is open for more targets.
    var open: MessageID?
    /// Removals must not come between the targets of a message.
    private var removals: [(queue: StoredQueue, position: UInt64)] = []

    /// Shards that clients of this one have sent something in this tick that is stored there.
    var awaited: UInt64 = 0
    /// Clients of this shard have sent something in this tick to sessions that are still on their way here.
    var hasParked = false
    /// The same of other nodes, by slot.
    var awaitedNodes: UInt64 = 0
    /// Shards to which mail was sent on in this tick, because its session has moved.
    var relayed: UInt64 = 0
    /// The same of other nodes.
    var relayedNodes: UInt64 = 0
    /// Shards that have asked for what sessions on their way here are to store, in the order in which they did; so many have been looked at.
    var requests: [HoldRequest] = []
    var seenRequests = 0
    /// Shards that are answered once the relays that they wait for are over.
    var relayedRequests: [HoldRequest] = []
    var relays: [HoldRelay] = []
    /// Those of this tick.
    var newRelays: [UInt64] = []
    var exchanges: [PendingExchange] = []
    var completions: [(Bool) -> Void] = []
    /// Delayed messages are to be published as soon as the log has what was chosen for them.
    var isPlacing = false
    /// Exchanges that completions have brought to their end.
    var ended: [UInt64] = []
    /// Holds and relays whose node was lost: what they wait for is stored another way, with the next hold.
    var dependents: [UInt64] = []
    /// The next hold is of something that could not be stored.
    var refusesHold = false
    /// Other nodes that wait until the log has what they sent.
    var nodeAnswers: [NodeAnswer] = []
    /// By node: messages that waited for it on this shard when this node ended.
    var nodeQueues: [String: [StoredQueue]] = [:]
    /// To be passed on as soon as others can take it.
    var leftovers: [Leftovers] = []
    /// Queues whose messages are still to be reported as dropped, oldest first.
    var discarded: Deque<DiscardedQueue> = []
    /// Queues of removed nodes that the previous run did not report to the end.
    var removedNodeQueues: [StoredQueue] = []
    /// The log must have come this far for what was done since the last hold was made.
    var required: UInt64 = 0
    var current = TickHold(token: 0, sequence: 0, awaited: 0)
    var holds: Deque<TickHold> = []
    /// What they wait for is in the batch.
    var committing: [TickHold] = []
    var lastToken: UInt64 = 0
    /// Something could not be stored in this tick, which other shards are told.
    var refusedTick = false
    var ledger: StoredQueue?
    /// Exchange → its positions in the ledger.
    var ledgerPositions: [UInt64: [UInt64]] = [:]
    /// To be run once the log has come so far; in order.
    var logged: [(sequence: UInt64, body: () -> Void)] = []
    /// Connections whose next message is not written yet.
    var retries: [PacketWriter] = []

    init(store: DurableStore, shard: PersistentShard) {
        self.store = store
        self.shard = shard
        batch = store.makeBatch()
        reader = StoreReader(store)
        writesNow = store.log.options.durability == .process
        waiter = LogWaiter { [unowned shard] in shard.wake() }
        store.log.register(waiter)
    }

    func close() { store.log.unregister(waiter) }

    /// Whether content is refused at the moment.
    @inline(__always)
    var refuses: Bool { !store.log.admission.isEmpty }

    // MARK: Encoding

    /// Appends a message to a session's queue.
    /// - Returns: its position; nil when the store takes nothing at the moment.
    func append(
        _ view: MessageView, qos: UInt8, isRetained: Bool, identifiers: SubscriptionIdentifiers, session: Session,
        durable: DurableSession
    ) -> UInt64? {
        shard.note(.written)
        if open != view.id { boundBatch() }
        let note = StoredNote(qos: qos, isRetained: isRetained, identifiers: identifiers)
        do throws(StorageError) {
            if note.isExtended {
                closeOpen()
                let target = Self.makeExtension(identifiers, session: session)
                try beginMessage { StoredMessageCodec.append(view, extension: target, to: $0) }
                defer { batch.endMessage() }
                enterLedger(view)
                return batch.addTarget(durable.queue, note: note.rawValue)
            }
            if open != view.id {
                closeOpen()
                try beginMessage { StoredMessageCodec.append(view, to: $0) }
                open = view.id
                enterLedger(view)
            }
            return batch.addTarget(durable.queue, note: note.rawValue)
        } catch {
            refuse(error)
            return nil
        }
    }

    /// Before a message's record: one message may have many copies of its own, and only what is committed counts for the log's bound.
    func boundBatch() {
        guard batch.byteCount > Self.commitBytes else { return }
        commit(writesNow: false)
        shard.congestion.isLogBehind = store.log.isBehind
    }

    /// Begins a message's record. Publishers are refused before anybody has a message; one that was let in is stored for all whom it goes to,
    /// though the log may have become full meanwhile: sent again it would come twice to some.
    func beginMessage(_ body: (OutputBuffer) -> Void) throws(StorageError) {
        let (isFull, before) = (refuses, batch.byteCount)
        try batch.beginMessage(isLetIn: overdraft < mostOverdraft, body)
        if isFull { overdraft += batch.byteCount - before }
    }

    /// The log takes content.
    func endOverdraft() { overdraft = 0 }

    static func makeExtension(_ identifiers: SubscriptionIdentifiers, session: Session) -> TargetExtension {
        var target = TargetExtension()
        if identifiers.first != 0 { target.identifiers = [identifiers.first] + (identifiers.others ?? []) }
        if identifiers.sharedGroup != 0 {
            target.sharedFilter = session.membership(in: identifiers.sharedGroup).map { Array($0.filter.utf8) } ?? []
        }
        return target
    }

    func remove(_ position: UInt64, from queue: StoredQueue) {
        if open == nil { batch.remove(position, from: queue) } else { removals.append((queue, position)) }
    }

    /// For records that are no messages: none is open behind this call.
    func closeOpen() {
        guard open != nil else { return }
        open = nil
        batch.endMessage()
        for removal in removals { batch.remove(removal.position, from: removal.queue) }
        removals.removeAll(keepingCapacity: true)
    }

    /// A part of a message, or what a message needs: its publisher is to hear of it, on whatever shard that is.
    func refuse(_ error: StorageError) {
        refusedTick = true
        shard.note([.written, .refused])
        countRefusal(error)
    }

    /// What the caller tells the one client whom it concerns.
    func countRefusal(_ error: StorageError) {
        shard.counters.storageRefused.add(1)
        if case .tooLarge = error { shard.lines.log(.error, "A record is too large to be stored.") }
    }

}
