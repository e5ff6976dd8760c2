package import Buffers
package import Consensus
package import Logging
import NIOCore
import Synchronization
import TLSChannel

/// The links between this node and all others over TCP: TLS 1.3, both ends prove the cluster's cookie, one event-loop thread.
///
/// Thread-safe. Made, told its owners and handlers, then started; it stays usable, and silent, after ``stop()``.
package final class TCPMesh: MeshLinks {
    package let name: NodeName
    let core: MeshCore
    private let port = Mutex<Int?>(nil)
    /// One for each slot, made once: waking costs no allocation of a closure.
    private let wakers: [@Sendable () -> Void]

    /// - Throws: ``MeshFileError`` when certificate, key or authorities are of no use.
    package convenience init(_ options: MeshOptions, logger: Logger) throws(MeshFileError) {
        let sockets: SystemSockets
        do { sockets = try SystemSockets(certificate: options.certificate) } catch {
            throw MeshFileError("cannot set up cluster TLS: \(error)")
        }
        self.init(options, sockets: sockets, runtime: SystemRuntime(), logger: logger)
    }

    /// - Parameter runtime: for random numbers and the wall clock.
    package init(_ options: MeshOptions, sockets: any MeshSockets, runtime: any Runtime, logger: Logger) {
        name = options.name
        core = MeshCore(options, sockets: sockets, runtime: runtime, logger: logger)
        wakers = (0..<MeshCore.slotCount).map { [core] slot in { core.wake(slot) } }
    }

    // MARK: Start and stop

    /// Listens, and dials the members. Blocks for the moment that a bind takes.
    /// - Throws: when the address can't be had.
    package func start() throws(MeshFileError) {
        let core = core
        let (listen, beat) = (core.options.listen, core.options.keepAliveMilliseconds)
        if let listen {
            do { try self.listen(listen) } catch {
                throw MeshFileError("cannot listen for other nodes on \(listen): \(channelErrorText(error))")
            }
        }
        core.loop.execute { core.start() }
        let interval = TimeAmount.milliseconds(Int64(beat))
        core.loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { task in
            guard !core.isStopped else { return task.cancel() }
            core.tick(every: interval)
        }
    }

    private func listen(_ address: MeshAddress) throws {
        let core = core
        let bound = try core.sockets.listen(on: address) { MeshConnection(core: core, accepting: $0) }
        port.withLock { $0 = bound }
    }

    /// Where it listens, as the system has it.
    package var boundPort: Int? { port.withLock { $0 } }

    /// How long the others have to take what was posted before the end.
    private static let lastDelivery = TimeAmount.seconds(2)

    /// Waits until the others have what was posted, which is acknowledged to its publishers, or some seconds have passed. Then says
    /// goodbye, tells the owners that they are down, and ends the thread. Blocks; not for the mesh's thread.
    package func stop() {
        let core = core
        let delivery: EventLoopFuture<Void>? = core.hasEnded.withLock { hasEnded in
            hasEnded ? nil : core.loop.flatSubmit { core.deliverAll(until: core.loop.now + Self.lastDelivery) }
        }
        if let delivery { try? core.sockets.wait(for: delivery) }  // never fails
        let last: EventLoopFuture<Void>? = core.hasEnded.withLock { hasEnded in
            guard !hasEnded else { return nil }
            hasEnded = true
            return core.loop.submit { core.stop() }
        }
        guard let last else { return }
        port.withLock { $0 = nil }
        core.sockets.stopListening()
        try? core.sockets.wait(for: last)  // never fails
        core.sockets.shutDown()
    }

    /// On the mesh's thread.
    /// - Returns: false when that has ended.
    @discardableResult
    private func run(_ body: @escaping @Sendable (MeshCore) -> Void) -> Bool {
        core.execute { [core] in body(core) }
    }

    /// Runs a task on the mesh's thread, unless that has ended. The task must not block.
    package func schedule(afterNanoseconds delay: Int64, _ task: @escaping @Sendable () -> Void) {
        core.hasEnded.withLock { if !$0 { core.loop.scheduleTask(in: .nanoseconds(delay), task) } }
    }

    // MARK: What it is told

    /// Where a node may be, besides what its membership says. Called on the mesh's thread; must not block.
    package func resolve(_ resolver: @escaping @Sendable (NodeName) -> [MeshAddress]) {
        run { core in core.resolver = resolver }
    }

    /// Shows another certificate from the next connection on; those that there are stay.
    /// - Throws: when TLS does not take it; nothing has changed then.
    package func renew(_ certificate: MeshCertificate) throws { try core.sockets.use(certificate) }

    package func observe(_ observer: @escaping @Sendable (MeshEvent) -> Void) {
        run { core in core.observer = observer }
    }

    /// Keeps the clock at the cluster time. Call it before ``start()``.
    /// - Parameter isJoining: called on the mesh's thread; must not block.
    package func synchronize(_ clock: ClusterClock, isJoining: @escaping @Sendable () -> Bool) {
        clock.set(offset: nil, isSynchronized: false)
        run { core in core.clock = MeshClock(clock, core: core, isJoining: isJoining) }
    }

    /// The other members of the cluster: a link to each is kept up, all others end.
    /// - Parameters:
    ///   - removed: ids of nodes that are told so when they come.
    ///   - sequence: how many commands of the cluster's state these members come from.
    package func setPeers(_ members: [MeshMember], removed: Set<UInt64> = [], asOf sequence: UInt64 = 0) {
        run { core in core.setMembers(members, removed: removed, asOf: sequence) }
    }

    /// What this node says of itself from now on. With another id or cluster, all links begin anew.
    package func introduce(nodeID: UInt64, clusterID: UInt64, epoch: UInt64, role: NodeRole) {
        run { core in
            core.introduce(nodeID: nodeID, clusterID: clusterID, epoch: epoch, role: role)
        }
    }

    package func own(_ lane: MeshLane, _ owner: any MeshLaneOwner) {
        run { core in core.own(lane, owner) }
    }

    package func handle(
        _ method: MeshMethod,
        _ handler:
            @escaping @Sendable (
                _ peer: MeshPeer, _ body: [UInt8], _ reply: @escaping @Sendable (Result<[UInt8], MeshError>) -> Void
            ) -> Void
    ) { core.handlers.withLock { $0[method] = handler } }

    // MARK: Lanes

    package var peers: [MeshPeer] { core.published.withLock { $0 } }

    package func post(_ batch: OutputBuffer, to slot: Int, lane: MeshLane, association: UInt64?) -> UInt64 {
        guard core.outboxes.indices.contains(slot) else { return 0 }
        let (number, wakes) = core.outboxes[slot].post(batch, lane: Int(lane.rawValue) - 1, association)
        if wakes { core.execute(wakers[slot]) }
        return number
    }

    package func acknowledgeNow(_ slot: Int) {
        run { core in if core.slots.indices.contains(slot) { core.slots[slot]?.link?.acknowledgeNow() } }
    }

    package func backlog(of slot: Int) -> Int {
        core.outboxes.indices.contains(slot) ? core.outboxes[slot].backlog : 0
    }

    /// The part of the backlog on the lane `replication`, which must not wait for publishers to leave room.
    package func replicationBacklog(of slot: Int) -> Int {
        core.outboxes.indices.contains(slot) ? core.outboxes[slot].replicationBacklog : 0
    }

    package func takeBuffer() -> OutputBuffer { core.pool.take() }

    /// As long as a lane is held, the node there sends no more of it than ``MeshOptions/window``: for an owner that can't keep up.
    package func hold(_ lane: MeshLane, from slot: Int, _ isHeld: Bool) {
        run { core in
            guard let peer = core.slots.indices.contains(slot) ? core.slots[slot] : nil else { return }
            peer.lanes[Int(lane.rawValue) - 1].isHeld = isHeld
            peer.link?.pump()
        }
    }

    // MARK: Calls

    package func call(
        _ node: NodeName, method: MeshMethod, body: [UInt8], timeoutMilliseconds: Int,
        completion: @escaping @Sendable (Result<[UInt8], MeshError>) -> Void
    ) {
        let isRunning = run { core in
            let link = core.peers[node]?.link.flatMap { $0.isResumed ? $0 : nil } ?? core.guests[node]
            guard let link, !core.isStopped else { return completion(.failure(.notConnected)) }
            link.call(method, body, timeoutMilliseconds: timeoutMilliseconds, completion)
        }
        if !isRunning { completion(.failure(.notConnected)) }
    }

    /// Reaches the node at `host:port`, whoever it is; both prove that they know the cookie. From then on it can be called by its
    /// name: as long as this node is no member there, it answers to `join` alone.
    package func connect(
        to address: String, timeoutMilliseconds: Int,
        completion: @escaping @Sendable (Result<MeshPeer, MeshError>) -> Void
    ) {
        guard let parsed = MeshAddress(address) else {
            return completion(.failure(.refused("\"\(address)\" is not a valid host:port")))
        }
        let isRunning = run { core in
            guard !core.isStopped else { return completion(.failure(.notConnected)) }
            core.connect(parsed, timeoutMilliseconds: timeoutMilliseconds, completion)
        }
        if !isRunning { completion(.failure(.notConnected)) }
    }

    // MARK: Streams

    package func makeRaftTransport(group: MeshStreamGroup) -> any RaftTransport {
        MeshRaftTransport(core: core, group: group)
    }

    package func receiveRaftMessages(group: MeshStreamGroup, _ body: @escaping RaftReceiver) {
        run { core in
            core.raftReceivers[group] = body
            core.streamAcceptors[group] = { [unowned core] connection, hello in
                let stream = LinkActivity.Stream(peer: hello.nodeID, group: group)
                connection.user = RaftStreamReader(stream, core: core, connection: connection) { [unowned core] in
                    core.raftReceivers[group]?($0, hello.nodeID, hello.name.text)
                }
            }
        }
    }

    /// Opens a stream to a member.
    /// - Parameter connected: gets nil if the member cannot be reached or refuses. Must not block.
    package func openStream(
        to name: NodeName, group: MeshStreamGroup, connected: @escaping @Sendable (MeshByteStream?) -> Void
    ) {
        let isRunning = run { core in
            core.openStream(to: name, id: 0, group: group, turn: core.random(below: 1 << 16)) { connection in
                connected(connection.map { MeshByteStream(core: core, connection: $0) })
            }
        }
        if !isRunning { connected(nil) }
    }

    /// - Parameter body: gets the group's streams that other members open, on the mesh's thread.
    package func acceptStreams(group: MeshStreamGroup, _ body: @escaping @Sendable (MeshByteStream) -> Void) {
        run { core in
            core.streamAcceptors[group] = { [unowned core] connection, _ in
                body(MeshByteStream(core: core, connection: connection))
            }
        }
    }

    // MARK: Faults

    /// Fault injection: keeps these nodes away, and no others. For tests.
    package func setBlocked(_ names: [NodeName: MeshBlock]) {
        run { core in core.setBlocked(names) }
    }

    package var activity: LinkActivity { core.activity }
}
