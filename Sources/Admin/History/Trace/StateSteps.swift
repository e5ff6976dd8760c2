import Dispatcher
import RowQueue
import RuleState
import Windows

/// Follows a message into its stateful rules: from its own notes to the rows of its windows and alarms, which are recorded
/// under ids of their own. It does I/O only through its ``StateEvidence``. [ADR-0038]
struct StateSteps {
    private typealias Step = MessageTrace.Step

    /// A note, and the record that has it as its first step.
    private struct Entry {
        let note: StateNote
        let record: ArchivedRecord

        var rule: String { record.steps[0].rule }
    }

    /// Of one rule. Each row of a window takes a search.
    private static let maxRows = 12
    private static let maxNotes = 100

    /// Those of the rules, and of the actions that have got the rows of windows and alarms.
    private(set) var steps: [MessageTrace.Step] = []
    private(set) var notes: [String] = []
    /// Those of the traced id, which may have been read again.
    private(set) var records: [ArchivedRecord]
    /// Whether the id is that of a window's row or of an alarm.
    private(set) var isRow = false
    /// Whether a rule's state has taken the message, or may still.
    private(set) var isTaken = false
    private let evidence: StateEvidence
    private var rule = ""
    private var rowsLeft = 0

    /// - Parameter isStateful: whether a rule is, at present.
    init(_ id: String, records: [ArchivedRecord], evidence: StateEvidence, isStateful: (String) -> Bool) throws {
        self.records = records
        self.evidence = evidence
        let all = records.flatMap(\.steps)
        let queued = Set(all.filter(\.isStateInput).map(\.rule))
        let rules = queued.union(Self.entries(records).map(\.rule))
        for rule in rules.sorted() {
            (self.rule, rowsLeft) = (rule, Self.maxRows)
            try addRule(id)
        }
        for step in all where step.action.isEmpty && step.result == TraceResult.passed.rawValue {
            // A stateless rule has a step for each of its actions.
            guard !rules.contains(step.rule), isStateful(step.rule), all.count(where: { $0.rule == step.rule }) == 1
            else { continue }
            steps.append(StateWording.unrecorded(rule: step.rule, node: records[0].node))
        }
    }

    private mutating func addRule(_ id: String) throws {
        var own = Self.entries(records).filter { $0.rule == rule }
        if own.isEmpty {
            let answer = try evidence.place(of: id, in: rule)
            if answer.isGone { records = try evidence.records(of: id) }
            own = Self.entries(records).filter { $0.rule == rule }
            if own.isEmpty {
                steps.append(StateWording.waiting(answer, rule: rule))
                isTaken = isTaken || !answer.isGone
            }
        }
        var followed: Set<StateTraceID> = []
        for entry in own.prefix(Self.maxNotes) {
            let note = entry.note
            steps.append(StateWording.step(note, rule: rule, node: entry.record.node))
            if [.counted, .timed, .row].contains(note.kind) { isTaken = true }
            guard note.kind == .counted || note.kind == .timed else {
                if note.kind == .ended || note.kind != .ignored && note.label != .none { addRowArrival(entry) }
                continue
            }
            guard let link = note.link, followed.insert(link).inserted else { continue }
            if note.kind == .counted { try followWindows(of: note, from: link) } else { try followAlarm(link, note) }
        }
        if own.count > Self.maxNotes { noteLimit() }
    }

    private mutating func addRowArrival(_ entry: Entry) {
        guard !isRow else { return }
        isRow = true
        steps.append(StateWording.rowArrival(rule: rule, at: entry.note.time, node: entry.record.node))
    }

    // MARK: Windows

    /// Each row names the key's next one.
    private mutating func followWindows(of counted: StateNote, from first: StateTraceID) throws {
        let isSliding = counted.label == .sliding
        var (link, number) = (StateTraceID?.some(first), Int64(0))
        while let id = link.map(Self.text), isSliding || number < counted.windows {
            guard rowsLeft > 0, !evidence.isOverdue else { return noteLimit() }
            rowsLeft -= 1
            // Aligned windows give several rows under one id if they are revised, or end early and begin again.
            let (rows, all, answer) = try search(id) { entries in
                let row = entries.first { $0.note.position >= counted.position }
                return (row.map { [$0] } ?? [], row != nil)
            }
            guard let row = rows.first else {
                // The message may have left a sliding window that others keep open.
                guard let answer, !(isSliding && number > 0 && answer.place == .state) else { return }
                return steps.append(StateWording.window(of: counted, number: number, answer, rule: rule))
            }
            guard row.note.kind != .ended, !isSliding || row.note.start <= counted.start else {
                let ending = row.note.ending
                guard number == 0 || !isSliding else { return }
                return steps.append(
                    StateWording.left(ending, counted.label, rule: rule, at: row.note.time, node: row.record.node))
            }
            try add(rows, of: id, among: all, isNamed: counted.windows != 1)
            (link, number) = (row.note.link, number + 1)
        }
    }

    // MARK: Alarms

    private mutating func followAlarm(_ link: StateTraceID, _ timed: StateNote) throws {
        guard rowsLeft > 0, !evidence.isOverdue else { return noteLimit() }
        rowsLeft -= 1
        func isEnd(_ entry: Entry) -> Bool { entry.note.kind == .ended || entry.note.label == .resolved }
        let id = Self.text(link)
        // Positions cannot be compared, because an alarm outlasts the edits that begin a new state.
        var (rows, all, answer) = try search(id) { entries in
            let rows = entries.filter { entry in
                switch timed.label {
                case .cleared: isEnd(entry)
                case .firing: isEnd(entry) || entry.note.time > timed.time
                default: true
                }
            }
            return (rows, rows.contains(where: isEnd))
        }
        let isFiring = timed.label == .firing || rows.contains { $0.note.label == .firing }
        if rows.count > Self.maxRows {
            rows = rows.prefix(Self.maxRows - 1) + rows.suffix(1)
            noteLimit()
        }
        // The message's own step has said so.
        if timed.label == .cleared { rows.removeAll { $0.note.kind == .ended && $0.note.label == .cleared } }
        try add(rows, of: id, among: all, isNamed: true)
        if let answer { steps.append(StateWording.alarm(isFiring: isFiring, answer, rule: rule)) }
    }

    // MARK: Rows

    /// Asks the rule for the id unless its records are complete. It may have left the rule since they were read.
    /// - Returns: the rule's answer if they are not.
    private func search(_ id: String, select: ([Entry]) -> (rows: [Entry], isComplete: Bool)) throws -> (
        rows: [Entry], all: [ArchivedRecord], answer: StateEvidence.Answer?
    ) {
        var all = try evidence.records(of: id)
        var found = select(Self.entries(all))
        guard !found.isComplete else { return (found.rows, all, nil) }
        let answer = try evidence.place(of: id, in: rule)
        if answer.isGone {
            all = try evidence.records(of: id)
            found = select(Self.entries(all))
        }
        return (found.rows, all, found.isComplete ? nil : answer)
    }

    /// - Parameter isNamed: whether the steps of the actions say which row they are about.
    private mutating func add(_ rows: [Entry], of id: String, among all: [ArchivedRecord], isNamed: Bool) throws {
        steps += rows.map { StateWording.step($0.note, rule: rule, node: $0.record.node) }
        func isShown(_ record: ArchivedRecord) -> Bool { rows.contains { $0.record.steps[0] == record.steps.first } }
        // A result that was acted on again after a crash has several records.
        let shown = all.filter(isShown)
        func actions(_ records: [ArchivedRecord], _ present: StateEvidence.Actions) -> RecordedSteps {
            let others = Set(records.filter { $0.event == "state" && !isShown($0) }.flatMap(\.actionReferences))
            let outcomes = records.filter { record in
                // A reply does not name its row.
                record.event == "outcome" && (others.isEmpty || record.steps.first?.namesDelivery == true)
                    && !others.contains(record.steps.first?.ref ?? "")
            }
            let letters = present.deadLetters.filter { !others.contains($0.delivery ?? "") }
            return RecordedSteps(shown + outcomes, versions: [:], queues: present.queues, deadLetters: letters)
        }
        var recorded = actions(all, StateEvidence.Actions())
        if recorded.steps.contains(where: { ["not recorded", TraceResult.deadLetter.rawValue].contains($0.outcome) }) {
            let present = try evidence.actions(of: id)
            recorded = actions(try evidence.records(of: id), present)
        }
        notes += recorded.notes
        steps += recorded.steps.filter { $0.stage == .sink }.map { step in
            let row = rows.first { $0.record.actionReferences.contains(step.delivery ?? step.message ?? "") }
            guard isNamed, let row = row ?? (rows.count == 1 ? rows.first : nil) else { return step }
            return StateWording.naming(row.note, in: step)
        }
    }

    private mutating func noteLimit() {
        let note = "The rule \(rule) may have more rows with this message than are listed."
        if !notes.contains(note) { notes.append(note) }
    }

    /// In the order in which the state has made them. Two archives, or a new leader, may have recorded one twice.
    private static func entries(_ records: [ArchivedRecord]) -> [Entry] {
        var seen: Set<ArchivedRecord.Step> = []
        let entries = records.compactMap { record -> Entry? in
            guard record.event == "state", let step = record.steps.first, seen.insert(step).inserted else { return nil }
            return StateStep.note(result: step.result, ref: step.ref, detail: step.detail).map {
                Entry(note: $0, record: record)
            }
        }
        // An alarm's timer and its end may fall on one input.
        func rank(_ note: StateNote) -> Int { note.label == .resolved || note.label == .started ? 1 : 0 }
        return entries.sorted {
            ($0.note.time, $0.note.position, rank($0.note)) < ($1.note.time, $1.note.position, rank($1.note))
        }
    }

    private static func text(_ id: StateTraceID) -> String { SourceMessageID(id).text ?? "" }
}

extension ArchivedRecord {
    /// The ids of the rows and messages that its actions have made.
    fileprivate var actionReferences: [String] { steps.filter { !$0.action.isEmpty && !$0.ref.isEmpty }.map(\.ref) }
}

extension ArchivedRecord.Step {
    fileprivate var namesDelivery: Bool { ![.replied, .republished].contains(TraceResult(rawValue: result)) }
}
