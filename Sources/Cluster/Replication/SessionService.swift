package import Buffers
package import Logging
import Membership
package import Mesh
package import RowQueue
package import Storage
import Synchronization

/// A node's part in the session log: its client, and the thread that runs the machine on a core or a lone node. [ADR-0031]
///
/// `@unchecked Sendable`: `cluster` and `delegate` are set before ``start()``; the rest is
/// thread-safe.
package final class SessionService: @unchecked Sendable {
    package let client: SessionLogClient
    package let imports: SessionImporter
    /// The owner.
    package unowned(unsafe) var delegate: (any SessionLogDelegate)! {
        didSet { client.delegate = delegate }
    }

    let name: String
    let folder: SessionFolder
    /// Milliseconds; see ``CommitPacer``.
    let commitWindow: Int64
    let logger: Logger
    let inbox = LoopInbox()
    let storeWatch = StoreWatch()
    let rows: SharedRowLog
    let runtime: any Runtime
    private(set) var cluster: MeshCluster?

    private let runner: LoopRunner
    private let thread = Mutex<NamedThread?>(nil)
    let isFailed = Atomic<Bool>(false)
    private let isProposingFounder = Atomic<Bool>(false)

    /// - Parameters:
    ///   - durability: of a lone node's acknowledgements.
    ///   - hasThreads: false if the owner calls ``runTurns()``.
    package init(
        name: String, directory: String, durability: Durability, commitWindow: Duration, timeouts: ClusterTimeouts,
        files: any FileOperations, hasThreads: Bool, rows: SharedRowLog, runtime: any Runtime, logger: Logger
    ) {
        self.rows = rows
        self.name = name
        self.commitWindow = Int64(commitWindow / .milliseconds(1))
        self.runtime = runtime
        self.logger = logger
        folder = SessionFolder(
            path: directory, files: files, durability: durability, hasThreads: hasThreads, runtime: runtime)
        runner = LoopRunner(inbox: inbox, runtime: runtime)
        client = SessionLogClient(
            name: name, commitWindow: self.commitWindow, timeouts: timeouts, rows: rows, runtime: runtime)
        imports = SessionImporter(client: client, runtime: runtime, logger: logger)
        client.postbox = self
    }

    /// Shares the sessions with that cluster. Before ``start()``.
    package func join(_ cluster: MeshCluster) {
        self.cluster = cluster
        cluster.describe(self)
    }

    /// Opens the store, and starts the thread. Blocks.
    package func start() throws(StorageError) {
        // Before a client can ask whether the node is in its cluster.
        if let cluster { client.setCluster(cluster.view) }
        runner.open(try SessionLogLoop(self))
        if folder.hasThreads { try startThread() }
        guard let cluster else { return }
        cluster.mesh.own(.replication, Lane(service: self))
        cluster.serveStore { [inbox] request in
            if !inbox.post(.task { $0.catchUp?.serve(request, from: $0.replica) }) { request.refuse() }
        }
        cluster.receiveRaftMessages { [weak self] deliver in self?.runInline(deliver) }
        QueueSearch.answerCalls(on: cluster.mesh, by: self)
    }

    private func startThread() throws(StorageError) {
        do throws(StorageError) {
            let started = try NamedThread("sessions", orThrow: StorageError.noThread) { [runner] in runner.run() }
            thread.withLock { $0 = started }
        } catch {
            runner.close()
            throw error
        }
    }

    /// Does the work of the log's thread, for a node that has none.
    package func runTurns() { runner.runTurns(now: runtime.now) }

    /// The store has stopped for good on this node.
    package var hasFailed: Bool { isFailed.load(ordering: .relaxed) }

    /// Waits until the node has been sent its sessions, and for as long as sessions of an earlier version are imported.
    /// - Parameter milliseconds: how long to wait for a leader.
    package func awaitSessions(milliseconds: Int64) {
        // Otherwise a core would be ready until the loop's next tick finds its store behind the leader's.
        defer { if client.state.isReplicated { _ = ask { $0.publishMembership() } } }
        var deadline = runtime.now + milliseconds
        while runtime.now < deadline, !hasFailed {
            let state = client.state
            if state.acceptsWrites {
                if !state.isUpgrading, client.hasAllGrants { return }
                deadline = max(deadline, runtime.now + 2000)
            } else if state.isDiskFull, client.hasAllGrants {
                return
            }
            runtime.sleep(milliseconds: 1)
        }
    }

    /// Waits a moment for the node's last batches, and lets another core lead. Call it while the links are up.
    package func handOver() {
        imports.stop()
        client.flush(milliseconds: 2000)
        let deadline = runtime.now + 1000
        while ask({ $0.resign() }) == true, runtime.now < deadline { runtime.sleep(milliseconds: 5) }
    }

    /// Ends the thread and closes the store.
    package func stop() {
        imports.stop()
        if folder.hasThreads { client.flush(milliseconds: 2000) }
        inbox.close()
        thread.withLock { $0.take() }?.join()
        runner.close()
    }

    /// Lets the batches that a shard submits wait for ``endInlineTurn()``, which must follow in the same tick.
    package func beginInlineTurn() { inbox.beginDeferral() }

    /// Handles the batches on the calling thread, which costs less than waking the log's; or else wakes that.
    package func endInlineTurn(mayWrite: Bool = true) {
        inbox.endDeferral(hasWork: !runner.runInline(mayWrite: mayWrite))
    }

    /// The same for what `body` causes on the mesh's thread, which must never wait for the disk.
    private func runInline(_ body: () -> Void) {
        beginInlineTurn()
        body()
        endInlineTurn(mayWrite: false)
    }

    /// Runs `body` on the log's thread, and waits for it.
    /// - Returns: nil if the thread does not run, or does not answer in time.
    func ask<Value: Sendable>(milliseconds: Int = 2000, _ body: @escaping @Sendable (SessionLogLoop) -> Value) -> Value?
    {
        guard folder.hasThreads else { return runner.withLoop(body) }
        guard thread.withLock({ $0 != nil }) else { return nil }
        let done = runtime.makeSemaphore()
        let answer = Answer<Value>()
        let isPosted = inbox.post(
            .task { loop in
                let value = body(loop)
                answer.value.withLock { $0 = value }
                done.signal()
            })
        guard isPosted, done.wait(milliseconds: milliseconds) else { return nil }
        return answer.value.withLock { $0 }
    }

    private final class Answer<Value: Sendable>: Sendable {
        let value = Mutex<Value?>(nil)
    }

    // MARK: For the loop

    /// The loop asks again for as long as it is needed.
    func proposeFounder(_ founder: UInt64, replacing expected: UInt64) {
        guard let cluster, !isProposingFounder.exchange(true, ordering: .acquiringAndReleasing)
        else { return }
        cluster.proposeFounder(founder, replacing: expected) { [self] isCommitted in
            isProposingFounder.store(false, ordering: .releasing)
            if isCommitted { inbox.wake(checksRole: true) }
        }
    }

    func importLoneStores() {
        for path in folder.imports { imports.add(LoneStoreImport(path: path, folder: folder, delegate: delegate)) }
    }

    /// The lane's owner, which the mesh retains.
    private final class Lane: MeshLaneOwner {
        private let service: @Sendable () -> SessionService?

        init(service: SessionService) { self.service = { [weak service] in service } }

        func up(_ peer: MeshPeer) {
            // The peer may have replaced a member of its name, which must not be announced to it as a voter.
            service()?.inbox.wake(checksRole: true)
            service()?.inbox.post(.task { $0.server?.announceSoon() })
        }

        func acknowledged(upTo number: UInt64, by peer: MeshPeer) {}
        func received(_ bytes: Bytes, from peer: MeshPeer) { service()?.receive(bytes, from: .peer(slot: peer.slot)) }

        func down(_ peer: MeshPeer) {
            let endpoint = Endpoint.peer(slot: peer.slot)
            service()?.client.lost(endpoint)
            service()?.inbox.post(.task { $0.server?.linkDown(endpoint) })
        }
    }

    private func receive(_ bytes: Bytes, from endpoint: Endpoint) {
        var input = StoredReader(bytes)
        guard let kind = MessageKind(rawValue: input.byte()) else { return }
        guard kind != .rowReport else { return rows.received(report: input.rest) }
        guard kind.isForLeader else { return client.received(kind, &input, from: endpoint) }
        let message = OutputBuffer(capacity: bytes.count)
        message.append(bytes)
        runInline { inbox.post(.message(message, from: endpoint)) }
    }
}

extension SessionService: RowTransport {
    package func submit(_ commands: OutputBuffer, completion: RowLog.Completion?) {
        client.submit(commands, completion: completion)
    }

    package func broadcast(report: [UInt8]) {
        for peer in peers { send(MessageKind.rowReport.message { $0.append(report) }, to: .peer(slot: peer.slot)) }
    }
}

extension SessionService: Postbox {
    var peers: [MeshPeer] { cluster?.mesh.peers ?? [] }

    func send(_ message: OutputBuffer, to endpoint: Endpoint) {
        if case .peer(let slot) = endpoint {
            _ = cluster?.mesh.post(message, to: slot, lane: .replication)
        } else if message.bytes.first.flatMap(MessageKind.init)?.isForLeader == true {
            inbox.post(.message(message, from: .local))
        } else {
            withExtendedLifetime(message) { receive(message.bytes, from: .local) }
        }
    }

    func schedule(at deadline: Int64, _ task: @escaping @Sendable () -> Void) {
        cluster?.mesh.schedule(afterNanoseconds: deadline * 1_000_000 - runtime.read().uptimeNanoseconds) {
            [weak self] in self?.runInline(task)
        }
    }

    func backlog(of endpoint: Endpoint) -> Int {
        if case .peer(let slot) = endpoint { cluster?.mesh.replicationBacklog(of: slot) ?? 0 } else { delegate.backlog }
    }
}
