import Buffers
import Cluster
import Logging
import Synchronization
import Topics

/// The sessions' way between nodes: who has which client, and what is done when one connects to another node.
///
/// ``TakeoverStateMachine`` decides; this carries out: messages on the lane `sessions`, errands on the shards.
///
/// `@unchecked Sendable`: `state` is under its lock, `heard` the mesh's thread's. Connections in the state are only passed back to their shards.
final class SessionLinks: MeshLaneOwner, @unchecked Sendable {
    struct State {
        var takeovers: TakeoverStateMachine
        var announcements = SessionAnnouncements()
        /// What nodes that have come up are still to be told, by slot.
        var dumps: [Int: ClientDirectory.Dump] = [:]
        /// Clients that have sessions on other nodes, too, by hash, and how often that has been looked at.
        var suspects: [UInt64: Int] = [:]
        /// The last look at the clock, in monotonic milliseconds.
        var lookedAt = MonotonicClock.milliseconds
        /// Connections by the ticket that the state machine knows them by.
        var waiting: [UInt64: Waiting] = [:]
        var lastTicket: UInt64 = 0
        /// Sessions on their way here, by the number of their request.
        var arrivals: [UInt64: SessionArrival] = [:]
        /// Sessions that other nodes have been offered.
        var departures: [FlushMarks.Key: SessionDeparture] = [:]
        var flushes = FlushMarks()
        /// Flushes that this node has asked for, by the number of the session's request.
        var rounds: [UInt64: FlushRound] = [:]
    }

    let mesh: any MeshLinks
    unowned(unsafe) let node: PersistentNode
    let state: Guarded<State>
    let directoryChanged = Atomic<Bool>(false)
    /// A bit for each node, by slot, that has said something since it came up: one that is just starting is up before it listens.
    private var heard: UInt64 = 0

    init(mesh: any MeshLinks, node: PersistentNode) {
        self.mesh = mesh
        self.node = node
        state = Guarded(
            State(takeovers: TakeoverStateMachine(name: NodeName(node.name), first: .random(in: 0 ... .max / 2))))
    }

    /// Twice a second.
    func timerTick(now: Int64) {
        decide { state in
            lookAtClock(now, &state)
            return state.takeovers.tick(now: now)
        }
        told { $0.tick() }
        directoryChanged.store(true, ordering: .releasing)
        lookAtSuspects()
        repeatFlushes()
        refuseOverdue(now: now)
        exclusive.decide { $0.tick(now: now) }
    }

    /// Milliseconds without a look at the clock, of which there are two a second, after which other nodes may have taken this one to be down.
    private static let standstill: Int64 = 2500

    /// After a standstill, as of a paused machine, the clients that have waited at the door are heard before the links are: what the others have
    /// is asked for first.
    func lookAtClock(_ now: Int64, _ state: inout State) {
        let last = state.lookedAt
        state.lookedAt = max(last, now)
        guard now - last > Self.standstill else { return }
        for slot in state.takeovers.hasStoodStill() {
            _ = mesh.post(state.takeovers.directory.dumpRequest(), to: slot, lane: .sessions)
        }
    }

    // MARK: Decisions

    /// Messages leave under the lock, in the order in which they were decided; all else follows.
    func decide(_ body: (inout State) -> [TakeoverStateMachine.Action]) {
        let actions = state.withLock { state in
            let actions = body(&state)
            for case .send(let message, let slot) in actions { _ = mesh.post(message.batch, to: slot, lane: .sessions) }
            return actions
        }
        for action in actions { carryOut(action) }
    }

    private func carryOut(_ action: TakeoverStateMachine.Action) {
        switch action {
        case .send: break
        case .admit(let client, let ticket): admit(client, ticket)
        case .refuse(let ticket, let isOtherUser): refuse(ticket, isOtherUser: isOtherUser)
        case .end(let ticket): end(ticket)
        case .release(let request): release(request)
        case .receive(let client, let number, let offer, let ticket, let slot):
            receive(client, number, offer: offer, for: ticket, from: slot)
        case .abandon(_, let number): abandon(number)
        case .keep(let client): withSession(client) { shard, session in shard.keep(session) }
        case .forget(let client): withSession(client) { shard, session in shard.forget(session) }
        }
    }

    private func withSession(_ client: ByteString, _ body: @escaping @Sendable (PersistentShard, Session) -> Void) {
        guard let (session, owner) = node.registry.find(client.text) else { return }
        node.shards[owner].execute { body($0, session) }
    }

    // MARK: The lane

    func up(_ peer: MeshPeer) {
        state.withLock { state in
            state.takeovers.nodeUp(peer.slot, peer.name)
            state.flushes.nodeUp(peer.name)
        }
        heard &= ~(1 << UInt64(peer.slot))
        exclusive.greet(peer.slot)
        beginDump(to: peer.slot)
    }

    /// It answers from now on.
    private func hear(_ slot: Int) {
        heard |= 1 << UInt64(slot)
        exclusive.decide { $0.nodeUp(slot) }
        continueDump(to: slot)
    }

    func acknowledged(upTo number: UInt64, by peer: MeshPeer) {
        told { $0.acknowledged(upTo: number, by: peer.slot) }
    }

    func down(_ peer: MeshPeer) {
        decide { state in
            state.dumps[peer.slot] = nil
            state.departures = state.departures.filter { $0.key.node != peer.name }
            state.flushes.nodeDown(peer.name)
            return state.takeovers.nodeDown(peer.slot, returns: peer.returns)
        }
        told { $0.nodeDown(peer.slot) }
        exclusive.decide { $0.nodeDown(peer.slot) }
    }

    func received(_ bytes: Bytes, from peer: MeshPeer) {
        if heard & 1 << UInt64(peer.slot) == 0 { hear(peer.slot) }
        guard let kind = SessionBatch(of: bytes) else { return }
        if kind.isOfDirectory {
            receivedDirectory(kind, bytes, peer)
            return
        }
        if kind.isOfExclusives {
            guard let message = ExclusiveMessage(bytes) else { return reject(peer) }
            return exclusive.decide { $0.received(message, from: peer.slot) }
        }
        guard let message = TakeoverMessage(bytes) else { return reject(peer) }
        switch message {
        case .ready(let number, let nodes, let lately):
            ready(FlushMarks.Key(node: peer.name, number: number), nodes, lately: lately)
        case .compare(let client, let time, let isOnline): compared(client, time: time, isOnline: isOnline, with: peer)
        case .part(let number, let end, let bytes): receivedPart(number, end, bytes, message, peer)
        case .stored(let number), .returned(let number):
            ended(FlushMarks.Key(node: peer.name, number: number))
            decide { $0.takeovers.received(message, from: peer.slot) }
        default: decide { $0.takeovers.received(message, from: peer.slot) }
        }
    }

    private func reject(_ peer: MeshPeer) {
        node.logger.error(
            "A message about a session can't be read; it is dropped.",
            metadata: ["peer.name": "\(peer.name)", "peer.version": "\(peer.version)"])
    }
}
