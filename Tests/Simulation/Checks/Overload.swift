import Broker
import Control
import Dispatcher
import Problems

/// A subscriber and a receiver stop, while a burst fills the session's queue and the action's buffer or the dead letters.
///
/// The ``Subscriber`` and the ``RowAudit`` account for each drop. If no fault interferes, this also checks the exact
/// sizes and counts, the alarm, and that the other clients and receivers go on.
final class Overload {
    private struct Burst {
        let startedAt: Int64
        let messages: Range<Int>
        let rows: Range<Int>
        let counted: DropCounters.Counts
        let isRefusing: Bool
        /// The slow session's count of drops when it stops, and when it goes on; nil if no node has answered.
        let earlierSessionDrops: Int?
        var sessionDrops: Int?
    }

    /// Half of them go to the slow receiver, and need about twice its buffer.
    private static let rowCount = 4 * Limits.bufferBytes / RuleBook.paddingBytes

    /// Rows in flight. A buffer drops those that are committed together as a whole.
    private static let rowWindow = 8

    let subscriber: Subscriber
    let publishers: [Publisher]
    private(set) var isActive = false
    private unowned let world: World
    private let messages = Stream("burst/messages", qos: .atLeastOnce)
    /// Of a subscriber that keeps up.
    private let bystander: Account

    init(bystander: Account, in world: World) {
        self.world = world
        self.bystander = bystander
        subscriber = Subscriber("slow", filter: messages.topic, accounts: [Account(messages)], in: world)
        publishers = [(messages, 20), (world.rows.burst, Self.rowWindow)].map {
            Publisher([$0], every: 250, window: $1, in: world)
        }
    }

    func begin() {
        guard !exchange(&isActive, with: true) else { return }
        world.drops.watch(for: 600)
        world.after(600) { [self] in stall() }
    }

    private func stall() {
        let sessionDrops = readSessionDrops()
        let count = world.limits.queueMessages + world.limits.readAhead + 40
        let rows = world.rows.burst
        let burst = Burst(
            startedAt: world.now, messages: messages.count..<messages.count + count,
            rows: rows.count..<rows.count + Self.rowCount, counted: world.drops.total,
            isRefusing: world.chance(oneIn: 3), earlierSessionDrops: sessionDrops)
        subscriber.stall = world.pick(Subscriber.Stall.allCases)
        world.rows.slowSenders = [:]
        world.rows.slowReceiver = burst.isRefusing ? .refusing : .unavailable
        world.trace(
            "overload",
            "begins: the subscriber \(subscriber.stall?.rawValue ?? ""), refusing: \(burst.isRefusing), \(world.limits.fullPolicy.rawValue)"
        )
        // Only a sender that has started applies the bound.
        publishers[1].backlog += 2
        when { [self] in
            !world.rows.slowSenders.isEmpty
        } then: { [self] in
            fill(burst)
        }
    }

    private func fill(_ burst: Burst) {
        publishers[0].backlog += burst.messages.count
        publishers[1].backlog += burst.rows.count - 2
        let mayBlock = world.limits.fullPolicy == .block && !burst.isRefusing
        when { [self] in
            publishers[0].isIdle && (publishers[1].isIdle || mayBlock)
        } then: { [self] in
            let fullAt = world.now
            when { [self] in
                world.now >= fullAt + 3000
            } then: { [self] in
                resume(burst, fullAt: fullAt)
            }
        }
    }

    private func resume(_ burst: Burst, fullAt: Int64) {
        var burst = burst
        if isUndisturbed(burst) { checkOthers(burst, since: fullAt) }
        burst.sessionDrops = readSessionDrops()
        world.trace("overload", "ends")
        subscriber.stall = nil
        world.rows.slowReceiver = nil
        let resumedAt = world.now
        when { [self] in
            world.now >= resumedAt + 3000 && publishers[1].isIdle
                && subscriber.accounts[0].received.contains(burst.messages.upperBound - 1)
        } then: { [self] in
            world.rows.noteBurst(burst.rows, during: burst.startedAt...world.now)
            if isUndisturbed(burst) {
                checkQueue(burst)
                if !burst.isRefusing, world.limits.fullPolicy != .block { checkBuffer(burst) }
            }
            isActive = false
        }
    }

    /// Goes on when the condition holds, or after 20 seconds.
    private func when(_ condition: @escaping () -> Bool, deadline: Int64? = nil, then body: @escaping () -> Void) {
        world.drops.watch(for: 1000)
        let deadline = deadline ?? world.now + 20_000
        guard world.now < deadline, !condition() else { return body() }
        world.after(250) { [self] in when(condition, deadline: deadline, then: body) }
    }

    /// The nodes' counters include the drops of other sessions. Blocks.
    private func readSessionDrops() -> Int? {
        for node in world.nodes where world.calmTime > 0 && node.claimsReadiness {
            // Only its holder finds it.
            guard let session = try? node.run(ClientOperations.show, .init(id: subscriber.id)) else { continue }
            return session.traffic["send_msg.dropped.queue_full"]
        }
        return nil
    }

    private func isUndisturbed(_ burst: Burst) -> Bool {
        world.isCalm(since: burst.startedAt - 2000) && world.readiness.hasServed(since: burst.startedAt - 2000)
    }

    // MARK: While both are full

    private func checkOthers(_ burst: Burst, since fullAt: Int64) {
        if !publishers[0].isIdle { world.report(.slowStopsOthers, "a slow subscriber has stopped its publisher") }
        if bystander.receivedAt < fullAt { world.report(.slowStopsOthers, "another subscriber gets no messages") }
        let rows = world.rows.burstRows(burst.rows, for: RuleBook.healthyReceiver)
        if rows.delivered == 0
            || rows.delivered < rows.acknowledged
                && world.rows.lastRequest(to: RuleBook.healthyReceiver) < world.now - 1000
        {
            world.report(.slowStopsOthers, "a healthy receiver has \(rows.delivered) of \(rows.acknowledged) rows")
        }
        guard !burst.isRefusing else { return }
        for node in world.nodes where node.claimsReadiness {
            node.inspect { [world] _, rules in
                guard rules.sinkStatuses.allSatisfy({ $0.clusterRows < 8 }) else { return }
                world.report(.statusCounters, "\(node.name) shows no backlog for an action whose buffer is full")
            }
        }
    }

    /// The sender raises it. Blocks.
    private func checkAlarm() {
        let alarms = world.nodes.filter(\.isMember).flatMap { node in
            (try? node.run(AlarmOperations.list, .init(activated: true))) ?? []
        }
        guard !alarms.contains(where: { $0.id.kind == Alarms.actions.rowsLost.kind }) else { return }
        world.report(.alarmMissing, "a buffer has dropped rows, and no node raises rows_lost")
    }

    // MARK: Afterwards

    private func checkQueue(_ burst: Burst) {
        let limit = world.limits.queueMessages
        let acknowledged = burst.messages.filter(messages.isAcknowledged)
        let kept = acknowledged.count(where: subscriber.accounts[0].received.contains)
        let counted = world.drops.total.messages - burst.counted.messages
        let detail =
            "a queue of \(limit) kept \(kept) of \(acknowledged.count) messages, and \(counted) drops were counted"
        if kept > limit + Limits.inflight { world.report(.boundExceeded, detail) }
        if kept < min(limit, acknowledged.count) { world.report(.droppedBelowBound, detail) }
        if counted < acknowledged.count - kept { world.report(.dropNotCounted, detail) }
        guard let before = burst.earlierSessionDrops, let after = burst.sessionDrops else { return }
        if after - before > acknowledged.count - kept {
            world.report(.statusCounters, "\(detail), \(after - before) of them for this session")
        }
    }

    private func checkBuffer(_ burst: Burst) {
        let (acknowledged, kept) = world.rows.burstRows(burst.rows, for: RuleBook.slowReceiver)
        let counted = world.drops.total.rows - burst.counted.rows
        let detail = "a buffer kept \(kept) of \(acknowledged) rows, and \(counted) drops were counted"
        // A new sender takes over all stored rows. [docs/reference/sinks.md]
        let mayExceed =
            world.limits.fullPolicy == .dropNewest && world.rows.slowSenders.values.contains { $0.count > 1 }
        if kept * RuleBook.paddingBytes > Limits.bufferBytes, !mayExceed { world.report(.boundExceeded, detail) }
        if kept < acknowledged, (kept + Self.rowWindow) * RuleBook.maxPaddedRowBytes < Limits.bufferBytes {
            world.report(.droppedBelowBound, detail)
        }
        if counted < acknowledged - kept { world.report(.dropNotCounted, detail) }
        if counted > acknowledged - kept { world.report(.statusCounters, detail) }
        if counted > 0 { checkAlarm() }
    }
}
