import Broker
import Dispatcher
import RowQueue

/// The receivers, and the invariants of the rows: each acknowledged one reaches its own receiver, as its action is configured and
/// in its client's order, or is a dead letter. A QoS 2 message has one id.
final class RowAudit {
    struct Row: Hashable {
        let topic: String
        let number: Int

        var receiver: Int { number % RuleBook.receivers }
    }

    enum Outage { case refusing, unreachable(from: SimulatedNode) }

    var outage: Outage?
    var isUnavailable = false
    let streams = [Stream("rows/1", qos: .atLeastOnce), Stream("rows/2", qos: .exactlyOnce)]

    private unowned let world: World
    /// The rank of each row's first arrival, and the ids that it has come with.
    private var arrivals: [Row: (rank: Int, ids: Set<String>)] = [:]
    private var everDead: Set<Row> = []
    /// On disks that the operator has given up.
    private var abandoned: Set<Row> = []
    /// By receiver, the times in which all members had its action enabled.
    private var periods: [[ClosedRange<Int64>]] = Array(repeating: [], count: RuleBook.receivers)
    private var openPeriods: Set<Int> = []
    /// The times in which a member had rows of its own beside other nodes, or was late with the rules. Order and ids are not promised then.
    private var disturbances: [ClosedRange<Int64>] = []
    private var nodesWithOwnRows: Set<String> = []

    init(in world: World) { self.world = world }

    // MARK: Events

    func receive(_ frames: [RowFrame], at receiver: Int, version: Int, from node: SimulatedNode) -> Verdict {
        for frame in frames {
            let (rendered, row) = Self.parse(frame)
            if row.receiver != receiver {
                world.report(.rowMisdirected, "\(node.name) has sent \(row) to receiver \(receiver)")
            }
            if rendered != version {
                world.report(
                    .rowMisdirected,
                    "\(node.name) has sent \(row) as version \(rendered ?? -1) of its action, not \(version)")
            }
        }
        switch outage {
        case .refusing: return .permanent(reason: "refused")
        case .unreachable(let cutOff) where cutOff === node: return .retryable(reason: "no route", fault: .noConnection)
        default: if isUnavailable { return .retryable(reason: "unavailable") }
        }
        for frame in frames {
            let row = Self.parse(frame).row
            world.note(UInt64(row.number))
            let rank = arrivals.count
            arrivals[row, default: (rank, [])].ids.insert(frame.id.text)
        }
        return .delivered
    }

    private static func parse(_ frame: RowFrame) -> (version: Int?, row: Row) {
        let words = String(decoding: frame.body, as: UTF8.self).split(separator: " ")
        return (Int(words[0]), Row(topic: String(words[1]), number: Int(words[2]) ?? -1))
    }

    func rulesChanged() { openPeriods.formIntersection(world.cluster.state.rules.enabled) }

    func step() {
        let book = world.cluster.state.rules
        let members = world.nodes.filter(\.isMember)
        let areCurrent = members.allSatisfy { $0.membership.rules.generation == book.generation }
        for receiver in book.enabled where areCurrent && openPeriods.insert(receiver).inserted {
            periods[receiver].append(world.now...world.now)
        }
        for receiver in openPeriods { periods[receiver].extendLast(to: world.now) }
        for node in members {
            guard let rules = node.rules else { continue }
            if rules.ownRows > 0 { nodesWithOwnRows.insert(node.name) } else { nodesWithOwnRows.remove(node.name) }
        }
        guard !areCurrent || members.count > 1 && members.contains(where: { nodesWithOwnRows.contains($0.name) }) else {
            return
        }
        if disturbances.last?.upperBound ?? .min < world.now - 50 { disturbances.append(world.now - 10...world.now) }
        disturbances.extendLast(to: world.now + 10)
    }

    /// Those that the node answers for.
    func noteDeadLetters(on node: SimulatedNode) -> [(letter: DeadLetter, row: Row)] {
        var found: [(letter: DeadLetter, row: Row)] = []
        do {
            try node.rules?.active.runtime.queues.deadLetters.forEachPage(matching: DeadLetterFilter()) { page in
                found += page.map { ($0, $0.withFrame(Self.parse).row) }
                return true
            }
        } catch { world.trace(node.name, "cannot list its dead letters: \(error.reason)") }
        everDead.formUnion(found.map(\.row))
        return found
    }

    /// Whether the node has no rows of its own, as the alarm `rows_not_replicated` asks before its disk is given up.
    func isReleasable(_ node: SimulatedNode) -> Bool {
        node.rules?.ownRows == 0 && !node.disk.failsReads && node.disk.room == nil
    }

    /// Gives up the node's own dead letters.
    func release(_ node: SimulatedNode) {
        abandoned.formUnion(noteDeadLetters(on: node).filter { !$0.letter.isShared }.map(\.row))
    }

    // MARK: The end

    private func acknowledged(on stream: Stream) -> [(row: Row, during: ClosedRange<Int64>)] {
        stream.acknowledgements.map { (Row(topic: stream.topic, number: $0.number), stream.sentAt[$0.number]...$0.at) }
            .filter { row, during in
                periods[row.receiver].contains {
                    $0.lowerBound < during.lowerBound && during.upperBound < $0.upperBound
                }
            }
            .sorted { $0.row.number < $1.row.number }
    }

    /// Once the faults have ended and all actions are enabled.
    func finish() throws(Violation) {
        try world.run(for: 100)
        var missing = streams.flatMap(acknowledged).map(\.row)
        while true {
            let dead = Set(world.nodes.filter(\.isMember).flatMap(noteDeadLetters).map(\.row))
            missing.removeAll { arrivals[$0] != nil || dead.contains($0) || abandoned.contains($0) }
            guard let first = missing.first else { break }
            var nextListing = world.now + 1000
            try world.wait(for: "\(first) is neither delivered nor a dead letter", else: .rowLost) {
                guard world.now >= nextListing else { return arrivals[first] != nil }
                nextListing = world.now + 5000
                return world.nodes.filter(\.isMember).flatMap(noteDeadLetters).contains { $0.row == first }
            }
        }
        for stream in streams { check(stream) }
        try world.wait(for: "the queues drain") {
            world.nodes.allSatisfy {
                !$0.isMember || $0.rules?.active.runtime.queues.queues.allSatisfy { $0.clusterRows == 0 } == true
            }
        }
        for node in world.nodes where node.isMember { purge(node) }
    }

    private func check(_ stream: Stream) {
        var latest: [Int: (row: Row, rank: Int)] = [:]
        for (row, during) in acknowledged(on: stream)
        where !everDead.contains(row) && !disturbances.contains(where: during.overlaps) {
            guard let (rank, ids) = arrivals[row] else { continue }
            if let before = latest[row.receiver], rank < before.rank {
                world.report(.rowOrder, "\(row), published during \(during) ms, has overtaken \(before.row)")
            }
            if stream.qos == .exactlyOnce, ids.count > stream.maxRows(of: row.number) {
                world.report(
                    .rowTwoIDs, "\(row), published during \(during) ms, has arrived with the ids \(ids.sorted())")
            }
            latest[row.receiver] = (row, rank)
        }
    }

    /// So that the alarms of removed actions end.
    private func purge(_ node: SimulatedNode) {
        guard let letters = node.rules?.active.runtime.queues.deadLetters else { return }
        do throws(SinkFailure) {
            try letters.forEachPage(matching: DeadLetterFilter()) { page throws(SinkFailure) in
                try letters.remove(page)
                return true
            }
        } catch { world.fail(.setup, "\(node.name) cannot purge its dead letters: \(error.reason)") }
    }
}

extension [ClosedRange<Int64>] {
    fileprivate mutating func extendLast(to end: Int64) { self[count - 1] = self[count - 1].lowerBound...end }
}
