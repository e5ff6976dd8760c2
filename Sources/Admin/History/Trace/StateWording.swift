import ConfigSchema
import Dispatcher
import RuleState
import Windows

/// Makes the steps of stateful rules. Each has a `cause` and a `state`, from which the dashboard makes its own sentence.
enum StateWording {
    typealias Step = MessageTrace.Step

    private enum Cause: String {
        case inInputs = "in_inputs"
        case awaitsOrder = "awaits_order"
        case inResults = "in_results"
        case noLeader = "no_leader"
        case leftState = "left_state"
        case oldNode = "old_node"
        case window, revision, session, count, sliding
        case noWindow = "no_window"
        case windowOpen = "window_open"
        case noRowYet = "no_row_yet"
        case leftWindow = "left_window"
        case timerStarted = "timer_started"
        case timerKept = "timer_kept"
        case alarmKept = "alarm_kept"
        case alarmCleared = "alarm_cleared"
        case timerOpen = "timer_open"
        case alarmOpen = "alarm_open"
        case timerEnded = "timer_ended"
        case alarmEnded = "alarm_ended"
        case condition, unwatched, having, `where`, late, future, limit
        case rowID = "row_id"

        var sentence: String {
            switch self {
            case .inInputs: "it waits in the rule's input queue"
            case .awaitsOrder: "the rule keeps it for window.grace, to put its messages in order"
            case .inResults: "the outcome waits in the rule's result queue"
            case .noLeader: "no outcome is recorded, and the rule's state could not be searched in full"
            case .leftState: "no outcome is recorded, and it is in none of the rule's queues"
            case .oldNode: "its node did not record whether the rule's state took it"
            case .window: ""
            case .revision: "it revises a window that had closed"
            case .session: "a session window"
            case .count: "a count window"
            case .sliding: "the sliding windows that end in this period"
            case .noWindow: "it fell between two count windows"
            case .windowOpen: "the window has not closed"
            case .noRowYet: "no row has included it yet"
            case .leftWindow: "it left the window without a further row"
            case .timerStarted: "it started the timer"
            case .timerKept: "the timer kept running"
            case .alarmKept: "the alarm was firing, and kept firing"
            case .alarmCleared: "it ended the alarm or its timer"
            case .timerOpen: "the timer is running"
            case .alarmOpen: "the alarm is firing"
            case .timerEnded: "the timer ended without an alarm"
            case .alarmEnded: "the alarm ended, and the rule sends no resolved rows"
            case .condition: "it does not meet the condition, and no timer was running"
            case .unwatched: "its key is not in the table of silent"
            case .having: "HAVING was false"
            case .where: "WHERE was false"
            case .late: "its window had closed; raise window.grace or window.revise"
            case .future: "its time was more than an hour ahead"
            case .limit: "the state was at a limit: state.max_keys, state.max_bytes or window.max_values"
            case .rowID: "this is the id of a rule's window or alarm, not of a message"
            }
        }
    }

    // MARK: Records

    static func step(_ note: StateNote, rule: String, node: String) -> Step {
        var state = row(note)
        state.ending = name(of: note.ending)
        let (outcome, cause) = meaning(of: note)
        if cause == nil, !note.cause.isEmpty { state.name = note.cause }
        if note.kind == .counted, note.windows > 1 { state.windows = Int(note.windows) }
        var step = make(outcome, cause, state, rule: rule, node: node)
        step.time = note.time
        if note.kind == .timed, note.due > 0 { step.until = note.due }
        return step
    }

    private static func meaning(of note: StateNote) -> (outcome: String, cause: Cause?) {
        switch (note.kind, note.label) {
        case (.counted, .revised): ("counted", .revision)
        case (.counted, .session): ("counted", .session)
        case (.counted, .count): note.windows > 0 ? ("counted", .count) : ("ignored", .noWindow)
        case (.counted, .sliding): ("counted", .sliding)
        case (.counted, _): ("counted", .window)
        case (.timed, .started): ("timed", .timerStarted)
        case (.timed, .firing): ("timed", .alarmKept)
        case (.timed, .cleared): ("cleared", .alarmCleared)
        case (.timed, _): ("timed", .timerKept)
        case (.ignored, let label): ("ignored", label == .unwatched ? .unwatched : .condition)
        case (.row, _): ("row", nil)
        case (.noRow, let label): (TraceResult.noResult.rawValue, label == .none ? .where : .having)
        case (.heldBack, _): (TraceResult.heldBack.rawValue, nil)
        case (.ended, .cleared): ("ended", .timerEnded)
        case (.ended, .resolved): ("ended", .alarmEnded)
        case (.ended, _): ("ended", .leftWindow)
        case (.rejected, _):
            switch StateRejection(rawValue: note.cause) {
            case .late: ("late", .late)
            case .future: (TraceResult.dropped.rawValue, .future)
            case .limit: (TraceResult.dropped.rawValue, .limit)
            case nil: (TraceResult.failed.rawValue, nil)
            }
        }
    }

    /// The message was in a sliding or count window that gave no further row.
    static func left(_ ending: StateNote.Ending, _ label: StateNote.Label, rule: String, at time: Int64, node: String)
        -> Step
    {
        // Only state.ttl ends a count window by itself.
        let state = Step.State(ending: name(of: ending == .none && label == .count ? .expired : ending))
        var step = make("ended", .leftWindow, state, rule: rule, node: node)
        step.time = time
        return step
    }

    /// Says in an action's step which row it is about.
    static func naming(_ note: StateNote, in step: Step) -> Step {
        var step = step
        step.state = row(note)
        step.detail += (step.detail.isEmpty ? "" : "; ") + "row: " + parts(of: row(note)).joined(separator: ", ")
        return step
    }

    static func rowArrival(rule: String, at time: Int64, node: String) -> Step {
        var step = make("row", .rowID, Step.State(), rule: "", node: node)
        (step.stage, step.time, step.rule) = (.received, time, rule)
        return step
    }

    static func unrecorded(rule: String, node: String) -> Step {
        make("not recorded", .oldNode, Step.State(), rule: rule, node: node)
    }

    // MARK: At present

    /// For a message without a note.
    static func waiting(_ answer: StateEvidence.Answer, rule: String) -> Step {
        present(answer, inState: ("queued", .awaitsOrder), Step.State(), rule: rule)
    }

    /// - Parameter number: how many of the message's windows have given their rows.
    static func window(of counted: StateNote, number: Int64, _ answer: StateEvidence.Answer, rule: String) -> Step {
        var state = Step.State()
        if counted.windows > 1 { state.windows = Int(counted.windows - number) }
        let cause = counted.label == .sliding || counted.label == .revised ? Cause.noRowYet : .windowOpen
        var step = present(answer, inState: ("open", cause), state, rule: rule)
        if answer.place == .state, number == 0, counted.due > 0 { step.until = counted.due }
        return step
    }

    static func alarm(isFiring: Bool, _ answer: StateEvidence.Answer, rule: String) -> Step {
        present(answer, inState: isFiring ? ("firing", .alarmOpen) : ("pending", .timerOpen), Step.State(), rule: rule)
    }

    private static func present(
        _ answer: StateEvidence.Answer, inState: (String, Cause), _ state: Step.State, rule: String
    ) -> Step {
        let (outcome, cause): (String, Cause) =
            switch answer.place {
            case .state: inState
            case .inputs: ("queued", .inInputs)
            case .results: ("queued", .inResults)
            case .unknown: ("not recorded", .noLeader)
            case .nowhere: ("not recorded", .leftState)
            }
        return make(outcome, cause, state, rule: rule, node: answer.node)
    }

    // MARK: Sentences

    private static func row(_ note: StateNote) -> Step.State {
        let isAlert =
            note.kind != .timed && note.kind != .ended && [.firing, .reminder, .resolved].contains(note.label)
        return Step.State(
            start: note.start > 0 ? note.start : nil, end: note.end > 0 ? note.end : nil,
            alert: isAlert ? StateStep.name(of: note.label) : nil)
    }

    private static func name(of ending: StateNote.Ending) -> String? {
        ending == .none ? nil : StateStep.name(of: ending)
    }

    private static func make(_ outcome: String, _ cause: Cause?, _ state: Step.State, rule: String, node: String)
        -> Step
    {
        let endings = [
            "message": "ended by a message", "expired": "ended by state.ttl", "forgotten": "its key was forgotten",
            "rule_changed": "the rule was edited, disabled or removed",
        ]
        let detail = [state.name, cause?.sentence] + parts(of: state) + [state.ending.flatMap { endings[$0] }]
        return Step(
            stage: .rule, node: node, subject: rule, outcome: outcome,
            detail: detail.compactMap(\.self).filter { !$0.isEmpty }.joined(separator: ", "), cause: cause?.rawValue,
            state: state)
    }

    private static func parts(of state: Step.State) -> [String] {
        let (start, end) = (state.start.map(time), state.end.map(time))
        let span = start.map { start in end.map { "\(start) to \($0)" } ?? "since \(start)" }
        let windows = state.windows.map { span != nil && end != nil ? "the first of \($0) windows" : "windows: \($0)" }
        return [state.alert, span, windows].compactMap(\.self)
    }

    private static func time(_ milliseconds: Int64) -> String { Timestamp.rfc3339(milliseconds: milliseconds) }
}
