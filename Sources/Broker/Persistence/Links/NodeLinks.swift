import Buffers
import Logging
import Mesh
import Synchronization

/// What this node tells the others and is told by them: routes, messages, retained topics.
///
/// `@unchecked Sendable`: `peers`, `members`, `outages`, `arrivals` and `inboxes` belong to the mesh's thread, the rest is
/// thread-safe or does not change. Outlives no shard: the mesh ends before the node goes.
final class NodeLinks: @unchecked Sendable {
    /// A node that can be reached.
    struct Peer {
        var peer: MeshPeer
        var node: RemoteNode
        var routes = PeerRoutes()
        /// The bytes of the last batch were none: a dump is asked for at the next comparison.
        var isDamaged = false
        /// All of its routes have come since it is up.
        var isBack = false
    }

    /// The time for which a node lacks this node's messages. It ends when the node has sent all its routes. [ADR-0068]
    struct Outage {
        /// The process that gets the held messages if it returns. Any other one only gets their topics.
        var incarnation: UInt64?
        /// Monotonic milliseconds. A first link before then belongs to an ordinary start or join, and disconnects nobody.
        var graceEnd = Int64.min
    }

    let mesh: any MeshLinks
    let exclusives: ExclusiveLinks
    let retainedSync: RetainedSync
    let services: NodeServices
    unowned(unsafe) let node: PersistentNode
    let router: Router
    let logger: Logger
    /// Bytes towards one node at which publishers are no longer read from.
    let highWaterMark: Int
    let routes: RouteAnnouncer
    let lostNodes: LostNodes
    let witness: OutageWitness
    /// The other members, by slot.
    var members: UInt64 = 0
    /// By slot.
    var outages: [Int: Outage] = [:]
    /// By slot, the last numbered batch that has arrived from each of the node's shards.
    var arrivals: [(incarnation: UInt64, lastNumbers: [Int: UInt64])] = Array(repeating: (0, [:]), count: 64)
    private let heldBytes = Guarded([Int](repeating: 0, count: 64))
    /// By slot.
    var peers: [Peer?] = Array(repeating: nil, count: 64)
    /// Names of the nodes whose routes are all known here.
    let current = Guarded<Set<String>>([])
    /// This holds the last batch of the lane `state` that each node has acknowledged, by slot.
    let acknowledgedState = Guarded<[Int: UInt64]>([:])
    let names = Guarded<[Int: String]>([:])
    /// By shard; what goes to its mailbox.
    var inboxes: [Outbox] = []
    /// Complete before the threads start; empty before.
    private(set) var shards: [ShardLinks] = []
    private let hasStarted = Atomic<Bool>(false)
    /// Nodes that have asked this one to wait.
    let pressedBy = Atomic<UInt64>(0)
    /// Nodes that this one has asked to wait.
    let pressing = Atomic<UInt64>(0)
    /// They hear of its changes in the order in which these were made.
    private let pressureOrder = Mutex(())
    /// Nodes that are up.
    let up = Atomic<UInt64>(0)
    /// Whether any node has been up since the start.
    let hasMetOthers = Atomic<Bool>(false)
    private let acknowledgements: UnsafeMutablePointer<Atomic<UInt64>>
    let rejected = Atomic<Int>(0)
    /// Milliseconds between comparisons of what others know of this node's routes.
    let comparisonInterval: Int64
    /// The housekeeper's thread.
    private var nextComparison: Int64 = 0
    private var nextRetainedRequest: Int64 = 0
    /// Whether the node had peers when the time of its sync was last recorded, and when that is due again.
    private var syncRecord: (hasPeers: Bool, dueAt: Int64)?
    /// Between the wall clock and the monotonic one, in milliseconds, when they were looked at last.
    private var clockOffset: Int64
    /// A node has gone down since retained topics were last compared with all nodes.
    private let hasLostPeer = Atomic<Bool>(false)

    init(
        mesh: any MeshLinks, services: NodeServices, node: PersistentNode, highWaterMark: Int, comparisonInterval: Int64
    ) {
        self.mesh = mesh
        exclusives = ExclusiveLinks(mesh: mesh, services: services)
        retainedSync = RetainedSync(conditions: services.conditions, time: services.runtime)
        self.services = services
        self.node = node
        router = node.router
        routes = RouteAnnouncer(mesh: mesh, time: services.runtime, timeouts: services.timeouts)
        lostNodes = LostNodes(router: node.router)
        witness = OutageWitness(mesh: mesh, time: services.runtime, timeouts: services.timeouts)
        logger = services.logger
        self.highWaterMark = highWaterMark
        self.comparisonInterval = comparisonInterval
        let time = services.runtime.read()
        clockOffset = time.wall - time.now
        acknowledgements = .allocate(capacity: 64)
        for slot in 0..<64 { (acknowledgements + slot).initialize(to: Atomic(0)) }
        exclusives.hub = self
    }

    deinit {
        acknowledgements.deinitialize(count: 64)
        acknowledgements.deallocate()
    }

    /// The shards are complete. Before their threads run.
    func begin(_ shards: [ShardLinks]) {
        self.shards = shards
        inboxes = shards.map { _ in Outbox() }

        hasStarted.store(true, ordering: .releasing)
    }

    /// Releases the shards, which retain this object. The mesh has ended.
    func end() { shards = [] }

    var isStarted: Bool { hasStarted.load(ordering: .acquiring) }

    /// The shards run, with all that they have kept: the other nodes may hear of it.
    func open() {
        mesh.own(.state, LinkLane(.state, self))
        mesh.own(.messages, LinkLane(.messages, self))
        mesh.own(.exclusives, exclusives)
    }

    // MARK: What waits for a node

    /// What the node in that slot is called, or was when it was last up.
    func name(of slot: Int) -> String { names.withLock { $0[slot] ?? "" } }

    /// Whether publishers to this node have to wait.
    func isCongested(_ slot: Int, above mark: Int) -> Bool {
        pressedBy.load(ordering: .relaxed) & 1 << UInt64(slot) != 0 || mesh.backlog(of: slot) > mark
    }

    /// The last batch of messages that has reached that node.
    func acknowledged(by slot: Int) -> UInt64 { acknowledgements[slot].load(ordering: .acquiring) }

    func setAcknowledged(_ number: UInt64, by slot: Int) {
        acknowledgements[slot].store(number, ordering: .releasing)
        if isStarted { for shard in shards { shard.acknowledged() } }
    }

    /// - Returns: the bytes that all shards hold for that node.
    @discardableResult
    func addHeldBytes(_ bytes: Int, for slot: Int) -> Int {
        heldBytes.withLock { held in
            held[slot] += bytes
            assert(held[slot] >= 0, "A shard releases only the bytes that it has added.")
            return held[slot]
        }
    }

    /// Nodes that were asked to wait may go on once all mailboxes are half empty. Any shard's thread.
    func relieve() {
        guard shards.allSatisfy({ $0.scheduler.mailbox.backlog.load(ordering: .relaxed) < Mailbox.highWaterMark / 2 })
        else {
            return
        }
        pressureOrder.withLock { _ in
            var slots = pressing.exchange(0, ordering: .acquiringAndReleasing)
            while slots != 0 {
                let slot = slots.trailingZeroBitCount
                slots &= slots &- 1
                _ = mesh.post(MessageBatch.pressure(false), to: slot, lane: .messages)
            }
        }
    }

    /// Asks a node to wait when a mailbox is full, since what is here can't be sent back. Any mailbox: shards pass on what they get.
    func pressIfFull(_ slot: Int) {
        guard shards.contains(where: { $0.scheduler.mailbox.backlog.load(ordering: .relaxed) > Mailbox.highWaterMark })
        else {
            return
        }
        let bit: UInt64 = 1 << UInt64(slot)
        pressureOrder.withLock { _ in
            guard pressing.bitwiseOr(bit, ordering: .acquiringAndReleasing).oldValue & bit == 0 else { return }
            _ = mesh.post(MessageBatch.pressure(true), to: slot, lane: .messages)
        }
    }

    @inline(__always)
    var isPressing: Bool { pressing.load(ordering: .relaxed) != 0 }

    // MARK: The lane `state`

    /// To every node that is up.
    /// - Returns: these nodes, by slot.
    func postToAll(_ batch: OutputBuffer) -> UInt64 {
        let nodes = up.load(ordering: .acquiring)
        mesh.post(batch, toAll: nodes, lane: .state)
        return nodes
    }

    /// Twice a second: asks the other nodes what this one's copies of their routes should be.
    func timerTick(now: Int64) {
        if isPressing { relieve() }
        if node.missesRetained.load(ordering: .relaxed), now >= nextRetainedRequest { requestRetained(now: now) }
        for slot in routes.checkTimeouts(now: now) {
            logger.warning(
                "A node does not confirm new routes; SUBACKs do not wait for it until it catches up.",
                metadata: ["peer.name": "\(name(of: slot))"])
        }
        if let wall = witness.timerTick(now: now) {
            for shard in shards {
                shard.execute { $0.receiver.outages.disconnectAll(createdBy: wall) }
            }
        }
        let isComparisonDue = lostNodes.timerTick(now: now)
        if hasLostPeer.exchange(false, ordering: .acquiringAndReleasing) || isComparisonDue { compareRetained() }
        lookAtClock(now: now)
        noteRetainedSync(now: now)
        exclusives.timerTick(now: now)
        guard now >= nextComparison else { return }
        nextComparison = now + comparisonInterval
        for peer in mesh.peers { compareRoutes(with: peer) }
    }

    // MARK: Retained topics

    /// Milliseconds between two requests for what could not be taken.
    private static let retainedRequestInterval: Int64 = 5000

    /// Retained messages of other nodes could not be stored here: once they can be, the others send again where this node differs.
    private func requestRetained(now: Int64) {
        guard node.store?.log.admission.isEmpty ?? true, retainedSync.beginRequest() else { return }
        node.missesRetained.store(false, ordering: .relaxed)
        nextRetainedRequest = now + Self.retainedRequestInterval
        tellRetained()
    }

    /// The others send what differs here.
    private func tellRetained() {
        if let digest = services.retained.digest(wall: wall) { _ = postToAll(digest) }
    }

    private func noteRetainedSync(now: Int64) {
        retainedSync.timerTick()
        guard let client = node.service?.client else { return services.retained.noteSynced(at: wall) }
        guard client.state.isServed, retainedSync.isComplete else { return }
        let others = client.memberCount - 1
        if retainedSync.syncedPeers >= others { services.retained.noteSynced(at: wall) }
        guard syncRecord.map({ $0.hasPeers != (others > 0) || now >= $0.dueAt }) ?? true else { return }
        syncRecord = (others > 0, now + RetainedTables.syncRecordInterval)
        node.recordRetainedSync(at: others > 0 ? wall : nil)
    }

    /// Call it before the node stops, which may be before the first timer tick since it joined. Any thread.
    func recordLastRetainedSync() {
        guard let client = node.service?.client, client.state.isServed, client.memberCount > 1,
            retainedSync.isComplete
        else { return }
        node.recordRetainedSync(at: wall)
    }

    /// A clock that is set by so much was wrong, or is now.
    private static let clockStep: Int64 = 3_600_000

    /// When the clock has been set, as on a machine that starts without the time: what this node or others have refused by the clock of before
    /// is compared anew.
    private func lookAtClock(now: Int64) {
        let offset = wall - now
        defer { clockOffset = offset }
        if abs(offset - clockOffset) > Self.clockStep { compareRetained() }
    }

    /// A node that went down may have sent its last retained messages and deletions to only some nodes. The survivors
    /// compare at the next timer tick, which also covers other nodes that went down with it.
    func compareRetained(afterLossOf slot: Int) {
        // By way of the shard that stores the node's retained batches, so that the digest includes the last of them.
        shards[slot % shards.count].execute { $0.hub.hasLostPeer.store(true, ordering: .releasing) }
    }

    /// Exchanges digests with all nodes; both sides then send the buckets that differ.
    private func compareRetained() {
        tellRetained()
        _ = postToAll(StateBatch.retainedDigestRequest.signal)
    }

    /// - Parameter buckets: what is left to be sent.
    /// - Returns: whether that was all.
    func postRetainedChunk(to slot: Int, _ buckets: inout [Int]?, wall: Int64) -> Bool {
        var sent = 0
        while sent < RetainedBatch.batchBytes, let bucket = buckets?.popLast() {
            sent += postRetained(bucket, to: slot, wall: wall)
        }
        return buckets?.isEmpty ?? true
    }

    /// - Returns: how many bytes.
    private func postRetained(_ bucket: Int, to slot: Int, wall: Int64) -> Int {
        var sent = 0
        var batch = OutputBuffer(capacity: 4096)
        RetainedBatch.begin(batch, wall: wall)
        for (topic, entry, message) in services.retained.entries(in: bucket, now: wall) {
            if let message {
                withExtendedLifetime(message) { RetainedBatch.append(message.view, entry.stamp, to: batch) }
            } else {
                topic.withUnsafeBytes { RetainedBatch.append(deleted: $0, entry.stamp, to: batch) }
            }
            guard batch.count > RetainedBatch.batchBytes else { continue }
            sent += batch.count
            _ = mesh.post(batch, to: slot, lane: .state)
            batch = OutputBuffer(capacity: 4096)
            RetainedBatch.begin(batch, wall: wall)
        }
        sent += batch.count
        if batch.count > RetainedBatch.headerBytes { _ = mesh.post(batch, to: slot, lane: .state) }
        return sent
    }
}
