import Buffers
import Cluster
import ClusterSimulation
import Consensus

/// A node that joins, leaves and leads on paper: carries out what the pure parts of the membership decide, as ``ClusterNode`` does, over a
/// simulated network and a ``SimulatedLog``.
///
/// Confined to the thread that moves the network's clock.
final class SimulatedMember: MeshLaneOwner, @unchecked Sendable {
    /// What survives the process.
    struct Disk {
        var id: UInt64
        /// Its own, until it joins another.
        var cluster: UInt64
        var epoch: UInt64 = 0
        /// Whom it has asked to let it in, as long as that has not come to its end.
        var joining: [String] = []
        /// The id with which it goes on when it is not let in.
        var own: UInt64?
        var exclusion: MeshRefusal?
        var applied = 0
        var state = MetaState()
    }

    let name: String
    let role: NodeRole
    private(set) var disk: Disk
    private(set) var admission: MeshAdmission
    /// Who can be reached, as far as this node has noticed.
    private(set) var links: [String: MeshStanding] = [:]
    private(set) var isRunning = true
    /// It joins, or leaves.
    private(set) var isBusy = false
    private(set) var isLeaving = false
    /// What became of the last thing that an operator wanted of this node; nil while it goes on.
    private(set) var outcome: MetaFailure?
    private(set) var isAnswered = true

    private let mesh: Mesh
    private let process: SimulatedSockets
    private let hosts: SimulatedHosts
    private let log: SimulatedLog
    private let takeID: () -> UInt64
    private var isServing = false
    private var operations: [(request: MembershipRequest, isWanted: () -> Bool, reply: (MembershipReply) -> Void)] = []
    private var told: [String: Int] = [:]
    private var wasLeader = false
    private var absences = AbsenceClock()
    private var repairs = RepairClock()

    static let patience = 60_000, autoclean: Int64 = 60_000

    init(
        _ name: String, _ role: NodeRole, _ disk: Disk?, hosts: SimulatedHosts, log: SimulatedLog,
        takeID: @escaping () -> UInt64
    ) throws {
        self.name = name
        self.role = role
        self.hosts = hosts
        self.log = log
        self.takeID = takeID
        let id = disk?.id ?? takeID()
        self.disk = disk ?? Disk(id: id, cluster: id)
        admission = MeshAdmission(
            own: MeshStanding(role: role, nodeID: id, clusterID: 0, epoch: 0, membersAsOf: 0))
        // The meshes link all nodes; the scenario decides which of these links are admitted.
        let node = try hosts.start(name)
        mesh = node.mesh
        process = node.process
        introduce()
        mesh.own(.state, self)
        for method in [MeshMethod.join, .leave] {
            mesh.handle(method) { [self] _, body, reply in
                guard let request = try? MembershipRequest(decoding: body) else {
                    return reply(.failure(.refused("malformed")))
                }
                serve(request) { reply(.success($0.encoded)) }
            }
        }
        if !self.disk.joining.isEmpty { goOnJoining(after: 0) }
    }

    var isIdle: Bool { !isBusy && !isLeaving && !isServing && operations.isEmpty }
    /// As far as it knows itself.
    var isMember: Bool { disk.cluster == log.state.clusterID && disk.joining.isEmpty && disk.exclusion == nil }
    /// Whether its log goes on: with it a vote, if it has one.
    var takesPart: Bool { role == .core && disk.cluster == log.state.clusterID && disk.exclusion == nil }
    private var isLeader: Bool { takesPart && log.leader == disk.id }
    private var now: Int64 { hosts.now }

    private var leader: String? {
        guard takesPart, let id = log.leader else { return nil }
        return id == disk.id ? name : links.first { $0.value.nodeID == id }?.key
    }

    private var cores: [String] { links.filter { $0.value.role == .core }.keys.sorted() }

    private func after(_ milliseconds: Int, _ body: @escaping () -> Void) {
        let call = Callback { [self] in if isRunning { body() } }
        hosts.schedule(afterMilliseconds: milliseconds) { call.body() }
    }

    func crash() -> Disk {
        isRunning = false
        process.powerOff()
        log.ended(disk.id)
        return disk
    }

    // MARK: Links

    private func introduce() {
        admission.own.nodeID = disk.id
        admission.own.clusterID = disk.cluster
        noteMembers()
    }

    private func noteMembers() {
        disk.epoch = max(disk.epoch, disk.state.epoch)
        admission.own.epoch = disk.epoch
        admission.own.membersAsOf = disk.state.sequence
        admission.members = disk.state.members.reduce(into: [:]) {
            if $1.key != name { $0[NodeName($1.key)] = $1.value.id }
        }
        admission.removed = Set(disk.state.removed.map(\.id))
    }

    var reached: Set<String> { Set(mesh.peers.map(\.name.text)) }
    func isLinked(_ other: SimulatedMember) -> Bool { links[other.name]?.nodeID == other.disk.id }

    func link(_ other: SimulatedMember) {
        links[other.name] = other.admission.own
        told[other.name] = nil
        tell(other.name)
    }

    func unlink(_ name: String) { links[name] = nil }

    /// Links that would not be made any more.
    var spent: [String] { links.filter { !admission.mayStay(NodeName($0.key), $0.value) }.keys.sorted() }

    func refused(by other: String, _ refusal: MeshRefusal) {
        guard refusal.excludes, disk.exclusion == nil, !isBusy, !isLeaving else { return }
        disk.exclusion = refusal
        log.tell("\(name) is refused by \(other): \(refusal)")
    }

    func up(_ peer: MeshPeer) {}
    func acknowledged(upTo number: UInt64, by peer: MeshPeer) {}
    func down(_ peer: MeshPeer) { links[peer.name.text] = nil }

    // MARK: The log

    /// Entries as they come: to cores from the leader, to replicants from any core.
    func received(_ bytes: Bytes, from peer: MeshPeer) {
        guard let standing = links[peer.name.text] else { return }
        let count = bytes.loadUnaligned(as: Int.self)
        let isSource =
            role == .replicant
            ? standing.role == .core
            : standing.nodeID == log.leader && log.members.contains { $0.id == disk.id && $0.role != .spare }
        if isSource { apply(upTo: count) }
    }

    func apply(upTo count: Int) {
        guard disk.cluster == log.state.clusterID, disk.exclusion == nil, count > disk.applied else { return }
        var isChanged = false
        for entry in log.entries[disk.applied..<min(count, log.entries.count)] {
            guard case .command(let command) = entry else { continue }
            if disk.state.apply(command).change.contains(.members) { isChanged = true }
            disk.state.sequence += 1
        }
        disk.applied = min(count, log.entries.count)
        if isChanged { noteMembers() }
        for peer in links.keys.sorted() { tell(peer) }
    }

    /// Ten times a second.
    func tick() {
        if isLeader { apply(upTo: log.entries.count) }
        if isLeader != wasLeader { told = [:] }
        wasLeader = isLeader
        for peer in links.keys.sorted() { tell(peer) }
    }

    private func tell(_ peer: String) {
        guard role == .core, isMember || isLeader, told[peer] != disk.applied,
            let slot = mesh.peers.first(where: { $0.name.text == peer })?.slot
        else { return }
        told[peer] = disk.applied
        let batch = OutputBuffer()
        batch.append(withUnsafeBytes(of: disk.applied) { Array($0) })
        _ = mesh.post(batch, to: slot, lane: .state)
    }

    // MARK: The side that is asked

    private var view: MembershipView {
        var alive = links.mapValues(\.nodeID)
        alive[name] = disk.id
        return MembershipView(
            state: disk.state, members: log.members, leaderID: disk.id, alive: alive,
            missed: absences.longestMissed(disk.state.members.values, alive: alive, now: now, limit: Self.autoclean))
    }

    private func serve(
        _ request: MembershipRequest, isWanted: @escaping () -> Bool = { true },
        _ reply: @escaping (MembershipReply) -> Void
    ) {
        operations.append((request, isWanted, reply))
        serveNext()
    }

    /// One after another.
    private func serveNext() {
        guard !isServing, !operations.isEmpty else { return }
        isServing = true
        let (request, isWanted, reply) = operations.removeFirst()
        log.tell("\(name) is asked: \(request)")
        let end = { [self] (answer: MembershipReply) in
            log.tell("\(name) answers \(request.name): \(answer)")
            reply(answer)
            isServing = false
            after(0) { self.serveNext() }
        }
        guard isWanted() else { return end(.failed(.notFound(""))) }
        let isOwn = if case .join(let join) = request { join.id == disk.id } else { false }
        guard isOwn || !isBusy else { return end(.failed(.refused(reason: "\(name) is joining itself", next: ""))) }
        guard takesPart else { return end(elsewhere(nil)) }
        if case .join(let join) = request, !isOwn, isLeader, join.role == .core,
            !mesh.peers.contains(where: { $0.name.text == join.name })
        {
            return end(.failed(.refused(reason: "\(name) can't reach \(join.name)", next: "")))
        }
        go(on: MembershipErrand(request, now: now, timeoutMilliseconds: Self.patience), end)
    }

    private func elsewhere(_ leader: String?) -> MembershipReply {
        MembershipPlan.elsewhere(
            disk.state, name: name, role: role, isJoining: !disk.joining.isEmpty, leader: leader, core: cores.first)
    }

    private func go(on errand: MembershipErrand, _ end: @escaping (MembershipReply) -> Void) {
        guard isRunning else { return }
        var errand = errand
        let action =
            isLeader
            ? errand.next(view, now: now)
            : errand.next(elsewhere: elsewhere(leader), isKnown: leader.map { $0 != name } ?? false, now: now)
        switch action {
        case .reply(let reply): end(reply)
        case .wait(let milliseconds): after(milliseconds) { self.go(on: errand, end) }
        case .propose(let command):
            propose(command, until: Int(hosts.now) + 5000) { [self] failure in
                if let failure { end(.failed(failure)) } else { go(on: errand, end) }
            }
        case .change(let change):
            check(change)
            log.propose(.change(change), by: disk.id) { [self] result in
                guard isRunning else { return }
                guard let failure = Self.failure(result) else { return after(0) { self.go(on: errand, end) } }
                if let reply = errand.failed(failure) { return end(reply) }
                after(MembershipErrand.pauseMilliseconds) { self.go(on: errand, end) }
            }
        }
    }

    private static func failure(_ result: Result<MetaAnswer, ProposalError>) -> MetaFailure? {
        switch result {
        case .success(let answer): MetaFailure.of(answer)
        case .failure(.refused(let reason)): .refused(reason: reason, next: "try again")
        case .failure(.notLeader): .refused(reason: "the leader has changed", next: "try again")
        case .failure(.outcomeUnknown): .outcomeUnknown(reason: "leadership was lost meanwhile", next: "try again")
        }
    }

    /// By whichever leader there is, and again for a while, as the store does.
    private func propose(_ command: MetaCommand, until deadline: Int, _ end: @escaping (MetaFailure?) -> Void) {
        let id = leader.flatMap { $0 == name ? disk.id : links[$0]?.nodeID } ?? 0
        log.propose(.command(command), by: id) { [self] result in
            guard isRunning else { return }
            if case .success(let answer) = result { return after(0) { end(MetaFailure.of(answer)) } }
            guard Int(hosts.now) < deadline else { return end(.outcomeUnknown(reason: "no leader", next: "")) }
            after(40) { self.propose(command, until: deadline, end) }
        }
    }

    /// Of what a leader does; for ``MembershipSimulation``.
    private(set) var problems: [String] = []

    /// No change may take the cores' majority from those that the leader reaches. A new voter is there by then: the log waits for it.
    private func check(_ change: MembershipChange) {
        if case .assign(_, .voter) = change { return }
        let view = view
        func isHeld(_ members: [ConsensusMember]) -> Bool {
            let voters = members.filter { $0.role == .voter }
            return voters.count { view.alive[$0.name] == $0.id } * 2 > voters.count
        }
        let after = SimulatedLog.changed(log.members, by: .change(change))
        if isHeld(log.members), !isHeld(after) { problems.append("\(change) takes the majority of \(log.members)") }
    }

    /// Every some seconds.
    func look() {
        guard isLeader else {
            absences = AbsenceClock()
            return
        }
        for member in repairs.due(MembershipPlan.interrupted(view), now: now) { complete(member) }
        let overdue = absences.overdue(
            disk.state.members.values.sorted { $0.name < $1.name }, alive: view.alive, now: now, limit: Self.autoclean)
        for member in overdue { remove(member.name, mayBeAlive: false) { _ in } }
    }

    private func complete(_ member: ClusterMember) {
        let join = MembershipRequest.Join(
            name: member.name, id: member.id, role: member.role, address: member.address, version: member.version,
            featureLevel: member.featureLevel, time: 1, clusterID: disk.cluster)
        let isWanted = { [self] in isLeader && MembershipPlan.interrupted(view).contains(member) }
        serve(.join(join), isWanted: isWanted) { [self] reply in
            guard isWanted(), case .failed = reply else { return }
            repairs.failed(member, now: now)
        }
    }

    // MARK: The side that asks

    private func ask(
        _ request: MembershipRequest, via first: String?, hops: Int = 8, _ end: @escaping (MembershipReply) -> Void
    ) {
        let take = { [self] (reply: MembershipReply) in
            guard isRunning else { return }
            guard case .leader(let name, _) = reply, hops > 1 else { return end(reply) }
            ask(request, via: name, hops: hops - 1, end)
        }
        guard let first, first != name else { return serve(request, take) }
        let call = Answer(body: take)
        let method: MeshMethod = if case .join = request { .join } else { .leave }
        mesh.call(
            NodeName(first), method: method, body: request.encoded, timeoutMilliseconds: Self.patience
        ) { result in
            switch result {
            case .success(let body):
                call.body((try? MembershipReply(decoding: body)) ?? .failed(.notFound("an answer that can be read")))
            case .failure(let error): call.body(MembershipReply(error, of: NodeName(first)))
            }
        }
    }

    private struct Answer: @unchecked Sendable { let body: (MembershipReply) -> Void }

    private func begin() {
        outcome = nil
        isAnswered = false
    }

    private func end(_ failure: MetaFailure?) {
        outcome = failure
        isAnswered = true
        log.tell("\(name) is told: \(failure.map { "\($0)" } ?? "done")")
    }

    private func request(id: UInt64, cluster: UInt64) -> MembershipRequest {
        .join(
            MembershipRequest.Join(
                name: name, id: id, role: role, address: name, version: "1", featureLevel: ClusterFeatures.level,
                time: 1, clusterID: cluster))
    }

    /// Founds the cluster that the others join.
    func found() {
        log.found(by: disk.id, name)
        let member = ClusterMember(
            name: name, id: disk.id, role: role, address: name, joined: 1, version: "1",
            featureLevel: ClusterFeatures.level)
        for command in [
            MetaCommand.found(clusterID: disk.cluster, name: "c"), .putMember(member),
            .raiseFeatureLevel(ClusterFeatures.level),
        ] { log.propose(.command(command), by: disk.id) { _ in } }
    }

    func join(_ target: String) {
        guard isIdle, !isMember, disk.joining.isEmpty || disk.exclusion != nil else { return }
        begin()
        isBusy = true
        ask(request(id: 0, cluster: 0), via: target) { [self] reply in
            guard case .accepted(let offer) = reply else {
                isBusy = false
                if case .failed(let failure) = reply { end(failure) } else { end(.notFound("the leader")) }
                return
            }
            let cores = offer.members.filter { $0.role == .core && $0.name != name }.map(\.name)
            become(Disk(id: takeID(), cluster: offer.id, epoch: offer.epoch, joining: [target] + cores, own: disk.id))
            enter { [self] failure in
                isBusy = false
                end(failure)
                switch failure {
                case nil: break
                case .outcomeUnknown?: goOnJoining(after: 0)
                default: goBack()
                }
            }
        }
    }

    private func become(_ disk: Disk) {
        self.disk = disk
        log.tell("\(name) is \(disk.id) now, in \(disk.cluster)")
        links = [:]
        introduce()
    }

    /// What it had before it wanted to join, or a cluster of its own.
    private func goBack() { goAlone(disk.own ?? takeID()) }

    private func goAlone(_ id: UInt64) { become(Disk(id: id, cluster: id)) }

    private func enter(_ end: @escaping (MetaFailure?) -> Void) {
        let attempt = JoinAttempt(name: name, cores: disk.joining.count)
        enter(attempt, 0, until: Int(hosts.now) + Self.patience, end)
    }

    private func enter(
        _ attempt: JoinAttempt, _ index: Int, until deadline: Int, _ end: @escaping (MetaFailure?) -> Void
    ) {
        var attempt = attempt
        guard index < disk.joining.count else {
            if let reason = attempt.endRound() { return end(reason) }
            guard Int(hosts.now) < deadline else { return end(attempt.unknown) }
            return after(500) { self.enter(attempt, 0, until: deadline, end) }
        }
        let core = disk.joining[index]
        guard mesh.peers.contains(where: { $0.name.text == core }) else {
            return enter(attempt, index + 1, until: deadline, end)
        }
        ask(request(id: disk.id, cluster: disk.cluster), via: core) { [self] reply in
            switch attempt.take(reply) {
            case .accepted(let cluster): awaitState(cluster.sequence, until: deadline + 1000, end)
            case .refused(let reason): end(reason)
            case .open: enter(attempt, index + 1, until: deadline, end)
            }
        }
    }

    private func awaitState(_ sequence: UInt64, until deadline: Int, _ end: @escaping (MetaFailure?) -> Void) {
        if disk.state.sequence >= sequence {
            disk.joining = []
            disk.own = nil
            return end(nil)
        }
        guard Int(hosts.now) < deadline else { return end(.outcomeUnknown(reason: "the state has not come", next: "")) }
        after(50) { self.awaitState(sequence, until: deadline, end) }
    }

    private func goOnJoining(after pause: Int) {
        let id = disk.id
        after(pause) { [self] in
            guard disk.id == id, !disk.joining.isEmpty, disk.exclusion == nil else { return }
            enter { [self] failure in
                guard failure != nil, disk.id == id else { return }
                goOnJoining(after: 5000)
            }
        }
    }

    func leave() {
        guard isIdle, isMember, disk.state.members.count > 1 else { return }
        begin()
        isLeaving = true
        let request = MembershipRequest.Leave(name: name, id: disk.id, isForced: false, mayBeAlive: true, time: 1)
        ask(.leave(request), via: leader ?? cores.first) { [self] reply in
            isLeaving = false
            if case .failed(let failure) = reply { return end(failure) }
            goAlone(takeID())
            end(nil)
        }
    }

    /// Another node.
    func remove(_ other: String, mayBeAlive: Bool, _ end: @escaping (MetaFailure?) -> Void) {
        let request = MembershipRequest.Leave(
            name: other, id: log.state.members[other]?.id ?? 0, isForced: true, mayBeAlive: mayBeAlive, time: 1)
        ask(.leave(request), via: leader ?? cores.first) { reply in
            if case .failed(let failure) = reply { end(failure) } else { end(nil) }
        }
    }
}
