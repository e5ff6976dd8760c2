import Dispatcher
import RuleEngine

/// The steps for the declarations and validations that a message has failed, and for its transformations. It does no I/O.
struct ValidationSteps {
    let steps: [MessageTrace.Step]

    /// - Parameter showsFaults: a fault has member names of the payload.
    init(_ records: [ArchivedRecord], showsFaults: Bool) {
        var seen: Set<ArchivedRecord.Step> = []
        steps = records.filter { ["validation", "transformation"].contains($0.event) }.flatMap { record in
            // Two archives, or a retried write, may have the same record.
            record.steps.filter { seen.insert($0).inserted }.map { Self.step($0, of: record, showsFault: showsFaults) }
        }
    }

    /// Whether one of them has kept the message from being published.
    var isRejected: Bool {
        steps.contains { $0.cause != nil && $0.cause != PayloadDeclaration.InvalidAction.pass.rawValue }
    }

    private static func step(_ recorded: ArchivedRecord.Step, of record: ArchivedRecord, showsFault: Bool)
        -> MessageTrace.Step
    {
        let check = recorded.rule.replacing("payload:", with: "declaration ").replacing(":", with: " ")
        guard recorded.result != TraceResult.transformed.rawValue else {
            return MessageTrace.Step(
                stage: .received, time: record.timestamp, node: record.node, subject: recorded.rule,
                outcome: recorded.result, detail: recorded.detail)
        }
        let action =
            switch PayloadDeclaration.InvalidAction(rawValue: recorded.action) {
            case .pass: "passed on by the \(check)"
            case .disconnect: "rejected by the \(check), which disconnected the client"
            case .reject, nil: "rejected by the \(check)"
            }
        var step = MessageTrace.Step(
            stage: .received, time: record.timestamp, node: record.node, subject: recorded.rule,
            outcome: TraceResult.invalid.rawValue, detail: action + (showsFault ? "; \(recorded.detail)" : ""),
            cause: recorded.action)
        step.fault = showsFault ? recorded.detail : nil
        return step
    }
}
