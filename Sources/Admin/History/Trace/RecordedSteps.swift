import Buffers
import Dispatcher
import RowQueue

/// A line of an archive's trace files, as ``TraceRecord`` writes it.
struct ArchivedRecord: Decodable {
    struct Step: Decodable, Hashable {
        let rule: String
        let action: String
        let result: String
        let ref: String
        let attempts: Int
        let status: Int
        let detail: String

        /// Whether it says that a rule has queued the message for its state.
        var isStateInput: Bool {
            action.isEmpty && result == TraceResult.passed.rawValue && detail == StateStep.inputDetail
        }
    }

    struct Content: Hashable {
        let timestamp: Int64
        let steps: [Step]
    }

    let timestamp: Int64
    let event: String
    let generation: Int
    let parent: String
    var steps: [Step]
    let node: String

    var content: Content { Content(timestamp: timestamp, steps: steps) }
}

/// Turns a message's records into the steps of its rules and actions. It does no I/O.
struct RecordedSteps {
    private typealias Step = MessageTrace.Step

    /// A row is queued this long after its message at most, by the clock of any node.
    private static let maxQueueDelay: Int64 = 2000

    private(set) var steps: [MessageTrace.Step] = []
    private(set) var notes: [String] = []
    /// Nil if the message has no record of its rules.
    let rules: ArchivedRecord?

    /// - Parameters:
    ///   - versions: by rule, the version of its SQL at present.
    ///   - deadLetters: the message's steps for those that are stored at present.
    ///   - hadNoRules: whether it is known that no rule saw the message when it arrived.
    init(
        _ records: [ArchivedRecord], versions: [String: String], queues: [MessageTrace.QueueState],
        deadLetters: [MessageTrace.Step], hadNoRules: Bool = false
    ) {
        rules = records.first { $0.event == "rules" }
        let recorded = Self.steps(of: records, versions: versions)
        let all = Self.merging(deadLetters, into: recorded.map(\.step))
        let outcomes = all.filter { $0.outcome != TraceResult.queued.rawValue }
        let histories = Dictionary(grouping: outcomes, by: \.delivery)
        notes = records.flatMap(\.steps).filter { $0.result == TraceResult.omitted.rawValue }.prefix(1).map {
            "From the rule \($0.rule) on, there were too many rows, so only those with an outcome are listed."
        }
        let first = Set(
            (rules?.steps ?? []).map(\.ref) + records.filter { $0.event == "state" }.flatMap(\.steps).map(\.ref))
        // The record that has queued their rows is made later, and perhaps on a node that is down.
        let stateful = Set(records.flatMap(\.steps).filter(\.isStateInput).map(\.rule))
        let replayed = Set(recorded.filter(\.isOfReplay).compactMap(\.step.delivery))
        for var step in all {
            guard step.outcome != TraceResult.queued.rawValue else {
                if histories[step.delivery] == nil { steps.append(Self.pending(step, queues)) }
                continue
            }
            // Only a replay makes rows that the rules have not queued at first.
            if let delivery = step.delivery, rules != nil || hadNoRules, notes.isEmpty, !first.contains(delivery),
                !Self.isRuleReplay(step), replayed.contains(delivery) || !stateful.contains(step.rule ?? "")
            {
                let source = replayed.contains(delivery) ? "the rule's dead letter" : "the archive"
                step.detail += (step.detail.isEmpty ? "" : ", ") + "from a replay of \(source)"
            }
            steps.append(step)
        }
        for delivery in histories.keys.compactMap(\.self).sorted() {
            let replays = histories[delivery, default: []].filter { $0.outcome == TraceResult.replayed.rawValue }
            // The row was queued once more than it was replayed, and each time has one final outcome.
            guard let last = replays.last, !Self.isRuleReplay(last),
                histories[delivery, default: []].count <= 2 * replays.count
            else { continue }
            steps.append(Self.pending(last, queues))
        }
    }

    /// Whether an action has taken a row of the message.
    var isForwarded: Bool {
        rules?.steps.contains { [.queued, .republished].contains(TraceResult(rawValue: $0.result)) } ?? false
    }

    private static func rule(_ recorded: ArchivedRecord.Step, of record: ArchivedRecord, version: String?) -> Step {
        let change =
            version == nil
            ? "the rule has since been removed" : version != recorded.ref ? "its SQL has since changed" : ""
        // The record of a replay has no generation.
        let generation = record.event == "rules" ? record.generation : nil
        let detail = [recorded.detail, generation.map { "generation \($0)" } ?? "in a replay", change].filter {
            !$0.isEmpty
        }
        return Step(
            stage: .rule, time: record.timestamp, node: record.node, subject: recorded.rule, outcome: recorded.result,
            detail: detail.joined(separator: ", "), generation: generation, changed: !change.isEmpty)
    }

    private static func action(_ recorded: ArchivedRecord.Step, of record: ArchivedRecord) -> Step {
        var step = Step(
            stage: .sink, time: record.timestamp, node: record.node, subject: recorded.action, outcome: recorded.result,
            rule: recorded.rule)
        if recorded.result == TraceResult.replyFailed.rawValue {
            // It is no outcome of the row.
            step.detail = recorded.detail
            return step
        }
        if [.republished, .replied].contains(TraceResult(rawValue: recorded.result)) {
            step.detail = "to \(recorded.detail) as \(recorded.ref)"
            step.message = recorded.ref
            return step
        }
        step.delivery = recorded.ref.isEmpty ? nil : recorded.ref
        step.attempts = recorded.attempts > 0 ? recorded.attempts : nil
        step.status = recorded.status > 0 ? recorded.status : nil
        let parts = [step.attempts.map { "attempt \($0)" }, step.status.map { "HTTP \($0)" }].compactMap(\.self)
        step.detail = (parts + (recorded.detail.isEmpty || parts.contains(recorded.detail) ? [] : [recorded.detail]))
            .joined(separator: ", ")
        return step
    }

    /// The records in which a rule's state has given rows to actions, without the state's own step, which is one of
    /// ``StateSteps``. A result that is acted on again after a crash repeats its steps.
    private static func stateRows(_ records: [ArchivedRecord]) -> [ArchivedRecord] {
        records.filter { $0.event == "state" }.uniqued { $0.steps }.map { record in
            var record = record
            record.steps = Array(record.steps.dropFirst())
            return record
        }
    }

    /// Those of the rules and their states, then the outcomes in the order of their times. Two archives, or a retried write, may have the
    /// same record.
    private static func steps(of records: [ArchivedRecord], versions: [String: String]) -> [(
        step: Step, isOfReplay: Bool
    )] {
        let outcomes = records.filter { $0.event == "outcome" }.uniqued { $0.content }
            // A replayed row may be delivered within the millisecond, before its replay is recorded.
            .sorted { ($0.timestamp, isFinal($0) ? 1 : 0) < ($1.timestamp, isFinal($1) ? 1 : 0) }
        return (records.filter { $0.event == "rules" }.prefix(1) + stateRows(records) + outcomes).flatMap { record in
            let known = record.steps.filter {
                ![nil, .omitted, .delayed, .will].contains(TraceResult(rawValue: $0.result))
            }
            let steps = known.map {
                $0.action.isEmpty ? rule($0, of: record, version: versions[$0.rule]) : action($0, of: record)
            }
            return steps.map { ($0, steps.first.map(isRuleReplay) == true) }
        }
    }

    /// Adds the numbers of the dead letters that are stored, and those that have no record.
    private static func merging(_ deadLetters: [Step], into recorded: [Step]) -> [Step] {
        var seen: Set<[String]> = []
        var steps = recorded
        // Replicated dead letters are on every core.
        for letter in deadLetters where seen.insert([letter.delivery ?? letter.node, letter.detail]).inserted {
            let index = steps.lastIndex { $0.delivery == letter.delivery }
            guard let index, steps[index].outcome == letter.outcome,
                let number = letter.detail.firstRange(of: ", number ")
            else {
                steps.append(letter)
                continue
            }
            steps[index].detail += letter.detail[number.lowerBound...]
        }
        return steps
    }

    /// Whether a rule has evaluated its dead letter again, which ends that dead letter.
    private static func isRuleReplay(_ step: Step) -> Bool {
        step.outcome == TraceResult.replayed.rawValue && step.subject == step.rule.map(DeadLetter.sink(ofRule:))
    }

    /// Whether it is neither a replay nor the removal of an action, which is recorded with the replay.
    private static func isFinal(_ record: ArchivedRecord) -> Bool {
        record.steps.first.map { $0.result != TraceResult.replayed.rawValue && $0.detail != DeadLetter.removedCause }
            ?? true
    }

    /// A row without an outcome is queued if its action still has rows of that age.
    /// - Parameter queued: the step that has queued it.
    private static func pending(_ queued: Step, _ queues: [MessageTrace.QueueState]) -> Step {
        let old = queues.filter { $0.oldest ?? .min <= (queued.time ?? 0) + maxQueueDelay }
        // An edit may have given the action another id.
        let queue = old.first { $0.action == queued.subject } ?? old.first { $0.rules.contains(queued.rule ?? "") }
        let unknown = "it was queued, and no outcome is recorded"
        return Step(
            stage: .sink, node: queued.node, subject: queued.subject, outcome: queue == nil ? "not recorded" : "queued",
            detail: queue.map { $0.reason ?? "" } ?? unknown, rule: queued.rule, delivery: queued.delivery)
    }
}
