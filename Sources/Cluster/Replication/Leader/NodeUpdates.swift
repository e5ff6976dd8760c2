import Buffers
import DequeModule
import Sessions
import Storage

/// Turns what the machine does into updates for the nodes that the leader serves. Confined to the log's turns.
final class NodeUpdates: SessionObserver {
    /// Milliseconds for which a fenced node may still take itself to be served, and route by its old filters.
    private static let fencedLease = SessionLogClient.leaderTimeout + 100

    let feeder: SessionFeeder
    /// By run.
    private(set) var nodes: [UInt64: NodeConnection] = [:]
    private(set) var barrierToken: UInt64?
    /// Some node has been registered, fenced or removed in this round.
    var hasMembershipChanged = false

    private let machine: SessionMachine
    private let filterChanges = OutputBuffer()
    private var filterVersion: UInt64 = 1
    /// New filters that some node may not route yet, with the version that added them.
    private var unroutedFilters: [FilterKey: UInt64] = [:]
    /// All nodes route by this version of the filters.
    private var routedVersion: UInt64 = 0
    /// The version that the subscriptions of the batch that is being applied need; 0 if all nodes route them.
    private var awaitedVersion: UInt64 = 0
    /// Monotonic milliseconds until which no version counts as routed by all.
    private var leaseEnd = Int64.min
    private var groupMembers = GroupMemberFeed()
    private var unsent: UnsentReader
    private let time: any TimeSource

    init(_ machine: SessionMachine, time: any TimeSource) {
        self.machine = machine
        self.time = time
        feeder = SessionFeeder(machine, time: time)
        unsent = UnsentReader(machine)
    }

    // MARK: Nodes

    /// Serves a registered node: it gets again all that it may have missed. Between rounds only.
    /// - Returns: its first update.
    func welcome(_ hello: Hello, at endpoint: Endpoint, _ state: NodeRecord) -> OutputBuffer? {
        assert(filterChanges.isEmpty, "A node is welcomed between rounds.")
        let run = hello.registration.run
        let node = NodeConnection(hello, at: endpoint, applied: state.registration.confirmed)
        nodes[run] = node
        // SUBACKs may still wait for filters that were added under an earlier leader.
        node.barriers.append((1, filterVersion))
        groupMembers.welcome(node)
        var grants: [NodeConnection.Grant] = machine.delayed.compactMap { key, delayed in
            delayed.run == run && delayed.epoch > hello.lastGrant ? .init(epoch: delayed.epoch, delayedKey: key) : nil
        }
        for session in machine.sessions where session.run == run {
            if session.epoch > hello.lastGrant {
                grants.append(.init(epoch: session.epoch))
            } else {
                feeder.restart(session)
            }
        }
        node.grants = Deque(grants.sorted { $0.epoch < $1.epoch })
        // The shard that has such a session is not known. Each closes its own before it hears of the confirmations.
        for (epoch, client) in state.revoked {
            client.withUnsafeBytes { node.add(.revoked(epoch: epoch, client: $0), for: ShardEvent.allShards) }
        }
        let (filters, needsFilters) = (OutputBuffer(), hello.filterDigest != machine.filterDigest)
        if needsFilters { for key in machine.filters { Self.append(key, isPresent: true, to: filters) } }
        return node.takeUpdate(
            term: hello.term, filterVersion: filterVersion, filters: filters.bytes, allFilters: needsFilters)
    }

    func disconnect(_ run: UInt64) { nodes[run] = nil }

    func relay(_ relay: Relay, from source: NodeConnection) {
        guard nodes[relay.target.run]?.add(relay) != true else { return }
        source.add(.discarded(count: relay.count, reason: relay.dropReason), for: relay.sourceShard)
    }

    func add(_ request: UnsentRequest) { unsent.add(request) }

    /// Follows the store's commit.
    func endRound(term: UInt64, send: (OutputBuffer, Endpoint) -> Void) {
        for node in nodes.values { feeder.sendGrants(to: node) }
        feeder.feedScheduled(nodes)
        if feeder.mayRead { unsent.answer(nodes, now: time.now) }
        groupMembers.update(nodes.values, from: machine)
        if !filterChanges.isEmpty { filterVersion += 1 }
        if !unroutedFilters.isEmpty, case let version = lowestVersion(), version > routedVersion {
            (routedVersion, unroutedFilters) = (version, unroutedFilters.filter { $0.value > version })
        }
        for (run, node) in nodes {
            while let barrier = node.barriers.first, barrier.filterVersion <= lowestVersion(except: run) {
                node.barriers.removeFirst()
            }
            if let update = node.takeUpdate(term: term, filterVersion: filterVersion, filters: filterChanges.bytes) {
                send(update, node.endpoint)
            }
        }
        filterChanges.removeAll()
    }

    /// The version of the filters that every node has, unless it is fenced.
    private func lowestVersion(except own: UInt64? = nil) -> UInt64 {
        guard time.now >= leaseEnd else { return 0 }
        return machine.nodes.lazy.filter { $0.key != own && !$0.value.isFenced }
            .map { self.nodes[$0.key]?.report.filterVersion ?? 0 }.min() ?? filterVersion
    }

    private static func append(_ key: FilterKey, isPresent: Bool, to buffer: OutputBuffer) {
        buffer.append(flag: isPresent)
        key.append(to: buffer)
    }

    // MARK: SessionObserver

    func reachedBarrier(_ token: UInt64) { barrierToken = token }

    func changed(node run: UInt64) {
        defer { awaitedVersion = 0 }
        if machine.nodes[run]?.isFenced == true { leaseEnd = time.now + Self.fencedLease }
        guard let state = machine.nodes[run], !state.isFenced, let node = nodes[run],
            node.registration.generation == state.registration.generation
        else { return hasMembershipChanged = true }
        assert(state.registration.confirmed >= node.applied, "A node's batches are applied in order.")
        node.applied = state.registration.confirmed
        if awaitedVersion != 0 { node.barriers.append((node.applied, awaitedVersion)) }
    }

    func granted(_ session: SessionState) { nodes[session.run]?.grants.append(.init(epoch: session.epoch)) }

    func granted(delayed key: [UInt8], _ delayed: DelayedState) {
        nodes[delayed.run]?.grants.append(.init(epoch: delayed.epoch, delayedKey: key))
    }

    func revoked(epoch: UInt64, client: [UInt8], from holder: Holder) {
        client.withUnsafeBytes { nodes[holder.run]?.add(.revoked(epoch: epoch, client: $0), for: holder.shard) }
    }

    func refused(_ attach: Attach, of run: UInt64, _ refusal: Attach.Refusal, session: SessionState) {
        // A holder that has not been told of the session cannot have changed it.
        let holder = nodes[session.run].flatMap { $0.knows(session.epoch) ? $0 : nil }
        attach.client.withUnsafeBytes { client in
            // A node of the holder's name may be its next run, whose predecessor's connections have ended.
            let isUp = holder != nil || refusal != .stale && isReachable(session.run)
            nodes[run]?.add(
                .refused(client: client, refusal, epoch: session.epoch, isHolderUp: isUp), for: attach.shard)
            guard refusal == .busy, attach.epoch == session.epoch else { return }
            let asker = Holder(run: run, shard: attach.shard)
            holder?.add(
                .wanted(
                    epoch: session.epoch, client: client, by: asker, isCleanStart: attach.isCleanStart,
                    isAccepted: attach.connection != .waiting),
                for: session.status.shard)
        }
    }

    /// Whether a node that is not served may be soon.
    var isReachable: (_ run: UInt64) -> Bool = { _ in false }

    func reconnected(_ session: SessionState) { feeder.restart(session) }

    func queued(_ session: SessionState, position: UInt64, _ note: QueueNote, body: Bytes, bodyNumber: UInt64) {
        guard let node = nodes[session.run] else { return }
        feeder.queued(session, position: position, note, body: body, bodyNumber: bodyNumber, to: node)
    }

    func acknowledged(_ session: SessionState) {
        if !session.queue.isEmpty || session.feed.reportedUnfed != 0 { feeder.schedule(session) }
    }

    func dropping(_ session: SessionState, position: UInt64) {
        guard let node = nodes[session.run] else { return session.feed.dropped &+= 1 }
        feeder.dropping(session, position: position, to: node)
    }

    func discarded(_ count: Int, reason: UInt8, at holder: Holder) {
        nodes[holder.run]?.add(.discarded(count: UInt32(clamping: count), reason: reason), for: holder.shard)
    }

    func foundNoSubscriber(_ publish: Publish, from run: UInt64) {
        nodes[run]?.add(body: publish.body, number: 0, for: 0)
        nodes[run]?.add(.unassigned(group: publish.group, publish.copies), for: 0)
    }

    func changed(filter: FilterKey, isPresent: Bool) {
        Self.append(filter, isPresent: isPresent, to: filterChanges)
        unroutedFilters[filter] = isPresent ? filterVersion + 1 : nil
    }

    func subscribed(to filter: FilterKey) {
        // A node that has not reported to this leader may lack any filter.
        let isAnyUnknown = machine.nodes.contains { run, state in
            !state.isFenced && (nodes[run].map { $0.report.filterVersion == 0 } ?? isReachable(run))
        }
        awaitedVersion = max(awaitedVersion, unroutedFilters[filter] ?? (isAnyUnknown ? filterVersion : 0))
    }
}
