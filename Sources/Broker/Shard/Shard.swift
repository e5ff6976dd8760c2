import Access
import Buffers
import Glibc
import HeapModule
import Logging
import RuleEngine

/// One thread, one event loop, and everything that its connections need.
///
/// `@unchecked Sendable`: all properties belong to the thread that runs the tick, which is what "the shard's thread" means everywhere: the loop's,
/// or one that stands in for it while it sleeps. Other threads reach a shard only through its ``Mailbox``, `wake` and `standIn`.
final class Shard: @unchecked Sendable {
    let index: Int
    /// The owner: it joins the shard's thread before it goes.
    unowned(unsafe) let node: BrokerNode
    /// Of the node, in the identities of messages.
    private let nodeIdentity: UInt64
    let router: Router
    let mailbox = Mailbox()
    let counters = ShardCounters()
    /// Confined to the shard, as what follows: an operator may change some of them.
    var settings: MQTTZone
    let logger: Logger
    /// For lines that clients can cause.
    var lines: LogThrottle { node.lines }

    var cache = RouteCache()
    /// By shard number; the own one is never used.
    var outboxes: [Outbox] = []
    var usedOutboxes: UInt64 = 0
    /// Shards whose mailbox is above its mark.
    var congestedShards: UInt64 = 0
    /// Congested nodes whose links have twice what they should: publishers do not finish what they have begun, since they may be many.
    var overfullNodes: UInt64 = 0
    /// Nil without a mesh. Set before the thread starts.
    var links: ShardLinks? {
        didSet { uncountedLinks = links.map { Unmanaged.passUnretained($0) } }
    }
    /// The same for the message path, without counting references; held by ``links``.
    private(set) var uncountedLinks: Unmanaged<ShardLinks>?
    var incoming: [OutputBuffer] = []
    var postponed: [(Shard) -> Void] = []

    private(set) var dirty: [Connection] = []
    private var pool: [OutputBuffer] = []
    /// Publishers that are not read from until a congested shard, link or log has caught up.
    var paused: [Connection] = []
    /// Those of them that go on waiting, for a full sink.
    var pausedBySinks: [Connection] = []
    /// Clients that are ahead of their rates, and when to look at them again.
    var throttled: [Connection] = []
    var throttledUntil: Int64 = 0

    /// Monotonic milliseconds, read once per tick.
    private(set) var now: Int64 = 0
    /// Wall clock in milliseconds since 1970, read once per tick.
    private(set) var wall: Int64 = 0
    /// Of the rules of access control, read once per tick; 0, which fits nothing, while each decision is to be told.
    private(set) var accessGeneration: UInt64 = 0
    /// Makes the loop's thread take the mailbox; callable from any thread.
    var wake: @Sendable () -> Void = {}
    /// Takes the mailbox and ends the tick on the calling thread, another shard's; false when the loop's thread has to be woken for that.
    var standIn: @Sendable () -> Bool = { false }
    /// The thread of this tick is the loop's own, and sleeps more than it works.
    var hasSpareTime = false

    var sessions: [ObjectIdentifier: Session] = [:]
    /// Connections whose client has not taken what is theirs: looked at until it has.
    var stalled: [Connection] = []
    var unfinished = UnfinishedConnections()
    var nextRetry: Int64 = 0
    var nextReleaseCheck: Int64 = 0
    /// Sessions on their way here: what came for them meanwhile.
    var arriving: [ObjectIdentifier: Arrival] = [:]
    /// The turn of the last session that something came for while it was on its way here.
    var lastArrival: UInt64 = 0
    /// The turn of the first one of those that are still on their way; `.max` without any.
    var firstArrival: UInt64 { arriving.values.lazy.map(\.turn).min() ?? .max }
    /// Sessions that have left in name, while mail by old routes may still come.
    var leaving: [ObjectIdentifier: Departure] = [:]
    var connections: Set<Connection> = []
    let keepAlive: DeadlineWheel
    var absences = Heap<Absence>()
    /// Messages that rules published during the current publish: they follow it.
    var republished: [Message] = []
    /// Those among them that were made of messages of rules.
    var followingCount = 0
    let rules: RuleStage
    var sticky: [ObjectIdentifier: StickyChoice] = [:]
    var random = RandomSource.system
    /// Nil without rules of `rewrite`. Set before the thread starts.
    var rewriter: TopicRewriter? {
        didSet { rewritesPublishes = rewriter?.rewritesPublishes ?? false }
    }
    private(set) var rewritesPublishes = false
    private var idCounter: UInt64
    private var nextSessionNumber: UInt64 = 0
    private(set) var isDraining = false
    /// Nil where nothing is kept on disk.
    var durable: DurableStage?
    /// Something of the current publish is on its way to the log: its acknowledgement waits.
    var isStorageTouched = false
    /// What would have to be stored is refused at the moment; read once per tick.
    var isStorageRefusing = false
    /// Publishers of what has to be stored wait for the disk; read behind commits.
    var isLogBehind = false

    init(index: Int, node: BrokerNode, router: Router, settings: MQTTZone, rules: RuleStage, logger: Logger) {
        self.index = index
        self.node = node
        nodeIdentity = node.identity
        self.router = router
        self.settings = settings
        self.rules = rules
        self.logger = logger
        idCounter = UInt64.random(in: 0..<(1 << 24))
        keepAlive = DeadlineWheel(now: MonotonicClock.milliseconds)
        readClock()
        clockLead = wall - now
    }

    deinit {
        // Those that are kept and their subscriptions hold each other.
        for session in sessions.values { session.removeAllSubscriptions() }
        cache.deallocate()
    }

    func prepareOutboxes(count: Int) { outboxes = (0..<count).map { _ in Outbox() } }

    // MARK: The tick

    /// Reads the clock; the first thing that a loop does when it wakes.
    @inline(__always)
    func readClock() {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        now = Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000
        rules.context.uptimeNanoseconds = Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
        clock_gettime(CLOCK_REALTIME, &time)
        wall = Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000
        rules.context.nowNanoseconds = Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
        if let access = node.access { accessGeneration = rules.wantsAuthorization ? 0 : access.generation }
    }

    /// Everything that was gathered during a tick leaves: one write per session, one mail per shard, one hand-over per
    /// sink. Wills and rules may gather more meanwhile, so it goes round until nothing is left.
    func endTick() {
        if let durable {
            durable.release()
            isStorageRefusing = durable.refuses
            if !isStorageRefusing { durable.endOverdraft() }
        }
        repeat {
            // Rules on events of clients and deliveries have no publish that theirs could follow.
            if !republished.isEmpty { publishRepublished() }
            // The log before the mail: what other shards do with it comes later there.
            if let durable {
                if rules.storesRows { rules.storeRows(in: durable) }
                durable.settle()
            }
            // Mail before answers: who has been answered can count on what other shards do from now on.
            postOutboxes()
            links?.post()
            var position = 0
            while position < dirty.count {
                dirty[position].flush()
                position += 1
            }
            dirty.removeAll(keepingCapacity: true)
        } while usedOutboxes != 0 || !republished.isEmpty || (durable.map { $0.isUnsettled } ?? false)
            || (links.map { $0.isUsed } ?? false)
        if let durable {
            durable.endRelays()
            durable.awaitLog()
            isLogBehind = durable.store.log.isBehind
        }
        rules.endTick(now: now)
        if hasPaused { resumePaused() }
        if !throttled.isEmpty { resumeThrottled() }
    }

    /// Twice a second: keep alives, session ends, delayed wills.
    func timerTick() {
        keepAlive.advance(to: now) { connection in connection.checkDeadline() }
        followClock()
        endAbsences()
        passOnLeftovers()
        cacheSweepCountdown -= 1
        if cacheSweepCountdown <= 0 {
            cacheSweepCountdown = 10
            cache.sweep(router: router)
            if !sticky.isEmpty {
                let reachable = router.reachableNodes.load(ordering: .relaxed)
                sticky = sticky.filter { $0.value.isUsable(reachable: reachable) }
            }
        }
        if settings.retryInterval != .max || settings.awaitReleaseTimeout != .max { checkExchanges() }
        checkStalled()
        for connection in unfinished.sweep(now: now) { connection.endAbandoned() }
        rules.reportFailures(now: now)
        if index == 0 {
            sweepRetained()
            publishDelayed()
            node.peaks.note(node.gauges)
            node.boundsReport.tick(self)
            node.systemTopics.tick(self)
            node.reportAccess()
            node.links?.timerTick(now: now)
            node.retained.sweepTombstones(wall: wall) { forgetRetainedDeletion($0) }
        }
    }

    /// Retained messages that one turn of the loop removes; the next turn goes on.
    private static let sweepSize = 500

    private func sweepRetained() {
        let removed = node.retained.removeExpired(now: wall, most: Self.sweepSize) { topic in
            persistRetainedRemoval(topic, nil, wasThere: true)
        }
        counters.retainedExpired.add(removed)
        if removed == Self.sweepSize { execute { $0.sweepRetained() } }
    }
    private var cacheSweepCountdown = 10
    /// What the system's clock was ahead of the monotonic one at the last look, in milliseconds.
    var clockLead: Int64 = 0

    @inline(__always)
    func markDirty(_ connection: Connection) {
        guard !connection.isDirty else { return }
        connection.isDirty = true
        dirty.append(connection)
    }

    // MARK: Buffers

    @inline(__always)
    func takeBuffer() -> OutputBuffer { pool.popLast() ?? OutputBuffer(capacity: 1024) }

    /// Keeps up to 256 buffers of ordinary size for the next sessions that write.
    func giveBack(_ buffer: OutputBuffer) {
        buffer.removeAll()
        if pool.count < 256, buffer.capacity <= 64 * 1024 { pool.append(buffer) }
    }

    // MARK: Identities

    @inline(__always)
    func nextMessageID() -> MessageID {
        idCounter &+= 1
        return MessageID(wall: wall, node: nodeIdentity, shard: index, number: idCounter)
    }

    func nextSessionID() -> UInt64 {
        nextSessionNumber += 1
        return UInt64(index + 1) << 48 | nextSessionNumber
    }

    func beginDraining() { isDraining = true }

    /// Its thread has ended: lets go of the connections, which hold it.
    func end() {
        durable?.close()
        durable = nil
        (dirty, paused, pausedBySinks, throttled, stalled) = ([], [], [], [], [])
        postponed = []
        unfinished = UnfinishedConnections()
        mailbox.discard()
        keepAlive.removeAll()
        connections = []
    }
}
