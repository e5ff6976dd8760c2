import Access
import Buffers

/// One shard's side of persistent and cross-node sessions, and the only implementation of ``SessionPersistence`` and
/// ``NodeForwarding``. The code in this folder reaches the shard's components through the members here.
///
/// `@unchecked Sendable`: confined to its shard. Other threads use only ``execute(_:)``, ``wake()`` and ``mailbox``.
final class PersistentShard: @unchecked Sendable {
    let context: ShardContext
    let mailbox: Mailbox
    /// Outlives the shard's thread.
    unowned(unsafe) let node: PersistentNode
    /// The owner. Set before the first tick.
    unowned(unsafe) var core: Shard!

    /// Nil without storage. Set before the first tick, like the next.
    var durable: DurableStage?
    /// Nil without a mesh.
    var links: ShardLinks? {
        didSet { unretainedLinks = links.map { Unmanaged.passUnretained($0) } }
    }
    /// Owned by ``links``. [ADR-0016]
    private(set) var unretainedLinks: Unmanaged<ShardLinks>?
    /// Writers whose queue is checked again shortly, because a session merge is pending.
    var scheduledRetries: Set<ObjectIdentifier> = []

    private let scheduler: TaskScheduler
    private var accumulated: StorageEffect = []

    init(context: ShardContext, node: PersistentNode, mailbox: Mailbox, wakeTimer: WakeTimer) {
        self.context = context
        self.node = node
        self.mailbox = mailbox
        scheduler = TaskScheduler(mailbox: mailbox, wakeTimer: wakeTimer)
    }

    var index: Int { context.index }
    var now: Int64 { context.now }
    var wall: Int64 { context.wall }
    var counters: ShardCounters { context.counters }
    var settings: MQTTZone { context.settings }
    var lines: LogThrottle { context.lines }
    var congestion: Congestion { context.congestion }
    var router: Router { node.router }
    var rules: RuleStage { core.rules }
    var sessions: SessionTable { core.sessions }
    var otherShards: UInt64 { UInt64.max >> UInt64(64 - context.shardCount) & ~(1 << UInt64(index)) }

    // MARK: Storage effects

    /// Adds to the result of the enclosing ``effect(of:)``.
    @inline(__always)
    func note(_ effect: StorageEffect) { accumulated.formUnion(effect) }

    /// What `body` has written or failed to write. Calls may nest.
    @inline(__always)
    func effect(of body: () -> Void) -> StorageEffect {
        let outer = accumulated
        accumulated = []
        body()
        defer { accumulated.formUnion(outer) }
        return accumulated
    }

    // MARK: Tasks

    func execute(_ task: @escaping @Sendable (PersistentShard) -> Void) {
        scheduler.execute { [unowned self] in task(self) }
    }

    /// Runs a task on another shard, in order with the messages sent there, or at once on this one.
    func send(to shard: Int, _ task: @escaping @Sendable (PersistentShard) -> Void) {
        core.outboxes.send(to: shard) { [unowned peer = node.shards[shard]] in task(peer) }
    }

    func postpone(_ task: @escaping (PersistentShard) -> Void) { core.scheduler.postpone { task(self) } }
    func wake() { scheduler.wake() }
    func wakeSoon() { scheduler.wakeSoon() }

    // MARK: Dropped messages

    func dropped(_ stored: StoredMessageCodec.Decoded, _ note: StoredNote, session: Session, reason: DropReason) {
        let delivery = DeliveryTraits(
            qos: note.qos, isRetained: note.isRetained, identifier: stored.target?.identifiers.first ?? note.identifier)
        withView(of: stored, needsPublisher: rules.wantsDeliveryDropped) {
            core.drops.dropped($0, as: delivery, session: session, reason: reason)
        }
    }

    func dropped(stored: StoredMessageCodec.Decoded, reason: MessageDropReason) {
        withView(of: stored, needsPublisher: rules.wantsDropped) { core.drops.dropped($0, reason: reason) }
    }

    private func withView(of stored: StoredMessageCodec.Decoded, needsPublisher: Bool, _ body: (MessageView) -> Void) {
        let publisher = needsPublisher ? stored.makePublisher() : nil
        var view = stored.view
        view.publisher = publisher
        withExtendedLifetime(publisher) { body(view) }
    }
}
