import Broker
import Dispatcher
import Membership
import Problems
import RowQueue

/// The receivers, and the outcome of each acknowledged row: it reaches its own receiver as its action is configured, is a
/// dead letter, or was dropped by a full buffer and counted.
final class RowAudit {
    enum Outage { case refusing, unavailable, unreachable(from: SimulatedNode) }

    /// Of the receivers of the edited webhooks, like the next.
    var outage: Outage?
    var isUnavailable = false
    var slowReceiver: Outage?
    /// By order key, the nodes that have sent requests to that receiver.
    var slowSenders: [UInt64: Set<String>] = [:]
    /// Of the webhook that may be paused.
    var pausedReceiver: Int?
    let streams = [Stream("rows/1", qos: .atLeastOnce), Stream("rows/2", qos: .exactlyOnce)]
    let burst = Stream(RuleBook.burstTopic, qos: .atLeastOnce)
    /// Whether the receiver of ``downStreams`` is down.
    var isInLongOutage = false
    let downStreams = [
        Stream(RuleBook.downPrefix + "1", qos: .atLeastOnce), Stream(RuleBook.downPrefix + "2", qos: .exactlyOnce),
    ]
    let upStream = Stream(RuleBook.upTopic, qos: .atLeastOnce)
    let deadLetters: DeadLetterAudit
    let qos0: QoS0RowAudit
    let senders: SenderAudit

    private unowned let world: World
    private let order: RowOrder
    /// Oldest first.
    private var books: [RuleBook] = []
    /// Acknowledged while their action was enabled, in that order.
    private var owed: [Row] = []
    /// Lost with a disk, as docs/reference/guarantees.md says.
    private var abandoned: Set<Row> = []
    private var bursts: [(numbers: Range<Int>, period: ClosedRange<Int64>)] = []
    /// The pairs of a node and a receiver whose last answer was a refusal.
    private var refusals: Set<String> = []
    /// By receiver.
    private var lastRequests: [Int: Int64] = [:]
    /// By receiver, when the first row since its last request was acknowledged.
    private var waitingSince: [Int: Int64] = [:]

    init(in world: World) {
        self.world = world
        order = RowOrder(in: world)
        deadLetters = DeadLetterAudit(in: world)
        qos0 = QoS0RowAudit(in: world)
        senders = SenderAudit(in: world)
        for stream in allStreams {
            stream.onAcknowledgement = { [unowned self, topic = stream.topic] in
                noteAcknowledgement(of: Row(topic: topic, number: $0.number), by: $0.node)
            }
        }
    }

    private var allStreams: [Stream] { streams + downStreams + [upStream, burst] }

    private func stream(of row: Row) -> Stream { allStreams.first { $0.topic == row.topic } ?? burst }

    // MARK: Rules and publishers

    func sentAt(_ row: Row) -> Int64 { stream(of: row).messages[row.number].sentAt }

    func rulesChanged() { books.append(world.book) }

    /// The rules that a node may have made the row with, and all later ones.
    func books(since row: Row) -> ArraySlice<RuleBook> {
        let oldest = stream(of: row).messages[row.number].oldestGeneration
        return books[(books.lastIndex { $0.generation <= oldest } ?? 0)...]
    }

    private func noteAcknowledgement(of row: Row, by node: SimulatedNode) {
        let receiver = row.receiver
        guard books(since: row).allSatisfy({ $0.isEnabled(receiver) }) else { return waitingSince[receiver] = nil }
        owed.append(row)
        order.noteAcknowledgement(of: row, by: node, stream: stream(of: row), mayBeDropped: mayBeDropped(row))
        guard receiver < RuleBook.receivers else { return }
        guard receiver != pausedReceiver else { return waitingSince[receiver] = nil }
        let since = max(waitingSince[receiver] ?? world.now, world.readiness.servingSince ?? world.now)
        waitingSince[receiver] = since
        // Rows that cannot be read stay queued, and have no other copy with one voter.
        if world.voters.count < 2, world.faults.wasActive([.readErrors], during: since...world.now) {
            return waitingSince[receiver] = world.now
        }
        guard world.now - since > Streaks.tolerance, lastRequest(to: receiver) < since else { return }
        world.report(
            .rowsStalled, "receiver \(receiver) has had no request since \(since) ms, while its rows are acknowledged")
    }

    // MARK: Receivers

    func receive(_ frames: [RowFrame], at receiver: Int, version: Int, from node: SimulatedNode) -> Verdict {
        lastRequests[receiver] = world.now
        if receiver == RuleBook.slowReceiver {
            for frame in frames { slowSenders[frame.header.orderKey, default: []].insert(node.name) }
        }
        waitingSince[receiver] = nil
        let rows = frames.compactMap { frame -> (row: Row, frame: RowFrame)? in
            guard let (rendered, row) = Row.parse(frame), row.receiver == receiver, rendered == version else {
                let body = String(decoding: frame.body.prefix(40), as: UTF8.self)
                world.report(
                    .rowMisdirected, "\(node.name) has sent '\(body)' to version \(version) of receiver \(receiver)")
                return nil
            }
            order.noteAttempt(of: row, in: frame, from: node)
            return (row, frame)
        }
        switch outage(of: receiver) {
        case .refusing:
            for (row, frame) in rows { deadLetters.noteRefusal(of: row, bytes: frame.length) }
            refusals.insert("\(node.name) \(receiver)")
            return .permanent(reason: "refused")
        case .unavailable: return .retryable(reason: "unavailable")
        case .unreachable(let cutOff) where cutOff === node: return .retryable(reason: "no route", fault: .noConnection)
        default: if isUnavailable, receiver < RuleBook.receivers { return .retryable(reason: "unavailable") }
        }
        for (row, frame) in rows {
            world.note(UInt64(row.number))
            order.noteArrival(of: row, in: frame, from: node, stream: stream(of: row))
        }
        if !refusals.isEmpty { refusals.remove("\(node.name) \(receiver)") }
        return .delivered
    }

    /// Whether the node's requests to the edited webhooks fail without an answer.
    func cannotReachReceivers(_ node: SimulatedNode) -> Bool {
        if case .unreachable(let cutOff) = outage, cutOff === node { true } else { isUnavailable }
    }

    private func outage(of receiver: Int) -> Outage? {
        switch receiver {
        case RuleBook.slowReceiver: slowReceiver
        case RuleBook.downReceiver: isInLongOutage ? .unavailable : nil
        case RuleBook.healthyReceiver, RuleBook.upReceiver: nil
        default: outage
        }
    }

    func lastRequest(to receiver: Int) -> Int64 { lastRequests[receiver] ?? 0 }

    /// The acknowledged rows that have not reached that receiver.
    func backlog(of receiver: Int) -> Int {
        owed.count { $0.receiver == receiver && !order.hasArrived($0) && !abandoned.contains($0) }
    }

    // MARK: Bursts

    func noteBurst(_ numbers: Range<Int>, during period: ClosedRange<Int64>) { bursts.append((numbers, period)) }

    func burstRows(_ numbers: Range<Int>, for receiver: Int) -> (acknowledged: Int, delivered: Int) {
        let rows = numbers.clamped(to: 0..<burst.count).filter(burst.isAcknowledged)
            .map { Row(topic: burst.topic, number: $0) }.filter { $0.receiver == receiver }
        return (rows.count, rows.count(where: order.hasArrived))
    }

    private func mayBeDropped(_ row: Row) -> Bool {
        row.receiver == RuleBook.slowReceiver && world.limits.fullPolicy != .block
    }

    // MARK: Disks

    /// Lists and checks the dead letters that the node answers for. Blocks.
    func noteDeadLetters(on node: SimulatedNode) -> [(letter: DeadLetter, row: Row)] { deadLetters.list(on: node) }

    /// Whether a fault may have taken rows from the node's own buffer, which has no other copy.
    func mayHaveLostData(_ node: SimulatedNode, since time: Int64) -> Bool {
        let period = time...world.now
        return world.faults.wasActive([.flippedByte], at: node.name, during: period)
            || world.durability != .fsync
                && (world.faults.wasActive([.powerLoss], at: node.name, during: period)
                    || world.faults.wasActive([.blackout], during: period))
    }

    private func mayBeDamaged(_ row: Row) -> Bool {
        let stream = stream(of: row)
        let message = stream.messages[row.number]
        guard let holder = order.holder(of: row), let acknowledgement = message.acknowledgement else { return false }
        // A resent QoS 2 message is acknowledged for the row that its first transmission has made.
        return mayHaveLostData(holder, since: stream.qos == .exactlyOnce ? message.sentAt : acknowledgement.at)
    }

    /// The node's disk is destroyed, with the rows and dead letters that only its own buffer has.
    func release(_ node: SimulatedNode) {
        qos0.release(node)
        abandoned.formUnion(
            owed.filter { !order.hasArrived($0) && order.holder(of: $0) === node })
        guard world.voters.count < 2 else { return }
        // A QoS 2 message gives its row where it arrives first, even if another node acknowledges it later.
        for stream in allStreams where stream.qos == .exactlyOnce {
            for (number, message) in stream.messages.enumerated()
            where message.acknowledgement == nil && message.firstNode === node {
                abandoned.insert(Row(topic: stream.topic, number: number))
            }
        }
    }

    // MARK: The end

    /// Once the faults have ended and all actions are enabled.
    func finish() throws(Violation) {
        var missing = owed.filter { !order.hasArrived($0) && !abandoned.contains($0) }
        let end = world.now + Workload.maxDrainTime
        // Alerts that repeat keep making rows, so a single look may find one that is on its way.
        var looksWithRows = 0
        repeat {
            try world.run(for: 1000)
            looksWithRows = hasQueuedRows ? looksWithRows + 1 : 0
            let dead = Set(world.nodes.filter(\.isMember).flatMap(deadLetters.list).map(\.row))
            missing.removeAll { order.hasArrived($0) || dead.contains($0) }
        } while world.now < end
            && (hasQueuedRows || missing.contains { !mayBeDropped($0) && !deadLetters.mayBeEvicted($0) })
        if looksWithRows >= 3 {
            world.report(.rowsStalled, "rows stay queued after the faults have ended: \(backlogs)")
        }
        world.drops.watch(for: 1500)
        try world.run(for: 1500)
        account(for: missing)
        qos0.finish()
        checkOrder()
        for node in world.nodes where node.isMember {
            deadLetters.purge(on: node)
            if !refusals.isEmpty { deactivateRefusalAlarms(on: node) }
        }
    }

    /// Only a delivery ends them, and no further row comes.
    private func deactivateRefusalAlarms(on node: SimulatedNode) {
        guard let alarms = node.broker?.alarms else { return }
        for alarm in alarms.activated
        where alarm.id.kind == Alarms.actions.rowsRefused.kind || alarm.message.contains("cannot deliver: refused") {
            _ = alarms.deactivate(alarm.id)
        }
    }

    private var hasQueuedRows: Bool {
        world.nodes.contains {
            $0.isMember && $0.rules?.active.runtime.queues.queues.contains { $0.clusterRows > 0 } != false
        }
    }

    private var backlogs: String {
        world.nodes.flatMap { node in
            (node.rules?.active.runtime.queues.queues ?? []).filter { $0.clusterRows > 0 }.map {
                "\(node.name) counts \($0.ownRows) own and \($0.sharedRows) replicated rows of \($0.action.id)"
            }
        }.joined(separator: "; ")
    }

    private func account(for missing: [Row]) {
        deadLetters.checkEvictions(
            missing.count { deadLetters.mayBeEvicted($0) && !mayBeDropped($0) && !mayBeDamaged($0) })
        var dropped = 0
        for row in missing where !deadLetters.mayBeEvicted(row) {
            if mayBeDropped(row), let burst = bursts.first(where: { $0.numbers.contains(row.number) }) {
                if world.drops.isComplete(during: burst.period) { dropped += 1 }
            } else if let acknowledgement = stream(of: row).messages[row.number].acknowledgement {
                if mayBeDamaged(row) { continue }
                world.report(
                    .rowLost,
                    "\(row), first sent at \(sentAt(row)) ms and acknowledged by \(acknowledgement.node.name) at "
                        + "\(acknowledgement.at) ms, is neither delivered nor a dead letter"
                )
            }
        }
        guard dropped > world.drops.total.rows else { return }
        world.report(
            .dropNotCounted, "\(dropped) rows of a full buffer are gone, and \(world.drops.total.rows) were counted")
    }

    private func checkOrder() {
        let rows = owed.filter { !deadLetters.wasDead($0) }.sorted { $0.number < $1.number }
        let byLane = Dictionary(grouping: rows) { "\($0.topic) \($0.receiver) \($0.lane)" }
        let byClient = Dictionary(
            grouping: rows.filter { row in !books(since: row).contains { $0.isKeyed(row.receiver) } }
        ) {
            "\($0.topic) \($0.receiver)"
        }
        for (_, group) in (Array(byLane) + Array(byClient)).sorted(by: { $0.key < $1.key }) {
            order.check(group, of: stream(of: group[0]))
        }
    }
}
