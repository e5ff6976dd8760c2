package import Buffers
package import RowQueue
package import Windows

/// A ``StateNote`` as the first step of a trace record. Its `result` is the note's kind, its `ref` the link, and its
/// `detail` the other fields that apply:
///
///     time=1767258000120 position=17 label=aligned start=1767258000000 end=1767258060000 due=1767258062000 windows=1
package enum StateStep {
    /// The `detail` of a rule's `passed` if the message has gone to the rule's state.
    package static let inputDetail = "to its state"

    /// Does not allocate.
    /// - Parameter detail: scratch space.
    package static func append(_ note: StateNote, rule: String, to steps: OutputBuffer, through detail: OutputBuffer) {
        func add(_ name: StaticString, _ number: Int64) {
            guard number != 0 else { return }
            detail.append(name)
            detail.append(decimal: Int(number))
        }
        func add(_ name: StaticString, _ text: String) {
            guard !text.isEmpty else { return }
            detail.append(name)
            detail.append(text)
        }
        detail.removeAll()
        detail.append("time=" as StaticString)
        detail.append(decimal: Int(note.time))
        add(" position=", note.position)
        add(" label=", name(of: note.label))
        add(" ending=", name(of: note.ending))
        add(" start=", note.start)
        add(" end=", note.end)
        add(" due=", note.due)
        add(" windows=", note.windows)
        add(" cause=", note.cause)
        TraceRecord.appendStep(rule: rule, result(of: note.kind), detail: detail.bytes, to: steps) { output in
            if let link = note.link { SourceMessageID(link).append(to: output) }
        }
    }

    /// The note of a step, without its subject; nil for a step of a later version.
    package static func note(result: String, ref: String, detail: String) -> StateNote? {
        var fields: [Substring: Substring] = [:]
        for field in detail.split(separator: " ").map({ $0.split(separator: "=", maxSplits: 1) }) where field.count == 2
        {
            fields[field[0]] = field[1]
        }
        func number(_ name: Substring) -> Int64 { fields[name].flatMap { Int64($0) } ?? 0 }
        guard let kind = StateNote.Kind.allCases.first(where: { Self.result(of: $0).rawValue == result }),
            let label = StateNote.Label.allCases.first(where: { name(of: $0) == fields["label"] ?? "" }),
            let ending = StateNote.Ending.allCases.first(where: { name(of: $0) == fields["ending"] ?? "" })
        else { return nil }
        var note = StateNote(kind, about: StateTrace(StateTraceID(high: 0, low: 0), archives: 0), at: number("time"))
        (note.position, note.label, note.ending, note.link) = (number("position"), label, ending, StateTraceID(ref))
        (note.start, note.end, note.due, note.windows) = (
            number("start"), number("end"), number("due"), number("windows")
        )
        note.cause = String(fields["cause"] ?? "")
        return note
    }

    private static func result(of kind: StateNote.Kind) -> TraceResult {
        switch kind {
        case .counted: .counted
        case .timed: .timed
        case .ignored: .ignored
        case .row: .row
        case .noRow: .noResult
        case .heldBack: .heldBack
        case .rejected: .failed
        case .ended: .ended
        }
    }

    package static func name(of label: StateNote.Label) -> String {
        switch label {
        case .none: ""
        case .aligned: "aligned"
        case .revised: "revised"
        case .session: "session"
        case .count: "count"
        case .sliding: "sliding"
        case .started: "started"
        case .running: "running"
        case .cleared: "cleared"
        case .firing: "firing"
        case .reminder: "reminder"
        case .resolved: "resolved"
        case .unwatched: "unwatched"
        }
    }

    package static func name(of ending: StateNote.Ending) -> String {
        switch ending {
        case .none: ""
        case .message: "message"
        case .expired: "expired"
        case .forgotten: "forgotten"
        case .ruleChanged: "rule_changed"
        }
    }
}

extension SourceMessageID {
    package init(_ id: StateTraceID) { self.init(high: id.high, low: id.low) }
}

extension StateTraceID {
    /// Nil unless the text is 32 hexadecimal digits.
    package init?(_ text: String) {
        guard text.utf8.count == 32, text.allSatisfy(\.isHexDigit), let high = UInt64(text.prefix(16), radix: 16),
            let low = UInt64(text.suffix(16), radix: 16)
        else { return nil }
        self.init(high: high, low: low)
    }
}
