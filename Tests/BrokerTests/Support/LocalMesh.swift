import Broker
import Buffers
import Dispatch
import Synchronization

@testable import Mesh

/// Links between nodes of this process, without network: each node's mesh has a queue that stands for its thread. Lanes keep
/// their order; what is under way when a link is cut is lost.
final class LocalNetwork: Sendable {
    private struct State {
        var meshes: [LocalMesh] = []
        /// Number of the link between two nodes while it is up; counts on with each.
        var links: [[UInt64]] = []
        var lastLink: UInt64 = 0
    }

    private let state = Mutex(State())

    func makeMesh(_ name: String) -> LocalMesh {
        state.withLock { state in
            let mesh = LocalMesh(name: name, slot: state.meshes.count, network: self)
            state.meshes.append(mesh)
            for index in state.links.indices { state.links[index].append(0) }
            state.links.append(Array(repeating: 0, count: state.meshes.count))
            return mesh
        }
    }

    func mesh(_ slot: Int) -> LocalMesh? { state.withLock { $0.meshes.indices.contains(slot) ? $0.meshes[slot] : nil } }
    func mesh(_ name: NodeName) -> LocalMesh? { state.withLock { $0.meshes.first { $0.name == name } } }
    func link(_ a: Int, _ b: Int) -> UInt64 { state.withLock { $0.links[a][b] } }

    func connect(_ a: LocalMesh, _ b: LocalMesh) {
        state.withLock { state in
            state.lastLink += 1
            state.links[a.slot][b.slot] = state.lastLink
            state.links[b.slot][a.slot] = state.lastLink
            a.linkUp(b, state.lastLink)
            b.linkUp(a, state.lastLink)
        }
    }

    func cut(_ a: LocalMesh, _ b: LocalMesh) {
        state.withLock { state in
            guard state.links[a.slot][b.slot] != 0 else { return }
            state.links[a.slot][b.slot] = 0
            state.links[b.slot][a.slot] = 0
            a.linkDown(b)
            b.linkDown(a)
        }
    }

    func connectAll() {
        let meshes = state.withLock { $0.meshes }
        for a in meshes { for b in meshes where a.slot < b.slot && link(a.slot, b.slot) == 0 { connect(a, b) } }
    }

    func cutAll(of mesh: LocalMesh) {
        for other in state.withLock({ $0.meshes }) where other !== mesh { cut(mesh, other) }
    }
}

final class LocalMesh: MeshLinks {
    typealias Handler = @Sendable (MeshPeer, [UInt8], @escaping @Sendable (Result<[UInt8], MeshError>) -> Void) -> Void

    private struct State {
        var owners: [MeshLane: any MeshLaneOwner] = [:]
        var handlers: [MeshMethod: Handler] = [:]
        var peers: [Int: MeshPeer] = [:]
        /// Numbers of the links that this node knows of: what it posts leaves on these, also when there is a newer one already.
        var links: [Int: UInt64] = [:]
        var numbers: [Int: [MeshLane: UInt64]] = [:]
        var backlog: [Int: Int] = [:]
        var unacknowledged: [Int: [MeshLane: [[UInt8]]]] = [:]
        /// What came before the lane had an owner.
        var early: [MeshLane: [([UInt8], MeshPeer)]] = [:]
    }

    /// What comes in has a lock of its own: two nodes that post to each other hold their own states meanwhile.
    private struct Intake {
        /// Slots whose nodes are not heard, on one lane or on all.
        var holding: Set<Int> = []
        var lane: MeshLane?
        var held: [@Sendable () -> Void] = []
    }

    let name: NodeName
    let slot: Int
    private unowned let network: LocalNetwork
    let queue: DispatchQueue
    private let state = Mutex(State())
    private let intake = Mutex(Intake())

    init(name: String, slot: Int, network: LocalNetwork) {
        self.name = NodeName(name)
        self.slot = slot
        self.network = network
        queue = DispatchQueue(label: "mesh \(name)")
    }

    var peer: MeshPeer {
        MeshPeer(
            name: name, role: .core, incarnation: UInt64(slot) + 1, nodeID: UInt64(slot), version: "test",
            featureLevel: ClusterFeatures.level, slot: slot)
    }

    var peers: [MeshPeer] { state.withLock { Array($0.peers.values) } }

    /// Keeps what comes for this node back, of all others or of one, as a network that is stuck would, until ``release()``.
    func hold(from other: LocalMesh? = nil, lane: MeshLane? = nil) {
        intake.withLock { intake in
            intake.holding.formUnion(other.map { [$0.slot] } ?? Array(0..<64))
            intake.lane = lane
        }
    }

    func release() {
        intake.withLock { intake in
            intake.holding = []
            for body in intake.held { queue.async(execute: body) }
            intake.held = []
        }
    }

    /// Waits for what this node's mesh has begun.
    func settle() { queue.sync {} }

    private func enqueue(from slot: Int, _ lane: MeshLane, _ body: @escaping @Sendable () -> Void) {
        intake.withLock { intake in
            if intake.holding.contains(slot), intake.lane ?? lane == lane {
                intake.held.append(body)
            } else {
                queue.async(execute: body)
            }
        }
    }

    // MARK: Links

    fileprivate func linkUp(_ other: LocalMesh, _ link: UInt64) {
        var peer = other.peer
        peer.association = link
        queue.async { [self, peer] in
            let owners = state.withLock { state in
                state.peers[peer.slot] = peer
                state.links[peer.slot] = link
                state.numbers[peer.slot] = [:]
                state.backlog[peer.slot] = 0
                return MeshLane.allCases.compactMap { state.owners[$0] }
            }
            for owner in owners { owner.up(peer) }
        }
    }

    fileprivate func linkDown(_ other: LocalMesh) {
        let peer = other.peer
        queue.async { [self, peer] in
            let (owners, batches) = state.withLock { state in
                state.peers[peer.slot] = nil
                state.links[peer.slot] = nil
                state.backlog[peer.slot] = 0
                return (state.owners, state.unacknowledged.removeValue(forKey: peer.slot))
            }
            for lane in MeshLane.allCases {
                let buffers = (batches?[lane] ?? []).map { bytes in
                    let buffer = OutputBuffer()
                    buffer.append(bytes)
                    return buffer
                }
                owners[lane]?.down(peer, loss: .silent, unacknowledged: buffers)
            }
        }
    }

    // MARK: MeshLinks

    func post(_ batch: OutputBuffer, to slot: Int, lane: MeshLane, association: UInt64?) -> UInt64 {
        let bytes = Array(batch.bytes)
        guard let target = network.mesh(slot) else { return 0 }
        // Under the lock, so that the lane has the order of the numbers.
        return state.withLock { state in
            guard let link = state.links[slot], association == nil || association == link else { return 0 }
            let number = (state.numbers[slot]?[lane] ?? 0) + 1
            state.numbers[slot, default: [:]][lane] = number
            state.backlog[slot, default: 0] += bytes.count
            state.unacknowledged[slot, default: [:]][lane, default: []].append(bytes)
            target.enqueue(from: self.slot, lane) { [self] in
                guard network.link(self.slot, slot) == link else { return }
                target.receive(bytes, lane, from: peer)
                queue.async { [self] in acknowledged(number, bytes.count, lane, by: target.peer, link) }
            }
            return number
        }
    }

    private func receive(_ bytes: [UInt8], _ lane: MeshLane, from peer: MeshPeer) {
        let owner = state.withLock { state in
            if state.owners[lane] == nil { state.early[lane, default: []].append((bytes, peer)) }
            return state.owners[lane]
        }
        bytes.withUnsafeBytes { owner?.received($0, from: peer) }
    }

    private func acknowledged(_ number: UInt64, _ count: Int, _ lane: MeshLane, by peer: MeshPeer, _ link: UInt64) {
        guard network.link(slot, peer.slot) == link else { return }
        let owner = state.withLock { state in
            state.backlog[peer.slot, default: 0] -= count
            state.unacknowledged[peer.slot]?[lane]?.removeFirst()
            return state.owners[lane]
        }
        owner?.acknowledged(upTo: number, by: peer)
    }

    /// Every batch is acknowledged at once.
    func acknowledgeNow(_ slot: Int) {}

    func backlog(of slot: Int) -> Int { state.withLock { $0.backlog[slot] ?? 0 } }

    func call(
        _ node: NodeName, method: MeshMethod, body: [UInt8], timeoutMilliseconds: Int,
        completion: @escaping @Sendable (Result<[UInt8], MeshError>) -> Void
    ) {
        guard let target = network.mesh(node), network.link(slot, target.slot) != 0 else {
            queue.async { completion(.failure(.notConnected)) }
            return
        }
        target.queue.async { [self] in
            guard let handler = target.state.withLock({ $0.handlers[method] }) else {
                queue.async { completion(.failure(.refused("no handler"))) }
                return
            }
            handler(peer, body) { result in self.queue.async { completion(result) } }
        }
    }

    func handle(_ method: MeshMethod, _ handler: @escaping Handler) {
        state.withLock { $0.handlers[method] = handler }
    }

    func own(_ lane: MeshLane, _ owner: any MeshLaneOwner) {
        queue.async { [self] in
            let (peers, early) = state.withLock { state in
                state.owners[lane] = owner
                defer { state.early[lane] = nil }
                return (state.peers.values.sorted { $0.slot < $1.slot }, state.early[lane] ?? [])
            }
            for peer in peers { owner.up(peer) }
            for (bytes, peer) in early { bytes.withUnsafeBytes { owner.received($0, from: peer) } }
        }
    }
}
