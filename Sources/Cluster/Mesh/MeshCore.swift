import Buffers
import Logging
import NIOCore
import Synchronization

/// All of a mesh that has one thread. Confined to ``loop``, hence the unchecked conformance; what other threads use is `let`
/// and safe by itself.
final class MeshCore: @unchecked Sendable {
    static let slotCount = 64
    static let mostGuests = 256
    static let mostStreams = 1024
    typealias Handler =
        @Sendable (_ peer: MeshPeer, _ body: [UInt8], _ reply: @escaping @Sendable (Result<[UInt8], MeshError>) -> Void)
        -> Void

    // Safe from any thread.
    let sockets: any MeshSockets
    let loop: any EventLoop
    let runtime: any Runtime
    let backlogLimit: Int
    let outboxes: [PeerOutbox]
    let pool = BufferPool()
    let activity: LinkActivity
    let handlers = Mutex<[MeshMethod: Handler]>([:])
    let published = Mutex<[MeshPeer]>([])
    /// What comes in before it is carried out before the thread ends; nothing may afterwards.
    let hasEnded = Mutex(false)

    // The loop's.
    var options: MeshOptions
    let logger: Logger
    var resolver: (@Sendable (NodeName) -> [MeshAddress])?
    var observer: (@Sendable (MeshEvent) -> Void)?
    var clock: MeshClock?
    var owners: [(any MeshLaneOwner)?] = MeshLane.allCases.map { _ in nil }
    /// Each sets the connection's user.
    var streamAcceptors: [MeshStreamGroup: (MeshConnection, MeshHello) -> Void] = [:]
    /// Looked up for each message, because an open stream outlives a Raft member that is replaced.
    var raftReceivers: [MeshStreamGroup: RaftReceiver] = [:]
    var members: [NodeName: MeshMember] = [:]
    var removed: Set<UInt64> = []
    var peers: [NodeName: PeerState] = [:]
    var slots: [PeerState?]
    /// Of names that are wanted no more, the one that has been so for the longest time first.
    var retired: [NodeName] = []
    var guests: [NodeName: MeshLink] = [:]
    var guestLinks: [MeshLink] = []
    /// Established stream connections, dialed and accepted.
    var streams: [MeshConnection] = []
    /// Incoming connections that have proven nothing yet, the oldest first.
    var opening: [MeshConnection] = []
    var blocked: [NodeName: MeshBlock] = [:]
    /// Of blocked nodes.
    var unanswered: [MeshConnection] = []
    var counters = MeshCounters()
    var attempts: UInt64 = 0
    /// Before that no link is opened: who owns a lane is not ready for what comes by it.
    private(set) var hasStarted = false
    var isStopped = false
    var lastTick = NIODeadline.distantPast
    private var loggedAt: [String: NIODeadline] = [:]

    init(_ options: MeshOptions, sockets: any MeshSockets, runtime: any Runtime, logger: Logger) {
        self.options = options
        activity = LinkActivity(maxPause: options.streamPauseMilliseconds)
        self.sockets = sockets
        self.runtime = runtime
        self.logger = logger
        loop = sockets.loop
        backlogLimit = options.backlogLimit
        outboxes = (0..<Self.slotCount).map { _ in PeerOutbox(limit: options.backlogLimit) }
        slots = [PeerState?](repeating: nil, count: Self.slotCount)
    }

    /// Reaches for the members that are known by now.
    func start() {
        hasStarted = true
        lastTick = loop.now
        clock?.update()
        for case let peer? in slots where peer.isWanted { dialSoon(peer) }
    }

    func hello(intent: MeshIntent, group: UInt64 = 0) -> MeshHello {
        attempts += 1
        return MeshHello(options, intent: intent, group: group, attempt: attempts)
    }

    func random(below limit: Int) -> Int { Int(runtime.random() % UInt64(limit)) }

    func tell(_ event: MeshEvent) {
        switch event {
        // Of two links one goes: nothing that concerns the membership.
        case .refused(_, .duplicate), .refusedBy(_, .duplicate): return
        default: observer?(event)
        }
    }

    /// Carries it out on the mesh's thread. From any thread.
    /// - Returns: false when that has ended.
    @discardableResult
    func execute(_ body: @escaping @Sendable () -> Void) -> Bool {
        hasEnded.withLock { hasEnded in
            if !hasEnded { loop.execute(body) }
            return !hasEnded
        }
    }

    func handler(of method: MeshMethod) -> Handler? { handlers.withLock { $0[method] } }

    /// Logs why a connection was refused.
    func complain(_ refusal: MeshRefusal, _ text: String, from address: String) {
        var metadata: Logger.Metadata = ["peer.address": "\(address)", "reason": "\(refusal.explanation)"]
        if text != refusal.explanation { metadata["detail"] = "\(text)" }
        if refusal == .version { metadata["next"] = "\(refusal.remedy)" }
        guard mayLog(refusal.explanation) else { return }
        logger.log(
            level: refusal.isTransient ? .info : .warning, "A connection from another node was refused.",
            metadata: metadata)
    }

    /// Logs a handshake that the other end did not finish. A node that stops closes its handshakes, and so does a TCP probe.
    func noteUnfinishedHandshake(_ reason: String, isTimeout: Bool, from address: String) {
        guard mayLog(reason) else { return }
        logger.log(
            level: isTimeout ? .warning : .info, "A connection to the cluster port did not finish its handshake.",
            metadata: ["peer.address": "\(address)", "reason": "\(reason)"])
    }

    /// Once in ten seconds for each reason.
    private func mayLog(_ reason: String) -> Bool {
        let now = loop.now
        loggedAt = loggedAt.filter { now - $0.value < .seconds(10) }
        guard loggedAt[reason] == nil else { return false }
        loggedAt[reason] = now
        return true
    }

    // MARK: Connections before they have proven anything

    func opened(_ connection: MeshConnection) {
        opening.append(connection)
        guard opening.count > options.openHandshakes else { return }
        // The oldest: who is honest has long finished.
        counters.refused.evicted += 1
        opening.removeFirst().close("too many handshakes are in progress")
    }

    func proven(_ connection: MeshConnection, _ hello: MeshHello) {
        opening.removeAll { $0 === connection }
        counters.handshakes += 1
        peers[hello.name]?.lastHello = hello
        tell(.heard(hello))
    }

    func closed(_ connection: MeshConnection) {
        opening.removeAll { $0 === connection }
        unanswered.removeAll { $0 === connection }
        streams.removeAll { $0 === connection }
    }

    // MARK: Slots

    /// Nil when there are 64 others.
    func peer(named name: NodeName) -> PeerState? {
        if let peer = peers[name] { return peer }
        guard let slot = slots.firstIndex(where: { $0 == nil }) ?? reclaim() else { return nil }
        let peer = PeerState(name: name, slot: slot, outbox: outboxes[slot], now: loop.now)
        peers[name] = peer
        slots[slot] = peer
        return peer
    }

    private func reclaim() -> Int? {
        guard let name = retired.first, let peer = peers[name] else { return nil }
        retired.removeFirst()
        peers[name] = nil
        return peer.slot
    }
}

/// Fault injection: how a node is kept away.
package enum MeshBlock: Sendable {
    /// Connections are closed, and refused.
    case cut
    /// Nothing goes through, and nobody is told.
    case silent
}
