import Buffers
package import Logging
import Synchronization

/// A replicated log: runs the turns of a ``RaftGroup``, and is its thread-safe face. [ADR-0010]
///
/// Two threads take turns. The one whose turn produces a write performs it, and the other one runs the turns that are due
/// meanwhile, so a slow disk delays no heartbeat. Other threads may run a turn with ``runInline(_:)``.
///
/// The state machine first gets ``StateMachine/restore(_:)`` during ``start()``, if this member has known a state, and then
/// the commands in order. After ``stop()`` it gets nothing more.
package final class RaftNode: Consensus {
    private struct Running {
        var group: RaftGroup
        var threads: [NamedThread] = []
        /// Without threads: the last write.
        var write: (any BackgroundTask)?
    }

    private struct Published {
        var status = ConsensusStatus()
        var snapshots = ConsensusSnapshots()
        var observer: (@Sendable (ConsensusStatus) -> Void)?
    }

    private let configuration: RaftConfiguration
    private let machine: any StateMachine
    private let transport: (any RaftTransport)?
    private let logger: Logger
    private let inbox: Inbox
    private let running = Mutex<Running?>(nil)
    private let published = Mutex(Published())

    /// - Parameter transport: nil for a member without links.
    package init(
        _ configuration: RaftConfiguration, machine: any StateMachine, log: Logger = Logger(label: "consensus"),
        transport: (any RaftTransport)?
    ) {
        var logger = log
        logger[metadataKey: "log.group"] = "\(configuration.group)"
        self.configuration = configuration
        self.machine = machine
        self.transport = transport
        self.logger = logger
        inbox = Inbox(configuration)
    }

    /// Reads the log and restores the machine's last known state on the calling thread, then begins to take part.
    ///
    /// - Throws: if files are damaged or entries are missing: the member must not take part then.
    package func start() throws(ConsensusStartError) {
        let group = try RaftGroup(configuration, machine: machine, transport: transport, inbox: inbox, logger: logger)
        running.withLock { $0 = Running(group: group) }
        inbox.open()
        // An only voter leads, and has applied its log, after the first turn.
        if let events = inbox.beginTurn(waits: false), let write = runTurn(of: group, events) {
            inbox.add(.logWritten(write.perform()))
        }
        if let failure = group.failure {
            stop()
            throw ConsensusStartError(.unusable, "\(configuration.folder): \(failure)")
        }
        do {
            for _ in 0..<(configuration.hasThreads ? 2 : 0) { try startThread(for: group) }
        } catch {
            stop()
            throw error
        }
    }

    private func startThread(for group: RaftGroup) throws(ConsensusStartError) {
        let name = "raft-\(configuration.group.prefix(10))"
        let thread = try NamedThread(name, orThrow: ConsensusStartError.noThread) { [self] in
            while let events = inbox.beginTurn(waits: true) {
                if let write = runTurn(of: group, events) { inbox.add(.logWritten(write.perform()), wakes: false) }
            }
        }
        running.withLock { $0?.threads.append(thread) }
    }

    /// Runs a turn if one is due. For the owner of a node without threads.
    package func poll() {
        assert(!configuration.hasThreads, "The node's threads run its turns.")
        guard let events = inbox.beginTurn(waits: false), let group = running.withLock({ $0?.group }),
            let write = runTurn(of: group, events)
        else { return }
        let task = configuration.runtime.run("raft-write") { [inbox] in inbox.add(.logWritten(write.perform())) }
        running.withLock { $0?.write = task }
    }

    private func runTurn(of group: RaftGroup, _ events: [GroupEvent], isInline: Bool = false) -> LogWriter.Write? {
        let write = group.turn(events, isInline: isInline)
        if group.failure == nil { publish(group, hasEnded: false) } else { end(group, inbox.close()) }
        group.answerRequests()
        inbox.endTurn(next: group.deadline, leaves: isInline || write != nil)
        return write
    }

    private func publish(_ group: RaftGroup, hasEnded: Bool) {
        var before = status
        var status = before
        group.update(&status)
        if hasEnded {
            status.state = .unavailable
            status.leader = nil
            status.leaderID = 0
            status.failure = group.failure
        }
        let observer = published.withLock {
            $0.status = status
            $0.snapshots = group.snapshotCounters
            return $0.observer
        }
        before.disk = status.disk
        if status != before { observer?(status) }
    }

    private func end(_ group: RaftGroup, _ events: [GroupEvent]) {
        publish(group, hasEnded: true)
        group.endRequests(events)
    }

    /// Not from a completion, the observer or the state machine.
    package func stop() {
        guard let running = running.withLock({ $0.take() }) else { return }
        let events = inbox.close()
        for thread in running.threads { thread.join() }
        inbox.waitForInlineTurn()
        end(running.group, events)
        running.write?.wait()
        running.group.close()
    }

    // MARK: Consensus

    package func propose(
        _ command: [UInt8], completion: @escaping @Sendable (Result<[UInt8], ProposalError>) -> Void
    ) {
        let limit = configuration.largestCommand
        guard command.count <= limit else {
            return completion(
                .failure(.refused("the command has \(command.count) bytes; at most \(limit) are allowed")))
        }
        if let error = inbox.add(.proposal(Proposal(command: command, completion: completion))) {
            completion(.failure(error))
        }
    }

    package func change(
        _ change: MembershipChange, completion: @escaping @Sendable (Result<Void, ProposalError>) -> Void
    ) {
        if let error = inbox.add(.change(change, completion)) { completion(.failure(error)) }
    }

    package func receive(_ message: [UInt8], from id: UInt64, name: String) {
        inbox.add(.message(message, from: id, name: name))
    }

    package func runInline(_ body: () -> Void) {
        guard let group = running.withLock({ $0?.group }) else { return body() }
        if let events = inbox.beginInlineTurn(after: body) { _ = runTurn(of: group, events, isInline: true) }
    }

    package func observe(_ body: @escaping @Sendable (ConsensusStatus) -> Void) {
        published.withLock { $0.observer = body }
    }

    package var status: ConsensusStatus { published.withLock { $0.status } }
    package var snapshots: ConsensusSnapshots { published.withLock { $0.snapshots } }
}
