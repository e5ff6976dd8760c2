import RuleEngine

internal import Buffers

/// Makes the rows of an alarm: the key's latest row, with `alert` and `since`.
struct AlarmRows {
    /// Why an alarm ends without a message that resolves it.
    enum Reason: String {
        case expired, forgotten
        case ruleChanged = "rule_changed"

        var ending: StateNote.Ending {
            switch self {
            case .expired: .expired
            case .forgotten: .forgotten
            case .ruleChanged: .ruleChanged
            }
        }
    }

    let context: OperatorContext
    let alarm: StateSettings.Alarm
    let pair = OutputBuffer()

    /// A row that fails counts as sent, so that its end is too.
    func firing(_ state: AlarmState, as kind: StoredFilters.RowKind, key: Bytes, at time: Int64) -> GateVerdict {
        let note = state.trace.map { context.note(.row, about: $0, kind == .reminder ? .reminder : .firing) }
        return emit(.string("firing"), state, as: kind, reason: nil, key: key, at: time, note: note)
    }

    /// The end of a firing alarm passes the filters if its `firing` has.
    func resolved(_ state: AlarmState, reason: Reason?, key: Bytes, at time: Int64) {
        var note = state.trace.map { context.note(.row, about: $0, state.isFiring ? .resolved : .cleared) }
        note?.ending = reason?.ending ?? .message
        guard alarm.resolves, state.isFiring else {
            if let note { context.notes.add(note.changed(to: .ended)) }
            return
        }
        guard state.verdict == .passes else { return context.countHeld(state.verdict, note: note) }
        _ = emit(.string("resolved"), state, as: .end, reason: reason, key: key, at: time, note: note)
    }

    private func emit(
        _ alert: Value, _ state: AlarmState, as kind: StoredFilters.RowKind, reason: Reason?, key: Bytes,
        at time: Int64, note: StateNote?
    ) -> GateVerdict {
        let arena = context.arena
        do throws(EvaluationError) {
            var members: [Member] = []
            func add(_ name: StaticString, _ value: Value) {
                members.append(Member(key: Value.string(name).bytes, value: value))
            }
            // A key that has sent nothing has no other member that is certain to name it.
            if alarm.table != nil { add("key", try ValueCodec.value(key, in: arena)) }
            members += try ValueCodec.value(state.row, in: arena).members
            add("alert", alert)
            add("since", .integer(Int(state.since)))
            if alarm.reminderInterval != nil { add("reminder", .integer(kind == .reminder ? state.reminders : 0)) }
            if let reason { add("reason", try arena.string(reason.rawValue)) }
            // A device's stored key may change between two alarms, so its client keeps its rows in order.
            return try context.emit(
                try arena.object(members), as: kind, at: time, key: DeviceKeys.client(of: key),
                filterKey: context.devices?.pair(key, state.source, in: pair), source: state.source, note: note)
        } catch {
            context.reject(error, at: time, key: key, source: state.source, values: state.row, row: note)
            return .passes
        }
    }
}
