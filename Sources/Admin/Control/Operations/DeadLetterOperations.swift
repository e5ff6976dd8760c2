import Broker
import Dispatcher
import RowQueue

/// All conditions must hold. A time is a duration before the present, such as `2h`, or RFC 3339.
package struct DeadLetterQuery: ControlMessage {
    /// A letter's number, a `webhook-id` or a message id.
    package var id: String?
    package var sink: String?
    /// A part of the cause.
    package var cause: String?
    /// The whole cause.
    package var exactCause: String?
    package var since: String?
    package var until: String?
    /// For showing: how many of the latest. For replaying: how many of the oldest.
    package var limit: Int?
    /// For showing: by node, only letters with a lower number.
    package var before: [String: UInt64]?
    package var dryRun: Bool?
    /// For replaying: the sink that gets them instead of their own.
    package var to: String?
    /// Nil where all nodes are asked: the leader then answers for the letters of replicated rows.
    package var replicated: Replicated?

    package enum Replicated: String, CaseIterable, ControlMessage {
        /// A node that does not lead asks the leader.
        case included
        case only
        case excluded
    }

    package init(
        id: String? = nil, sink: String? = nil, cause: String? = nil, exactCause: String? = nil, since: String? = nil,
        until: String? = nil, limit: Int? = nil, dryRun: Bool? = nil
    ) {
        self.id = id
        self.sink = sink
        self.cause = cause
        self.exactCause = exactCause
        self.since = since
        self.until = until
        self.limit = limit
        self.dryRun = dryRun
    }

    /// Whether `id` is a number that each node has for a letter of its own.
    package var hasLocalNumber: Bool {
        id.flatMap { UInt64($0) }.map { DeadLetter.isLocal(number: $0) } ?? false
    }

    fileprivate var summary: String {
        [
            ("id", id), ("sink", sink), ("cause", cause), ("exact_cause", exactCause), ("since", since),
            ("until", until), ("limit", limit?.description), ("to", to),
            ("dry_run", dryRun == true ? "true" : nil),
        ]
        .compactMap { name, value in value.map { "\(name)=\($0)" } }.joined(separator: " ")
    }
}

package struct DeadLetterRecord: ControlMessage {
    package var number: UInt64
    /// The row's `webhook-id`.
    package var id: String
    @Nullable package var messageId: String?
    /// Milliseconds since 1970.
    package var at: Int
    package var sink: String
    /// What the user calls the sink.
    package var sinkName: String
    package var rule: String
    package var cause: String
    package var error: String
    package var attempts: Int
    @Nullable package var status: Int?
    @Nullable package var location: String?
    package var response: String
    package var request: RequestRecord
}

/// One node's dead letters. The leader's include those of replicated rows.
package enum DeadLetterOperations {
    package struct Group: ControlMessage {
        package var sink: String
        /// What the user calls the sink.
        package var sinkName: String
        package var cause: String
        package var count: Int
        package var firstAt: Int
        package var lastAt: Int
        /// Of the latest letter, like the next.
        package var error: String
        package var response: String

        package var isOfRule: Bool { DeadLetter.rule(ofSink: sink) != nil }
    }

    package struct Replayed: ControlMessage {
        package var replayed: Int
        package var skipped: Int
        /// How many letters stay, by reason.
        package var reasons: [String: Int]
        package var dryRun: Bool
    }

    package struct Purged: ControlMessage {
        package var purged: Int
        package var dryRun: Bool
    }

    private static let maxShownBytes = 16 << 20
    private static let maxReplayLimit = 1_000_000

    static let all: [any AnyControlOperation] =
        [groups, elsewhere, show, replay, purge, ReplicatedLetterAccess.isLeader] + LetterEvaluation.all

    /// By sink and cause.
    package static let groups: ControlOperation<DeadLetterQuery, [Group]> = ControlOperation<DeadLetterQuery, [Group]>
        .query("dlq.list") { plane, caller, query in
            try ReplicatedLetterAccess.run(groups, query, plane, caller) {
                try localGroups(plane, caller, query)
            } merge: { own, replicated in
                Dictionary((own + replicated).map { ([$0.sink, $0.cause], $0) }) { first, second in
                    var sum = first.lastAt > second.lastAt ? first : second
                    (sum.count, sum.firstAt) = (first.count + second.count, min(first.firstAt, second.firstAt))
                    return sum
                }.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.value)
            }
        }.slow

    /// The letters that only the other nodes have, which an operation on this node leaves out.
    package static let elsewhere = ControlOperation<DeadLetterQuery, Gathered<[Group]>>.query("dlq.elsewhere") {
        plane, caller, query in
        var local = query
        local.replicated = .excluded
        // The same number on another node is another letter.
        let others = query.hasLocalNumber ? [] : plane.members.filter { $0 != plane.node.name }
        return try plane.gather(groups.with(peerTimeout: .seconds(4)), local, as: caller, on: others)
    }

    private static func localGroups(_ plane: ControlPlane, _ caller: Caller, _ query: DeadLetterQuery) throws -> [Group]
    {
        var groups: [[String]: Group] = [:]
        try forEachPage(query, plane) { page in
            for letter in page {
                // A rule's error may quote the payload.
                let known = groups[[letter.sink, letter.cause]]
                groups[[letter.sink, letter.cause]] = Group(
                    sink: letter.sink, sinkName: known?.sinkName ?? SinkNames.displayName(of: letter.sink),
                    cause: letter.cause, count: (known?.count ?? 0) + 1,
                    firstAt: known?.firstAt ?? Int(letter.time),
                    lastAt: Int(letter.time),
                    error: letter.isOfRule && !caller.seesPayloads
                        ? "the rule failed with \(letter.cause)" : letter.reason,
                    response: caller.seesPayloads ? letter.response : ""
                )
            }
        }
        return groups.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.value)
    }

    /// The latest letters, the oldest of them first; fewer than the limit if their bodies exceed 16 MiB.
    package static let show: ControlOperation<DeadLetterQuery, Page<DeadLetterRecord>> = ControlOperation<
        DeadLetterQuery, Page<DeadLetterRecord>
    >.query("dlq.show", .administer) {
        plane, caller, query in
        try ReplicatedLetterAccess.run(show, query, plane, caller) {
            try latest(plane, query)
        } merge: { own, replicated in
            let letters = (own.data + replicated.data).sorted { ($0.at, $0.number) < ($1.at, $1.number) }
            return Page(data: Array(letters.suffix(query.limit ?? 10)), count: own.count + replicated.count)
        }
    }.slow

    private static func latest(_ plane: ControlPlane, _ query: DeadLetterQuery) throws -> Page<DeadLetterRecord> {
        let limit = query.limit ?? 10
        guard (1...1000).contains(limit) else {
            throw ControlError(.invalid, "the limit must be a number from 1 to 1000")
        }
        var (latest, count): ([DeadLetter], Int) = ([], 0)
        try forEachPage(query, plane) { page in
            let page = page.filter { $0.number < query.before?[plane.node.name] ?? .max }
            count += page.count
            // Pages follow the numbers, which rise with time only within one queue.
            func rank(_ letter: DeadLetter) -> (Int64, UInt64) {
                (query.before == nil ? letter.time : 0, letter.number)
            }
            latest = (latest + page).sorted { rank($0) < rank($1) }.suffix(limit)
            var bytes = latest.reduce(0) { $0 + ($1.request.body?.count ?? 0) }
            while latest.count > 1, bytes > maxShownBytes { bytes -= latest.removeFirst().request.body?.count ?? 0 }
        }
        let records = latest.map {
            DeadLetterRecord(
                number: $0.number, id: $0.deliveryID, messageId: $0.messageID, at: Int($0.time), sink: $0.sink,
                sinkName: SinkNames.displayName(of: $0.sink),
                rule: $0.ruleID,
                cause: $0.cause, error: $0.reason, attempts: $0.attempts, status: $0.status, location: $0.location,
                response: $0.response, request: RequestRecord($0.request))
        }
        return Page(data: records, count: count)
    }

    package static let replay: ControlOperation<DeadLetterQuery, Replayed> = .change("dlq.replay", audit: \.summary) {
        plane, caller, query in
        try ReplicatedLetterAccess.run(replay, query, plane, caller) {
            try replayLocally(plane, caller, query)
        } merge: { own, replicated in
            Replayed(
                replayed: own.replayed + replicated.replayed, skipped: own.skipped + replicated.skipped,
                reasons: own.reasons.merging(replicated.reasons, uniquingKeysWith: +), dryRun: own.dryRun)
        }
    }

    private static func replayLocally(_ plane: ControlPlane, _ caller: Caller, _ query: DeadLetterQuery) throws
        -> Replayed
    {
        guard (1...maxReplayLimit).contains(query.limit ?? 1) else {
            throw ControlError(.invalid, "the limit must be a number from 1 to \(maxReplayLimit)")
        }
        let filter = try filter(query, plane)
        let limit = query.limit ?? .max
        let isDryRun = query.dryRun == true
        let rows = try plane.rules.active.runtime.replay(
            filter, to: query.to.map { try SinkOperations.sink($0, plane).id }, limit: limit, isDryRun: isDryRun)
        var replayed = rows.replayed
        var reasons = rows.skipped
        if query.to == nil {
            let events = try RuleLetterReplay(
                filter, limit: limit - replayed, isDryRun: isDryRun, node: plane.node,
                sinks: plane.rules.active.runtime,
                findEvaluator: LetterEvaluation(plane: plane, caller: caller).evaluator(ofRule:)
            )
            replayed += events.replayed
            reasons.merge(events.skipped, uniquingKeysWith: +)
        } else if replayed == 0, reasons.isEmpty, query.id != nil || query.sink != nil {
            // No statement has selected these messages, so another action must not get them.
            try forEachPage(query, plane) { page in
                reasons[
                    "the dead letters of a rule go only to the rule with its id, so --to does not apply", default: 0] +=
                    page.count
            }
        }
        guard query.id == nil || replayed > 0 || !reasons.isEmpty else { throw notFound }
        return Replayed(replayed: replayed, skipped: reasons.values.reduce(0, +), reasons: reasons, dryRun: isDryRun)
    }

    package static let purge: ControlOperation<DeadLetterQuery, Purged> = .change("dlq.purge", audit: \.summary) {
        plane, caller, query in
        try ReplicatedLetterAccess.run(purge, query, plane, caller) {
            try purgeLocally(plane, query)
        } merge: { own, replicated in
            Purged(purged: own.purged + replicated.purged, dryRun: own.dryRun)
        }
    }

    private static func purgeLocally(_ plane: ControlPlane, _ query: DeadLetterQuery) throws -> Purged {
        var count = 0
        try forEachPage(query, plane) { page throws(SinkFailure) in
            if query.dryRun != true { try plane.rules.active.runtime.purge(page) }
            count += page.count
        }
        return Purged(purged: count, dryRun: query.dryRun == true)
    }

    private static let notFound = ControlError(.notFound, "there is no such dead letter\nNext: sluice ctl dlq list")

    private static func forEachPage(
        _ query: DeadLetterQuery, _ plane: ControlPlane, _ body: ([DeadLetter]) throws(SinkFailure) -> Void
    ) throws {
        var isFound = false
        try plane.rules.active.runtime.queues.deadLetters.forEachPage(matching: filter(query, plane)) {
            page throws(SinkFailure) in
            isFound = true
            try body(page)
            return true
        }
        guard isFound || query.id == nil else { throw notFound }
    }

    /// Includes removed actions. A rule's id stands for its own dead letters and for those of its actions.
    private static func sinks(named name: String, _ plane: ControlPlane) throws(ControlError) -> Set<String> {
        let active = plane.rules.active
        let letters = active.runtime.queues.deadLetters
        let removed = letters.removedActions
        var ids = SinkNames.find(name, among: active.sinkDescriptions).map(\.id)
        ids += SinkNames.find(name, amongIDs: removed.map(\.id)) + removed.filter { $0.name == name }.map(\.id)
        let own = SinkNames.ruleLetters(named: name, among: plane.rules.ruleStatuses.map(\.id))
        // An action's name has precedence over a rule's id.
        if !ids.contains(where: { SinkNames.isNamed($0, name) }) { ids += own }
        if ids.isEmpty {
            do {
                ids = SinkNames.find(name, amongIDs: Array(try letters.countsBySink(includesRemoved: true).keys))
            } catch {
                throw ControlError(.failed, error.reason)
            }
        }
        guard !ids.isEmpty else {
            throw SinkNames.notFound(name, among: Set(active.sinkDescriptions.map(\.id) + removed.map(\.id)).sorted())
        }
        return Set(ids)
    }

    private static func filter(_ query: DeadLetterQuery, _ plane: ControlPlane) throws(ControlError) -> DeadLetterFilter
    {
        // An unset shell variable must not turn a filter into "all".
        for (name, value) in [
            ("sink", query.sink), ("to", query.to), ("cause", query.cause), ("exact_cause", query.exactCause),
        ]
        where value == "" {
            throw ControlError(.invalid, "\(name) is empty")
        }
        var filter = DeadLetterFilter()
        filter.id = query.id
        filter.isReplicated =
            switch query.replicated {
            case .only: true
            case .excluded: false
            case .included, nil: nil
            }
        filter.sinks = try query.sink.map { name throws(ControlError) in try sinks(named: name, plane) }
        filter.cause = query.cause
        filter.exactCause = query.exactCause
        let now = plane.node.runtime.read().wall
        filter.since =
            try query.since.map { text throws(ControlError) in try PastTime.milliseconds(text, of: "since", now: now) }
            ?? .min
        filter.until =
            try query.until.map { text throws(ControlError) in try PastTime.milliseconds(text, of: "until", now: now) }
            ?? .max
        return filter
    }
}
