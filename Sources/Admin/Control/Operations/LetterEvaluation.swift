import Broker
import Buffers
import RowQueue

/// Has another node evaluate the dead letters of a rule that this node cannot run. [ADR-0065]
struct LetterEvaluation {
    private struct Request: ControlMessage {
        var rule: String
        /// In Base64.
        var frames: [String]
    }

    /// A ``LetterOutcome``.
    private struct Answer: ControlMessage {
        /// For the trace, in Base64.
        var steps = ""
        /// Why the dead letter stays.
        var reason: String?
    }

    static let all: [any AnyControlOperation] = [runsRule, evaluate]

    /// Of the frames in one request, unless it has only one.
    private static let maxBytes = 256 << 10

    private static let runsRule = ControlOperation<Target, Bool>.query("dlq.runs_rule") { plane, _, target in
        RuleLetterReplay.canEvaluate(ruleID: target.id, on: plane.node)
    }

    /// A part of `dlq.replay`, which the audit log has.
    private static let evaluate = ControlOperation<Request, [Answer]>.query(
        "dlq.evaluate", .administer
    ) { plane, _, request in
        let letters = try request.frames.map { text in
            guard let frame = Base64.decode(text.utf8), frame.withUnsafeBytes({ RowFrame(checking: $0) != nil }) else {
                throw ControlError(.invalid, "a dead letter is damaged")
            }
            return DeadLetter(
                frame, sink: DeadLetter.sink(ofRule: request.rule), key: nil, ruleID: request.rule, cause: "", time: 0)
        }
        return try RuleLetterReplay.evaluate(
            letters, of: request.rule, node: plane.node, sinks: plane.rules.active.runtime
        ).map {
            switch $0 {
            case .replayed(let steps): Answer(steps: Base64.encode(steps))
            case .stays(let reason): Answer(reason: reason)
            }
        }
    }.slow

    let plane: ControlPlane
    let caller: Caller

    /// Nil if no node that answers can run the rule.
    func evaluator(ofRule id: String) throws(SinkFailure) -> RuleLetterReplay.Evaluator? {
        let nodes: Gathered<Bool>
        do throws(ControlError) {
            nodes = try plane.gather(Self.runsRule, Target(id: id), as: caller, on: plane.others)
        } catch { throw SinkFailure(error.message) }
        guard let node = nodes.answers.first(where: \.value)?.node else { return nil }
        return { letters throws(SinkFailure) in
            var request = Request(rule: id, frames: [])
            var bytes = 0
            for letter in letters {
                bytes += letter.frame.count
                guard bytes <= Self.maxBytes || request.frames.isEmpty else { break }
                request.frames.append(Base64.encode(letter.frame))
            }
            do throws(ControlError) {
                return try plane.run(Self.evaluate, request, as: caller, on: node).map {
                    $0.reason.map(LetterOutcome.stays)
                        ?? .replayed(steps: Base64.decode($0.steps.utf8) ?? [])
                }
            } catch {
                throw SinkFailure(
                    "the replay stopped, because \(plane.node.name) cannot run the rule \(id), and \(node) has failed: \(error.message)"
                )
            }
        }
    }
}
