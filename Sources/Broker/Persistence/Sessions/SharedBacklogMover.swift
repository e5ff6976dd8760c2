import Buffers
import Replication
import Sessions
import Topics

/// Moves shared groups' messages from offline persistent sessions to online members, in steps that the leader paces. A
/// message's removal and its new publication are in one batch. Confined to its shard.
final class SharedBacklogMover: SharedBacklogMoving {
    /// Milliseconds after which a request is repeated, because a new leader does not know it.
    private static let requestTimeout: Int64 = 2000

    /// One pass over a session's queue.
    private final class Pass {
        let session: Session
        let held: HeldSession
        /// The pass ends with the client's next connection.
        let connection: UInt32
        /// Nil until the first request; `.max` at the queue's end.
        var position: UInt64?
        /// Another pass follows.
        var repeats = false
        var request: (token: UInt64, sentAt: Int64)?
        /// The batch with the last step's removals; `.max` until it is submitted.
        var awaitedBatch: UInt64 = 0

        init(_ session: Session, _ held: HeldSession) {
            self.session = session
            self.held = held
            connection = held.connection
        }
    }

    private let logs: ShardLogs
    private let holder: SessionHolder
    private let committer: TickCommitter
    private let groups: SharedGroupDispatcher
    private let drops: DropReporter
    private let context: ShardContext
    /// By epoch.
    private var passes: [UInt64: Pass] = [:]
    private var lastToken: UInt64 = 0

    init(_ roles: PersistenceRoles, groups: SharedGroupDispatcher, drops: DropReporter) {
        (logs, holder, committer) = (roles.logs, roles.holder, roles.committer)
        (self.groups, self.drops) = (groups, drops)
        context = logs.context
    }

    func removeAll() { passes = [:] }

    func passOnSharedBacklog(of session: Session) {
        guard let held = HeldSession.of(session) else { return }
        if let pass = passes[held.epoch], isValid(pass) { return pass.repeats = true }
        let pass = Pass(session, held)
        pass.awaitedBatch = logs.writer.lastBatch
        passes[held.epoch] = pass
        advance(pass)
    }

    func timerTick() { for pass in passes.values { advance(pass) } }

    /// The session is on this shard, and has been offline since the pass began.
    private func isValid(_ pass: Pass) -> Bool {
        holder.sessions[pass.held.epoch] === pass.session && pass.held.connection == pass.connection
    }

    private func advance(_ pass: Pass) {
        guard passes[pass.held.epoch] === pass else { return }
        guard isValid(pass) else { return passes[pass.held.epoch] = nil }
        guard logs.holds.confirmedBatch >= pass.awaitedBatch,
            pass.request.map({ context.now - $0.sentAt >= Self.requestTimeout }) ?? true
        else { return }
        if pass.position == .max {
            guard exchange(&pass.repeats, with: false) else { return passes[pass.held.epoch] = nil }
            pass.position = nil
        }
        let position = pass.position ?? 0
        lastToken += 1
        let request = UnsentRequest(
            epoch: pass.held.epoch, token: lastToken, from: position,
            maxMessages: context.settings.queueLimits.paced.messages
        )
        pass.position = position
        pass.request = logs.writer.client.send(request) ? (lastToken, context.now) : nil
    }

    private func pass(epoch: UInt64, token: UInt64) -> Pass? {
        passes[epoch].flatMap { $0.request?.token == token && isValid($0) ? $0 : nil }
    }

    func receive(_ fed: FedMessage?, _ note: QueueNote, position: UInt64, epoch: UInt64, token: UInt64) {
        guard let pass = pass(epoch: epoch, token: token) else { return }
        // The log might take the removal and refuse the message. The timer asks again.
        let state = logs.writer.client.state
        guard !state.refusesWrites, !state.isBehind else { return pass.request = nil }
        pass.position = position + 1
        // QoS 1 moves even if it counts as sent, as all that was fed to a lost node does. The client may have a QoS 2
        // message that was sent. [MQTT-4.8.2-5]
        guard note.qos == 1 || position >= pass.held.sentBelow, let fed,
            let filter = fed.target.flatMap({ SharedFilter(String(decoding: $0.sharedFilter, as: UTF8.self)) }),
            let group = logs.node.router.sharedGroup(filter), group.hasOnlineMember
        else { return }
        if position < pass.held.sentBelow { pass.held.resend.removeAll { $0.position == position } }
        logs.writer.append(.acknowledge(epoch: epoch, position..<position + 1))
        guard fed.message.traits.expiresAt > context.wall else {
            return drops.dropped(fed.queued(note), session: pass.session, reason: .expired)
        }
        // If another node has taken the session meanwhile, neither command counts.
        logs.writer.flowEpoch = epoch
        groups.redispatch(fed.message, to: group)
        logs.writer.flowEpoch = 0
    }

    func endStep(next: UInt64, epoch: UInt64, token: UInt64) {
        guard let pass = pass(epoch: epoch, token: token) else { return }
        let hasMoved = !logs.writer.commands.isEmpty && next != .max
        pass.position = next
        pass.request = nil
        pass.awaitedBatch = .max
        committer.whenCommitted { [unowned self] isCommitted in
            pass.awaitedBatch = isCommitted && hasMoved ? 0 : logs.writer.lastBatch
            if hasMoved { advance(pass) }
        }
    }
}
