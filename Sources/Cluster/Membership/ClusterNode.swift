package import Buffers
package import Consensus
package import Logging
package import Mesh

/// A node's part in the cluster: its identity, its copy of the state, and joins and leaves. A node on its own is a cluster
/// of one. This type builds the components and passes calls on to them; it has no state of its own.
///
/// Thread-safe. What is said to block must not be called on an event loop or on the Raft engine's thread.
package final class ClusterNode: Sendable {
    let context: ClusterContext
    let client: MembershipClient
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let members: MemberDirectory
    private let exclusions: ExclusionHandler
    private let participation: Participation
    private let observer: MembershipObserver
    private let reconciler: MembershipReconciler
    private let server: MembershipServer
    private let leaveIntent: LeaveIntent
    private let joinGuard: JoinGuard
    private let entry: ClusterEntry
    private let joiner: ClusterJoiner
    private let leaver: ClusterLeaver
    private let reporter: StatusReporter
    private let followers: FollowerServer
    package let monitor: FitnessMonitor

    package init(_ options: ClusterOptions, storage: any ClusterStorage, mesh: any ClusterMesh, logger: Logger) {
        context = ClusterContext(options, storage: storage, mesh: mesh, logger: logger)
        phase = MembershipPhase(time: options.runtime)
        engine = MetaEngine(context)
        members = MemberDirectory(context, phase: phase, engine: engine)
        exclusions = ExclusionHandler(context, phase: phase, engine: engine, members: members)
        participation = Participation(context, phase: phase, engine: engine, members: members, exclusions: exclusions)
        observer = MembershipObserver(context, engine: engine, members: members)
        reconciler = MembershipReconciler(context, engine: engine, members: members, observer: observer)
        server = MembershipServer(context, phase: phase, engine: engine, reconciler: reconciler)
        client = MembershipClient(context, phase: phase, engine: engine, server: server)
        leaveIntent = LeaveIntent(context, phase: phase, observer: observer)
        joinGuard = JoinGuard(context, phase: phase, engine: engine, members: members, exclusions: exclusions)
        entry = ClusterEntry(
            context, phase: phase, engine: engine, members: members, participation: participation, client: client)
        joiner = ClusterJoiner(
            context: context, phase: phase, members: members, exclusions: exclusions, server: server, client: client,
            joinGuard: joinGuard, entry: entry)
        leaver = ClusterLeaver(
            context: context, phase: phase, engine: engine, members: members, participation: participation,
            client: client,
            entry: entry)
        reporter = StatusReporter(context, phase: phase, engine: engine, members: members, exclusions: exclusions)
        followers = FollowerServer(context, phase: phase, engine: engine)
        monitor = FitnessMonitor(context, phase: phase, engine: engine, members: members, reporter: reporter)
    }

    package var options: ClusterOptions { context.options }
    package var runtime: any Runtime { context.runtime }
    package var machine: MetaStateMachine { context.machine }
    package var store: MetaStore { context.store }
    package var clients: ClientCalls { ClientCalls(context: context) }
    /// Since the node started.
    package var pausedMilliseconds: Int64 { context.pauses.current.totalMilliseconds }
    /// See ``Delays/syncMilliseconds``.
    package var syncMilliseconds: Int64? { context.fitness.current[context.name]?.facts.delays.syncMilliseconds }

    // MARK: Before the start

    /// - Parameter holdsData: names the node's data that a join would lose, or returns nil. It gets the id of the cluster
    ///   to be joined, or nil while that is not known.
    package func guardData(_ holdsData: @escaping @Sendable (_ cluster: UInt64?) -> String?) {
        joinGuard.add(holdsData)
    }

    /// - Parameters:
    ///   - group: called often and from any thread; must not block.
    ///   - shared: nil if it is not known. May block.
    package func describeSessions(
        group: @escaping @Sendable () -> SessionGroupFacts, shared: @escaping @Sendable () -> SharedSessions?
    ) {
        observer.describeSessions(group)
        joinGuard.describeSessions(shared)
    }

    /// - Parameter apply: blocks until the node runs by the current state. A join is complete only afterwards.
    package func applyOnJoin(_ apply: @escaping @Sendable () -> Void) { entry.addApplier(apply) }

    /// - Parameter changed: gets the reason for an exclusion, or nil once the node is in a cluster again. Any thread.
    package func observeExclusion(_ changed: @escaping @Sendable (MeshRefusal?) -> Void) { exclusions.observe(changed) }

    /// - Parameter load: called often and from any thread; must not block.
    package func describeLoad(_ load: @escaping @Sendable () -> NodeLoad) { reporter.describeLoad(load) }

    // MARK: Start and stop

    /// Reads the last known state, and takes part from then on. Blocks on files, not on other nodes.
    package func start() throws(ClusterStorageError) {
        store.attach(context.mesh)
        server.start()
        reporter.start()
        followers.start()
        try participation.start()
        if options.role == .core { reconciler.wake() }
        leaveIntent.start()
        leaver.resume()
        guard !identity.joining.isEmpty else { return }
        context.logger.notice(
            options.role == .core ? "Resuming an interrupted join." : "The replicant is joining its cluster.",
            metadata: ["cluster.via": "\(identity.joining)"])
        entry.resume()
    }

    /// Reports each change of the debounced health, in order, until the node stops.
    package func watchHealth(_ changed: @escaping @Sendable (ClusterHealth) -> Void) {
        reporter.watchHealth(HealthDebouncer(delayMilliseconds: options.timeouts.alarm), changed)
    }

    /// Ends the waits for other nodes, which may take a minute. Before ``stop()``.
    package func endWaiting() { context.calls.stop() }

    package var isStopping: Bool { context.calls.isStopping }

    /// See ``ReplicantShutdown``. Call it after the clients are closed and before ``stop()``.
    package func leaveUntilNextStart() { ReplicantShutdown(context: context, phase: phase).run() }

    package func stop() {
        endWaiting()
        monitor.awaitEnd()
        engine.stop()
    }

    // MARK: Changes

    /// Joins the cluster of the node at `name@host`, `name@host:port` or `host:port`. Blocks until it has that state.
    /// - Parameters:
    ///   - discards: whether this node's own rules and data may be set aside.
    ///   - isDiscovered: discovery has chosen the target. Only an operator may join a node that has left.
    /// - Returns: notes for the operator.
    package func join(_ target: String, discards: Bool, isDiscovered: Bool = false) throws(MetaFailure) -> [String] {
        do { return try joiner.join(target, discards: discards, isDiscovered: isDiscovered) } catch {
            throw context.pauses.explain(error)
        }
    }

    /// See ``LeaveIntent/begin()``. The caller then hands over the node's data, and calls ``leave(abandons:discards:)``.
    package func beginLeave() throws(MetaFailure) { try leaveIntent.begin() }

    /// Follows each ``beginLeave()``. A node that has not left stays a member.
    package func endLeave() { leaveIntent.end() }

    /// See ``ClusterLeaver/leave(abandons:)``.
    package func leave(abandons: Bool = false, discards: Bool = false) throws(MetaFailure) {
        if !discards { try joinGuard.checkLeave() }
        try leaver.leave(abandons: abandons)
    }

    /// Removes another node. Blocks.
    package func forceLeave(_ name: String, mayBeAlive: Bool) throws(MetaFailure) {
        try client.forceLeave(name, mayBeAlive: mayBeAlive)
    }

    /// A node with a new data directory stops waiting for a cluster, and serves as one of its own.
    package func endPending() { participation.remove(.pending) }

    /// While the node is on its own, the discovery of other nodes does not join it.
    package func setWithdrawn(_ isWithdrawn: Bool) { phase.setWithdrawn(isWithdrawn) }

    func setDiscovered(_ addresses: [String]) { entry.setDiscovered(addresses) }

    // MARK: The links

    /// On the mesh's thread.
    package func handle(_ event: MeshEvent) {
        switch event {
        case .heard(let hello):
            if hello.intent == .link { exclusions.linked(to: hello.name) }
            members.heard(hello)
        case .refusedBy(let name, let refusal): exclusions.refused(by: name, refusal)
        case .refused(let hello, let refusal):
            if refusal == .cookie || refusal == .version { exclusions.refused(by: hello.name, refusal) }
            if refusal == .newerEpoch { exclusions.refused(by: hello.name, .oldEpoch) }
            // That cluster has a member of this name and address, so this node has lost its data.
            if refusal == .otherCluster, hello.intent == .link { phase.noteClaim() }
        }
    }

    /// Fault injection: blocks the links to these nodes, and to no others.
    package func setBlocked(_ names: [NodeName: MeshBlock]) { context.mesh.setBlocked(names) }

    // MARK: Queries

    package var identity: ClusterIdentity { phase.identity }
    /// The joins and leaves under way.
    package var plan: MembershipPlan { reconciler.plan }
    /// The same for the session log's leader, which knows its own group best.
    package func plan(sessions: SessionGroupFacts) -> MembershipPlan {
        MembershipPlan(observer.facts(sessions: sessions))
    }
    /// See ``ClusterMarker/pending``.
    package var isPending: Bool { phase.current.isPending }
    /// Why the cluster goes on without this node; nil while it is a member.
    package var exclusion: MeshRefusal? { phase.exclusion }
    /// Which member refuses this node and why, while none is linked.
    package var refusal: String? { exclusions.explanation }
    /// The names of the other members.
    package var others: Set<String> { members.others }
    package var hasOthers: Bool { !others.isEmpty }
    /// The ids of this node and of the linked ones, by name.
    package var alive: [String: UInt64] { members.alive }
    package var reachesOtherCore: Bool { context.linkedCore != nil }
    /// Whether the state is what a leader has committed, and not only the last known one.
    package var isCurrent: Bool { engine.status?.isCurrent ?? (store.state.clusterID != 0) }
    /// The voters of the cluster's Raft log; empty on a replicant.
    package var votingCores: [String] { engine.status?.members.filter { $0.role == .voter }.map(\.name) ?? [] }
    package var isOnlyVoter: Bool { votingCores == [context.name] }
    /// What a node may do, as of the last half second; nil if its facts are unknown.
    package func fitness(of name: String) -> Fitness? { context.fitness.current[name] }
    /// Of this node's Raft log; nil if it has none. Reads a directory.
    package var logSnapshots: ConsensusSnapshots? { engine.consensus?.snapshots }

    /// The members that this node reaches, with itself, and those that it does not.
    package var memberCounts: (running: Int, stopped: Int) {
        let (all, alive) = (store.state.members.values, alive)
        let running = all.count { alive[$0.name] == $0.id }
        return (running, all.count - running)
    }

    /// Asks all linked nodes, for at most a second. Blocks, like the next.
    package func status() -> ClusterStatus { reporter.status() }

    /// Compares the linked nodes' states with this one's.
    package func check() -> (compared: [String], problems: [String: String]) { reporter.check() }

    package var view: ClusterView {
        let before = phase.current
        let (state, status, linked) = (store.state, engine.status, members.linked)
        let identity = before.identity
        var view = ClusterView(id: identity.id, name: options.name, role: options.role)
        view.clusterID = identity.clusterID
        // The engine that was read belongs to this identity only if no switch has begun since.
        view.isSettled =
            !before.isSwitching && identity.joining.isEmpty && (options.role == .replicant || identity.clusterID != 0)
            && phase.identity.id == identity.id
        view.isJoining = !identity.joining.isEmpty && !before.hasCopy
        view.isExcluded = before.exclusion != nil
        view.isCurrent = status?.isCurrent ?? false
        view.isLeader = status?.state == .leader
        view.cores =
            status?.members.filter { $0.role != .spare }
            ?? state.members.values.filter { $0.role == .core && $0.id != identity.id }.map {
                ConsensusMember(id: $0.id, name: $0.name, role: .voter)
            }
        view.memberCount = max(state.members.count, linked.count + 1)
        view.isDiscovering = view.memberCount == 1 && (before.isPending || before.isClaimed(now: runtime.now))
        view.founder = state.sessionFounder
        view.featureLevel = state.featureLevel
        return view
    }
}
