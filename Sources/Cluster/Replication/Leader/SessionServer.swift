import Buffers
import Consensus
import DequeModule
import Logging
import Membership
import RowQueue
import Sessions
import Storage

/// The leader for one term: proposes the nodes' batches, admits and fences nodes, and sends them their updates. All it
/// knows besides the machine is rebuilt from the nodes' hellos. Confined to the log's turns.
final class SessionServer {
    /// Milliseconds.
    private static let announcementInterval: Int64 = 250
    /// Milliseconds in which a registered node has to greet a new leader, if it has been declared down.
    private static let downTimeout: Int64 = 1000

    /// Of the filters in an announcement.
    private static let maxBroadcastBytes = 72 << 10

    private let machine: SessionMachine
    private let proposer: Proposer
    private unowned let postbox: any Postbox
    private let logger: Logger
    private let updates: NodeUpdates
    private let time: any TimeSource
    /// Milliseconds in which a registered node has to greet a new leader, if its link is up.
    private let greetingTimeout: Int64
    private let token: UInt64
    /// Set once the barrier has been applied.
    private(set) var term: UInt64?
    /// Greetings that are answered at the end of a round, and whether their registration has been proposed.
    private var greetings: [Endpoint: (hello: Hello, isProposed: Bool)] = [:]
    /// Monotonic milliseconds since which a node that is not fenced has not been served; by run.
    private var missingSince: [UInt64: Int64] = [:]
    /// The runs that this leader has fenced since they became unfit.
    private var relieved: Set<UInt64> = []
    private var announced: (announcement: Announcement, at: Int64)?
    /// The sessions' room that this leader has proposed last; nil before its first proposal.
    private var proposedRoom: Room?
    /// On a lone node, updates wait until the WAL has their round.
    private var held: Deque<(sequence: UInt64, message: OutputBuffer, endpoint: Endpoint)> = []

    var clusterID: UInt64 = 0
    private(set) var voters: [String] = []
    /// Nil on a node without a cluster.
    private var group: GroupMembership?
    /// This core's store lacks a message that another core's should have. The server must not run another round.
    private(set) var needsRepair = false

    init(
        _ machine: SessionMachine, proposer: Proposer, postbox: any Postbox,
        greetingTimeout: Int64, runtime: any Runtime, logger: Logger
    ) {
        self.greetingTimeout = greetingTimeout
        time = runtime
        token = runtime.random()
        self.machine = machine
        self.proposer = proposer
        self.logger = logger
        self.postbox = postbox
        updates = NodeUpdates(machine, time: runtime)
        updates.feeder.handleDamaged = { [unowned self] in handleDamaged($0, position: $1) }
        updates.isReachable = { [unowned postbox] run in
            postbox.peers.contains { $0.name.text == machine.nodes[run]?.registration.name }
        }
        machine.observer = updates
        proposer.propose(LogEntry.barrier(token: token).encoded)
    }

    func stop() {
        machine.observer = nil
        updates.feeder.cancel()
    }

    /// A proposal was refused, or its outcome is unknown. Another server has to begin, so that the nodes send again.
    var hasFailed: Bool { proposer.hasFailed }
    /// Something has to be tried again in a moment.
    var hasWork: Bool { updates.feeder.hasWork || hasGrantsToSend }
    var hasGrantsToSend: Bool { updates.nodes.values.contains { !$0.grants.isEmpty } }
    /// Monotonic milliseconds at which delayed entries are due; nil without any.
    var proposalDeadline: Int64? { proposer.deadline }
    /// The WAL's sequence number for which an update waits.
    var awaitedSequence: UInt64? { held.first?.sequence }

    func report(of name: String) -> NodeReport? { updates.nodes.values.first { $0.registration.name == name }?.report }

    /// - Parameter cores: of the cluster's Raft log. A wiped core's former self has its name, but is not among them.
    func setGroup(_ group: GroupMembership, cores: [ConsensusMember]) {
        if exchange(&self.group, with: group) != group { announceSoon() }
        voters = group.voters.filter { voter in cores.contains { $0.id == voter.id } }.map(\.name)
    }

    var groupFacts: SessionGroupFacts {
        guard let group else { return .leaderless }
        var applied: [UInt64: UInt64] = [:]
        for member in group.members {
            if let report = report(of: member.name), !report.lacksRetained { applied[member.id] = report.applied }
        }
        return .led(group, sequence: machine.position.sequence, applied: applied)
    }

    /// Another core votes, and is not known to be copying.
    var hasOtherCopy: Bool { voters.count { report(of: $0).map { $0.applied != nil } ?? true } > 1 }

    /// Another core votes, and has reported a current store.
    var hasCurrentCopy: Bool { voters.count { report(of: $0)?.applied != nil } > 1 }

    // MARK: Messages

    func received(_ kind: MessageKind, _ body: Bytes, from endpoint: Endpoint) {
        var input = StoredReader(body)
        if kind == .hello {
            let hello = Hello(&input)
            guard !input.hasFailed, hello.term == term else { return }
            if let node = updates.nodes[hello.registration.run] {
                // A greeting that crossed the welcome.
                if node.registration.generation == hello.registration.generation, node.attempt == hello.attempt {
                    return
                }
                updates.disconnect(hello.registration.run)
            }
            return greetings[endpoint] = (hello, false)
        }
        guard let node = updates.nodes.values.first(where: { $0.endpoint == endpoint }) else { return }
        switch kind {
        case .batch: proposer.propose(body, .immediate)
        case .delayableBatch:
            let urgency = Urgency(rawValue: input.byte()) ?? .immediate
            proposer.propose(input.rest, urgency)
        case .report: node.report = NodeReport(&input)
        case .relay: updates.relay(Relay(&input), from: node)
        case .unsentRequest: updates.add(UnsentRequest(&input))
        default: assertionFailure("Only messages for the leader reach the server.")
        }
    }

    func linkDown(_ endpoint: Endpoint) {
        greetings[endpoint] = nil
        held.removeAll { $0.endpoint == endpoint }
        for (run, node) in updates.nodes where node.endpoint == endpoint {
            updates.disconnect(run)
            missingSince[run] = time.now - Self.downTimeout
        }
    }

    // MARK: Rounds

    /// Precedes the applying of entries.
    /// - Parameter mayRead: whether this round may read backlogs from the disk.
    func beginRound(mayRead: Bool, sendsDropped: Bool) {
        updates.feeder.mayRead = mayRead
        updates.feeder.sendsDropped = sendsDropped
        for node in updates.nodes.values { node.backlog = postbox.backlog(of: node.endpoint) }
        proposer.sendWaiting()
    }

    /// Follows the store's commit.
    /// - Parameter sequence: what the WAL must have before the nodes are told; 0 if the Raft log has it.
    func endRound(awaiting sequence: UInt64, now: Int64) {
        defer { proposer.sendWaiting() }
        if term == nil, updates.barrierToken == token { term = machine.position.sequence }
        if updates.hasMembershipChanged { disconnectFenced() }
        updates.endRound(term: term ?? 0) { held.append((sequence, $0, $1)) }
        guard let term else { return }
        answerGreetings(awaiting: sequence)
        announce(term: term, now: now)
        while let first = held.first, first.sequence <= machine.store.acknowledgeable {
            held.removeFirst()
            postbox.send(first.message, to: first.endpoint)
        }
    }

    private func handleDamaged(_ session: SessionState, position: UInt64) {
        if hasOtherCopy { return needsRepair = true }
        logger.error("A queued message is damaged on disk; it is dropped.")
        proposer.propose(LogEntry.removeDamaged(epoch: session.epoch, position: position).encoded)
    }

    private func disconnectFenced() {
        updates.hasMembershipChanged = false
        for (run, node) in updates.nodes where !isAdmitted(node.registration) {
            updates.disconnect(run)
            sendFenced(node.registration, to: node.endpoint)
        }
    }

    private func isAdmitted(_ registration: Registration) -> Bool {
        machine.nodes[registration.run].map { !$0.isFenced && $0.registration.generation == registration.generation }
            ?? false
    }

    private func sendFenced(_ registration: Registration, to endpoint: Endpoint) {
        postbox.send(MessageKind.fenced.message { $0.append(littleEndian: registration.generation) }, to: endpoint)
    }

    private func answerGreetings(awaiting sequence: UInt64) {
        for (endpoint, (hello, isProposed)) in greetings {
            // A node can be ahead of the machine after a recovery that lost entries.
            if isAdmitted(hello.registration), let state = machine.nodes[hello.registration.run],
                state.registration.confirmed >= hello.registration.confirmed, hello.lastGrant <= machine.lastEpoch
            {
                (greetings[endpoint], missingSince[hello.registration.run]) = (nil, nil)
                if let update = updates.welcome(hello, at: endpoint, state) {
                    held.append((sequence, update, endpoint))
                }
            } else if hello.isRegistered {
                greetings[endpoint] = nil
                sendFenced(hello.registration, to: endpoint)
            } else if !isProposed {
                greetings[endpoint] = (hello, true)
                proposer.propose(LogEntry.register(hello.registration).encoded)
            }
        }
    }

    /// Causes an announcement at the end of the round.
    func announceSoon() { announced = nil }

    private func announce(term: UInt64, now: Int64) {
        let isDiskFull =
            machine.store.log.admission.contains(.diskFull)
            || 2 * voters.count { report(of: $0)?.isDiskFull == true } >= max(1, voters.count)
        let isUpgrading =
            updates.nodes.values.contains(where: \.report.isUpgrading)
            || greetings.values.contains(where: \.hello.report.isUpgrading)
        if let (last, time) = announced, now - time < Self.announcementInterval, last.isDiskFull == isDiskFull,
            last.isUpgrading == isUpgrading, last.voters == voters
        {
            return
        }
        let announcement = Announcement(
            clusterID: clusterID, term: term, sequence: machine.position.sequence, isDiskFull: isDiskFull,
            isUpgrading: isUpgrading,
            upgraded: updates.nodes.values.filter { !$0.report.isUpgrading }.map(\.registration.name),
            voters: voters, broadcasts: largestBroadcasts, outdated: voters.filter { report(of: $0)?.applied == nil },
            group: groupFacts)
        announced = (announcement, now)
        for endpoint in [.local] + postbox.peers.map({ Endpoint.peer(slot: $0.slot) }) {
            postbox.send(MessageKind.announcement.message(announcement.append), to: endpoint)
        }
    }

    private var largestBroadcasts: [Broadcast] {
        var room = Self.maxBroadcastBytes
        return machine.broadcasts.sorted { ($0.sessions, $0.filter) > ($1.sessions, $1.filter) }.filter { broadcast in
            guard broadcast.filter.utf8.count + 8 <= room else { return false }
            room -= broadcast.filter.utf8.count + 8
            return true
        }
    }

    /// Puts the sessions' room into the log, so that all cores drop the same messages.
    func setRoom(_ room: Room) {
        guard term != nil, room != proposedRoom ?? machine.room else { return }
        proposedRoom = room
        proposer.propose(LogEntry.room(room).encoded)
    }

    // MARK: Fencing

    /// Gives the sessions of nodes that are gone or unfit to the fit cores that are served.
    func fenceMissing(now: Int64) {
        guard term != nil else { return }
        let peers = postbox.peers
        let heirs = updates.nodes.filter { _, node in
            !node.report.isUnfit && (node.report.applied != nil || node.endpoint == .local)
        }.keys.sorted()
        fenceUnfit(heirs: heirs)
        missingSince = missingSince.filter { machine.nodes[$0.key]?.isFenced == false }
        for (run, state) in machine.nodes where !state.isFenced && updates.nodes[run] == nil {
            let (name, since) = (state.registration.name, missingSince[run] ?? now)
            missingSince[run] = since
            let timeout = peers.contains { $0.name.text == name } ? greetingTimeout : Self.downTimeout
            guard now - since >= timeout, !heirs.isEmpty else { continue }
            missingSince[run] = now
            logger.notice(
                "A node has stopped answering; other nodes take over its sessions.",
                metadata: ["cluster.node": "\(name)"])
            proposer.propose(LogEntry.fence(run: run, heirs: heirs).encoded)
        }
    }

    /// An unfit node publishes no wills and no delayed messages. It registers again after the fence, and then holds nothing.
    private func fenceUnfit(heirs: [UInt64]) {
        relieved = relieved.filter { machine.nodes[$0] != nil && updates.nodes[$0]?.report.isUnfit != false }
        guard !heirs.isEmpty else { return }
        for run in updates.nodes.filter(\.value.report.isUnfit).keys.sorted() where relieved.insert(run).inserted {
            proposer.propose(LogEntry.fence(run: run, heirs: heirs).encoded)
        }
    }
}
