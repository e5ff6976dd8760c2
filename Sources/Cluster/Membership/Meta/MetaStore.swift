import Buffers
package import Consensus
package import Mesh
import Synchronization

/// Changes the cluster's state, from whichever node: on the leader, or through it.
///
/// Thread-safe. A command that has to be sent again keeps its key, so that it counts once.
package final class MetaStore: Sendable {
    package let machine: MetaStateMachine
    package let precedence: RulePrecedence
    private let name: NodeName
    private let queue: any TaskQueue
    private let ways = Mutex(Ways())

    /// How commands travel. Nil: not yet, or not any more.
    private struct Ways {
        var consensus: (any Consensus)?
        var links: (any MeshLinks)?
        /// A core that takes commands for a replicant.
        var upstream: NodeName?
        /// What every change is answered with: this node may make none.
        var refusal: MetaFailure?
        var nextStepWithoutLeader: @Sendable () -> String? = { nil }
        var isStopped = false
        /// 0: nothing is to be spread; 1: an entry that does it is on its way; 2: another one is due after it.
        var spreading = 0
    }

    private static let pauseMilliseconds = 40
    private static let callMilliseconds = 3000
    /// Of the first call: a leader that has frozen is asked in vain, and another one is there after a second or so.
    private static let firstCallMilliseconds = 500
    /// After which a committed change that has not come is asked for by another one.
    private static let patienceForCommitted = 300

    /// Milliseconds for a change whose caller names no timeout.
    let changeTimeout: Int

    package init(machine: MetaStateMachine, name: NodeName, timeouts: ClusterTimeouts = .standard) {
        changeTimeout = Int(timeouts.change)
        self.machine = machine
        self.name = name
        precedence = RulePrecedence(runtime: machine.runtime)
        queue = machine.runtime.makeQueue("meta-store")
    }

    var runtime: any Runtime { machine.runtime }
    package var state: MetaState { machine.state }

    /// The engine of a core; it changes when the node joins another cluster.
    package func use(_ consensus: (any Consensus)?) { ways.withLock { $0.consensus = consensus } }

    package func use(upstream: NodeName?) { ways.withLock { $0.upstream = upstream } }

    /// Refuses all changes for this reason from now on; nil takes them again.
    package func refuse(_ reason: MetaFailure?) { ways.withLock { $0.refusal = reason } }

    /// Why the node may make no change; nil if it may.
    package var refusal: MetaFailure? { ways.withLock { $0.refusal } }

    /// - Parameter nextStep: must not block.
    func adviseWithoutLeader(_ nextStep: @escaping @Sendable () -> String?) {
        ways.withLock { $0.nextStepWithoutLeader = nextStep }
    }

    /// What an operator should do about a change that has reached no leader.
    package var nextStepWithoutLeader: String {
        ways.withLock { $0 }.nextStepWithoutLeader() ?? "sluice ctl cluster status"
    }

    /// Forwards by these links from now on, and takes what other nodes forward. Once.
    package func attach(_ links: any MeshLinks) {
        ways.withLock { $0.links = links }
        precedence.attach(links)
        links.handle(.propose) { [weak self] _, body, reply in
            guard let self else { return reply(.failure(.refused("stopping"))) }
            guard let steps = body.first else { return reply(.failure(.refused("the command is missing"))) }
            self.take(Array(body.dropFirst()), steps: steps) { reply(.success($0)) }
        }
    }

    /// Answers what is under way as of unknown outcome.
    package func stop() {
        ways.withLock {
            $0.isStopped = true
            $0.consensus = nil
        }
    }

    // MARK: Propose

    /// Carries a command out. The completion comes once, from any thread, when this node has applied it too.
    /// - Parameter awaitsHere: false for a step that only the next one builds on.
    package func propose(
        _ command: MetaCommand, key: CommandKey? = nil, timeoutMilliseconds: Int? = nil, awaitsHere: Bool = true,
        completion: @escaping @Sendable (Result<MetaAnswer, MetaFailure>) -> Void
    ) {
        let bytes = command.encoded(key ?? .random(runtime))
        guard bytes.count <= MetaLimits.command else {
            completion(
                .failure(
                    .refused(
                        reason: "the change has \(bytes.count) bytes, and the limit is \(MetaLimits.command)",
                        next: "split it into smaller changes")))
            return
        }
        let attempt = Attempt(
            bytes: bytes, deadline: runtime.now + Int64(timeoutMilliseconds ?? changeTimeout), completion: completion)
        attempt.awaitsHere = awaitsHere
        attempt.clusterID = state.clusterID
        queue.async { self.run(attempt) }
    }

    /// Carries a command out and waits for it. Not for an event loop or the engine's thread.
    package func submit(
        _ command: MetaCommand, key: CommandKey? = nil, timeoutMilliseconds: Int? = nil, awaitsHere: Bool = true
    ) throws(MetaFailure) -> MetaAnswer {
        let done = runtime.makeSemaphore()
        let result = Mutex<Result<MetaAnswer, MetaFailure>?>(nil)
        propose(command, key: key, timeoutMilliseconds: timeoutMilliseconds, awaitsHere: awaitsHere) { outcome in
            result.withLock { $0 = outcome }
            done.signal()
        }
        done.wait()
        guard let outcome = result.withLock({ $0 }) else { throw Self.unknown("the node is stopping") }
        return try outcome.get()
    }

    /// Like ``submit(_:key:timeoutMilliseconds:)`` for a command that must be done.
    /// - Returns: whether anything changed, and the generation of the rules after it.
    @discardableResult
    package func change(
        _ command: MetaCommand, timeoutMilliseconds: Int? = nil
    ) throws(MetaFailure) -> (changed: Bool, generation: UInt64) {
        let answer = try submit(command, timeoutMilliseconds: timeoutMilliseconds)
        switch answer {
        case .done(let generation): return (true, generation)
        case .unchanged(let generation): return (false, generation)
        default: throw MetaFailure.of(answer) ?? Self.unknown("unexpected response")
        }
    }

    private static func unknown(_ reason: String) -> MetaFailure {
        .outcomeUnknown(
            reason: reason, next: "check whether it was applied before you try again: sluice ctl cluster status")
    }

    /// One command on its way. Confined to the queue.
    private final class Attempt: @unchecked Sendable {
        let bytes: [UInt8]
        /// Monotonic milliseconds.
        let deadline: Int64
        let completion: @Sendable (Result<MetaAnswer, MetaFailure>) -> Void
        /// Whether it has been handed to somebody who did not say that it is not in the log.
        var mayBeDone = false
        var awaitsHere = true
        /// The cluster that it is meant for; 0 if the node did not know one.
        var clusterID: UInt64 = 0
        var lastReason = ""
        /// How long the leader's answer is waited for; what is sent again counts once.
        var patience: Int { min(MetaStore.firstCallMilliseconds << max(0, unanswered - 1), MetaStore.callMilliseconds) }
        var unanswered = 0
        /// Counts who has been asked: an answer of one who was given up comes too late.
        var turn = 0

        init(
            bytes: [UInt8], deadline: Int64,
            completion: @escaping @Sendable (Result<MetaAnswer, MetaFailure>) -> Void
        ) {
            self.bytes = bytes
            self.deadline = deadline
            self.completion = completion
        }
    }

    private func millisecondsLeft(_ attempt: Attempt) -> Int { Int(max(0, attempt.deadline - runtime.now)) }

    private func run(_ attempt: Attempt) {
        let ways = ways.withLock { $0 }
        guard !ways.isStopped else { return give(up: attempt, "the node is stopping") }
        guard attempt.clusterID == 0 || attempt.clusterID == state.clusterID else {
            return give(up: attempt, "the node has joined or left a cluster meanwhile")
        }
        if let refusal = ways.refusal, !attempt.mayBeDone { return attempt.completion(.failure(refusal)) }
        guard millisecondsLeft(attempt) > 0 else { return give(up: attempt, attempt.lastReason) }
        let turn = attempt.turn
        let next: @Sendable (ProposalOutcome) -> Void = { outcome in
            self.queue.async { self.took(attempt, turn, outcome) }
        }
        switch way(ways) {
        case .here(let consensus): hand(attempt.bytes, to: consensus, next)
        case .over(let node, let links):
            forward(attempt, to: node, links, next)
            watch(attempt, turn, node)
        case .none(let reason): next(.notNow(reason))
        }
    }

    /// Where a command is carried out, as far as this node knows.
    private enum Way {
        case here(any Consensus)
        case over(NodeName, any MeshLinks)
        case none(String)
    }

    private func way(_ ways: Ways) -> Way {
        guard let consensus = ways.consensus else {
            guard let upstream = ways.upstream, let links = ways.links else {
                return .none("no core is reachable")
            }
            return .over(upstream, links)
        }
        let status = consensus.status
        if status.state == .leader { return .here(consensus) }
        if let leader = status.leader, leader != name.text, let links = ways.links {
            return .over(NodeName(leader), links)
        }
        return .none(status.failure ?? Self.noLeader(status))
    }

    /// Waits no longer for a node once another one is to be asked: it may have frozen. What is sent again counts once.
    private func watch(_ attempt: Attempt, _ turn: Int, _ node: NodeName) {
        queue.async(afterMilliseconds: Self.pauseMilliseconds) { [self] in
            guard attempt.turn == turn else { return }
            switch way(ways.withLock { $0 }) {
            case .over(node, _), .none: watch(attempt, turn, node)
            case .here, .over:
                took(attempt, turn, .unknown("\(node), the leader at the time, did not respond"))
                attempt.unanswered = 0
            }
        }
    }

    private static func noLeader(_ status: ConsensusStatus) -> String {
        let voters = status.members.filter { $0.role == .voter }.count
        return voters > 1
            ? "the cores have no leader: fewer than \(voters / 2 + 1) of \(voters) can reach each other"
            : "the Raft group has no leader yet"
    }

    private func hand(
        _ bytes: [UInt8], to consensus: any Consensus, _ next: @escaping @Sendable (ProposalOutcome) -> Void
    ) {
        let machine = machine
        consensus.propose(bytes) { [weak self] result in
            switch result {
            case .success(let answer):
                next(.answered(sequence: machine.state.sequence, answer))
                self?.spread(by: consensus)
            case .failure(.notLeader): next(.notNow("the leader has changed"))
            case .failure(.refused(let reason)): next(.never(reason))
            case .failure(.outcomeUnknown): next(.unknown("leadership was lost while the change was in progress"))
            }
        }
    }

    /// The others learn that an entry is committed with the next one, or with the next heartbeat, which is longer than a person who
    /// changes rules should wait for each of them: so there is a next one.
    private func spread(by consensus: any Consensus) {
        guard consensus.status.members.count > 1 else { return }
        let isFirst = ways.withLock { ways in
            defer { ways.spreading = min(ways.spreading + 1, 2) }
            return ways.spreading == 0
        }
        if isFirst { sendBarrier(by: consensus) }
    }

    private func sendBarrier(by consensus: any Consensus) {
        consensus.propose(MetaCommand.barrier.encoded(.random(runtime))) { [weak self] result in
            // What was committed after this one had left needs another one.
            let isLast = self?.ways.withLock { ways in
                ways.spreading = if case .success = result { ways.spreading - 1 } else { 0 }
                return ways.spreading == 0
            }
            if isLast == false { self?.sendBarrier(by: consensus) }
        }
    }

    private func forward(
        _ attempt: Attempt, to node: NodeName, _ links: any MeshLinks, steps: UInt8 = 1,
        _ next: @escaping @Sendable (ProposalOutcome) -> Void
    ) {
        links.call(
            node, method: .propose, body: [steps] + attempt.bytes,
            timeoutMilliseconds: max(1, min(millisecondsLeft(attempt), attempt.patience))
        ) { result in
            switch result {
            case .success(let body): next(ProposalOutcome(decoding: body))
            case .failure(.notConnected): next(.notNow("there is no link to the leader, \(node)"))
            case .failure(.refused(let reason)): next(.notNow("\(node) refused it: \(reason)"))
            case .failure(.timedOut), .failure(.linkLost): next(.unknown("the leader, \(node), did not respond"))
            }
        }
    }

    private func took(_ attempt: Attempt, _ turn: Int, _ outcome: ProposalOutcome) {
        guard attempt.turn == turn else { return }
        attempt.turn += 1
        switch outcome {
        case .answered(let sequence, let bytes):
            finish(attempt, sequence, bytes)
            return
        case .never(let reason):
            attempt.lastReason = reason
            // What was sent before may still be committed.
            if !attempt.mayBeDone { return give(up: attempt, reason) }
        case .notNow(let reason): attempt.lastReason = reason
        case .unknown(let reason):
            attempt.lastReason = reason
            attempt.mayBeDone = true
            attempt.unanswered = min(attempt.unanswered + 1, 8)
        }
        queue.async(afterMilliseconds: Self.pauseMilliseconds) { self.run(attempt) }
    }

    private func finish(_ attempt: Attempt, _ sequence: UInt64, _ bytes: [UInt8]) {
        let answer: MetaAnswer
        do throws(MetaFormatError) { answer = try MetaAnswer(decoding: bytes) } catch {
            attempt.completion(.failure(Self.unknown("cannot read the response: \(error)")))
            return
        }
        guard attempt.awaitsHere else { return attempt.completion(.success(answer)) }
        awaitApplied(sequence, attempt) { isApplied in
            attempt.completion(
                isApplied
                    ? .success(answer)
                    : .failure(
                        .outcomeUnknown(
                            reason: "the change is committed, but this node has not received it yet",
                            next: "sluice ctl cluster status shows this node's progress")))
        }
    }

    /// Waits until this node has applied what a leader has committed. That leader may be gone: then the next entry of the new one
    /// brings it, of whoever there is.
    private func awaitApplied(
        _ sequence: UInt64, _ attempt: Attempt, _ body: @escaping @Sendable (Bool) -> Void
    ) {
        machine.whenApplied(sequence, timeoutMilliseconds: Self.patienceForCommitted) { [self] isApplied in
            guard !isApplied, millisecondsLeft(attempt) > 0 else { return body(isApplied) }
            let barrier = Attempt(bytes: MetaCommand.barrier.encoded(.random(runtime)), deadline: attempt.deadline) {
                _ in
            }
            queue.async { self.run(barrier) }
            machine.whenApplied(sequence, timeoutMilliseconds: millisecondsLeft(attempt), body)
        }
    }

    private func give(up attempt: Attempt, _ reason: String) {
        let reason = reason.isEmpty ? "no response in time" : reason
        attempt.completion(
            .failure(
                attempt.mayBeDone ? Self.unknown(reason) : .refused(reason: reason, next: nextStepWithoutLeader)))
    }

    // MARK: What others forward

    /// - Parameter steps: how often it may be passed on: two nodes may each take the other for the leader.
    private func take(_ bytes: [UInt8], steps: UInt8, _ reply: @escaping @Sendable ([UInt8]) -> Void) {
        let ways = ways.withLock { $0 }
        guard let consensus = ways.consensus, !ways.isStopped else {
            return reply(ProposalOutcome.notNow("it is not a member of the Raft group").encoded)
        }
        let status = consensus.status
        if status.state == .leader {
            hand(bytes, to: consensus) { reply($0.encoded) }
        } else if steps > 0, let leader = status.leader, leader != name.text, let links = ways.links {
            // A replicant asks any core: one more step to the leader.
            let attempt = Attempt(bytes: bytes, deadline: runtime.now + Int64(Self.callMilliseconds)) { _ in }
            forward(attempt, to: NodeName(leader), links, steps: 0) { reply($0.encoded) }
        } else {
            reply(ProposalOutcome.notNow(Self.noLeader(status)).encoded)
        }
    }
}
