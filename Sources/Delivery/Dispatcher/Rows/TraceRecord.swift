package import Buffers
package import RowQueue
import RuleEngine

/// What a rule or an action did with a message. The raw values are stored in archives.
package enum TraceResult: String, Sendable {
    case passed
    case noResult = "selected nothing"
    /// By `sample`, `on_change`, `suppress` or `throttle`.
    case heldBack = "held back"
    case failed
    /// The action's `when` did not hold, or the action is disabled.
    case skipped
    case queued
    case republished
    case delivered
    /// The action has published the row's reply.
    case replied
    case replyFailed = "reply failed"
    case deadLetter = "dead letter"
    /// From the dead letters, so the row is queued again.
    case replayed
    case dropped
    /// The rule's FROM matched, but the rule was disabled.
    case disabled
    /// Of no rule: the message was published after its delay.
    case delayed
    /// Of no rule: the message is a client's will.
    case will
    /// Of a declaration, a validation or a transformation that has failed, with `on_invalid` as the step's action.
    case invalid
    /// Of a transformation, with its changes as the step's detail.
    case transformed
    /// Stands for steps beyond a record's limit.
    case omitted
    /// Of a rule's state; see ``StateStep``.
    case counted, timed, ignored, row, ended
}

/// Writes the lines of an archive's trace files. All have the same keys and types and no null, like the rows. It does not
/// allocate. [ADR-0038]
package enum TraceRecord {
    /// Appends one step to a record's list.
    /// - Parameter reference: appends hexadecimal digits: of a rule's SQL, a row's delivery or a republished message.
    package static func appendStep(
        rule: String, action: String = "", _ result: TraceResult, attempts: Int = 0, status: Int = 0, detail: Bytes,
        to steps: OutputBuffer, reference: (OutputBuffer) -> Void = { _ in }
    ) {
        func append(_ key: StaticString, _ text: String) {
            var text = text
            steps.append(key)
            text.withUTF8 { _ = JSON.appendString(Bytes($0), to: steps) }
        }
        if !steps.isEmpty { steps.append(UInt8(ascii: ",")) }
        append(#"{"rule":"#, rule)
        append(#","action":"#, action)
        append(#","result":"#, result.rawValue)
        steps.append(#","ref":""# as StaticString)
        reference(steps)
        steps.append(#"","attempts":"# as StaticString)
        steps.append(decimal: attempts)
        steps.append(#","status":"# as StaticString)
        steps.append(decimal: status)
        steps.append(#","detail":"# as StaticString)
        JSON.appendString(detail, to: steps)
        steps.append(UInt8(ascii: "}"))
    }

    /// - Parameters:
    ///   - generation: of the rules that have seen the message; nil for the outcome of a row.
    ///   - parent: the message that a rule has made this one of.
    package static func append(
        _ id: SourceMessageID, at milliseconds: Int64, generation: Int?, parent: SourceMessageID = .none, steps: Bytes,
        to output: OutputBuffer
    ) {
        append(
            id, at: milliseconds, event: generation == nil ? "outcome" : "rules", generation: generation ?? 0,
            parent: parent, steps: steps, to: output)
    }

    /// - Parameter steps: a ``StateStep``, and those of the actions if it has given them a row.
    package static func append(state id: SourceMessageID, at milliseconds: Int64, steps: Bytes, to output: OutputBuffer)
    {
        append(id, at: milliseconds, event: "state", generation: 0, parent: .none, steps: steps, to: output)
    }

    /// - Parameters:
    ///   - stage: `validation` or `transformation`.
    ///   - steps: each is ``TraceResult/invalid`` or ``TraceResult/transformed``.
    package static func append(
        _ id: SourceMessageID, at milliseconds: Int64, stage: StaticString, steps: Bytes, to output: OutputBuffer
    ) {
        append(id, at: milliseconds, event: stage, generation: 0, parent: .none, steps: steps, to: output)
    }

    @inline(__always)
    private static func append(
        _ id: SourceMessageID, at milliseconds: Int64, event: StaticString, generation: Int, parent: SourceMessageID,
        steps: Bytes, to output: OutputBuffer
    ) {
        output.append(#"{"timestamp":"# as StaticString)
        output.append(decimal: Int(milliseconds))
        output.append(#","id":""# as StaticString)
        id.append(to: output)
        output.append(#"","event":""# as StaticString)
        output.append(event)
        output.append(#"","generation":"# as StaticString)
        output.append(decimal: generation)
        output.append(#","parent":""# as StaticString)
        if parent != .none { parent.append(to: output) }
        output.append(#"","steps":["# as StaticString)
        output.append(steps)
        output.append("]}\n" as StaticString)
    }
}

/// The final outcome of a row whose message is archived.
struct TracedOutcome: Sendable {
    let trace: RowTrace
    let delivery: DeliveryID
    let use: Int
    let result: TraceResult
    var attempts = 0
    var status: Int?
    /// Holds no secret and no payload.
    var detail = ""
    /// The row's reply, or the message that `dead_letter: {republish: …}` has made of it.
    var child: SourceMessageID?

    /// Nil if the row's message is not archived.
    @inline(__always)
    init?(_ frame: RowFrame, use: Int? = nil, _ result: TraceResult, _ detail: String = "") {
        guard let trace = frame.trace else { return nil }
        self.trace = trace
        delivery = frame.id
        self.use = use ?? frame.use
        self.result = result
        self.detail = detail
    }

    /// Of a message that was published for the row.
    init?(_ frame: RowFrame, _ result: TraceResult, as message: OutgoingMessage) {
        self.init(frame, result)
        child = message.publishedID
        detail = withExtendedLifetime(message) { String(decoding: message.content.topic, as: UTF8.self) }
    }
}
