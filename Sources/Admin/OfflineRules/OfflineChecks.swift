import Buffers
package import RuleEngine
import Topics

/// The checks that the broker makes of a published message before any rule sees it. Confined to one thread.
package final class OfflineChecks {
    /// What one declaration or validation says about a message.
    struct Verdict {
        /// `payload:orders` or `validation:orders`.
        let id: String
        let onInvalid: PayloadDeclaration.InvalidAction
        /// Nil for a valid message.
        let fault: PayloadFault?

        init(_ declaration: PayloadDeclaration, _ fault: PayloadFault?) {
            id = "payload:\(declaration.name)"
            onInvalid = declaration.onInvalid
            self.fault = fault
        }

        init(_ validation: PayloadValidation, _ fault: PayloadFault?) {
            id = "validation:\(validation.name)"
            onInvalid = validation.onInvalid
            self.fault = fault
        }

        var refuses: Bool { fault != nil && onInvalid != .pass }
    }

    /// What a test expects as its `error` for a refused input.
    package static let errorName = "invalid_payload"

    private let payloads: PayloadCatalog
    private let validations: [PayloadValidation]
    private let clock: EvaluationContext
    /// Not the rule's, whose random numbers and stored values must not depend on the checks.
    private lazy var context = EvaluationContext(
        node: clock.node, random: RandomSource(seed: 3), environment: clock.environment)

    /// - Parameter context: the rule's, for its clock and its node.
    package init(_ rule: CompiledRule, _ validations: [PayloadValidation], beside context: EvaluationContext) {
        payloads = rule.options.resources.payloads
        self.validations = validations
        clock = context
    }

    /// Each check, with the verdict on a valid message.
    var all: [Verdict] { payloads.declarations.map { Verdict($0, nil) } + validations.map { Verdict($0, nil) } }

    /// Of all checks of the message's topic, in the broker's order; none for another event.
    func verdicts(on event: any EventColumns, _ kind: EventName) -> [Verdict] {
        guard kind == .messagePublish, !payloads.declarations.isEmpty || !validations.isEmpty else { return [] }
        context.arena.reset()
        context.nowNanoseconds = clock.nowNanoseconds
        do throws(EvaluationError) {
            let topic = try event.value(of: .topic, in: context).bytes
            let payload = try event.value(of: .payload, in: context).bytes
            let isRetained = try event.value(of: .flags, in: context).member(Value.string("retain").bytes).isTrue
            // It deletes the topic's retained message. [MQTT-3.3.1-6]
            guard !isRetained || !payload.isEmpty else { return [] }
            return verdicts(on: event, topic: topic, payload: payload)
        } catch {
            // The rule fails on such an event too, and reports the error.
            return []
        }
    }

    /// Why no rule sees the message; nil if they do.
    package func refusal(of event: any EventColumns, _ kind: EventName) -> String? {
        guard let verdict = verdicts(on: event, kind).first(where: \.refuses), let fault = verdict.fault else {
            return nil
        }
        return "\(verdict.id) refuses the message, so no rule sees it: \(fault)"
    }

    private func verdicts(on event: any EventColumns, topic: Bytes, payload: Bytes) -> [Verdict] {
        let declaration = payloads.declaration(for: topic)
        let matching = validations.filter { validation in
            validation.topics.contains { filter in
                Array(filter.utf8).withUnsafeBytes { TopicSyntax.matches(filter: $0, topic: topic) }
            }
        }
        var verdicts: [Verdict] = []
        if let declaration { verdicts.append(Verdict(declaration, context.fault(of: payload, under: declaration))) }
        for validation in matching {
            context.arena.reset()
            verdicts.append(Verdict(validation, validation.fault(of: event, in: context)))
        }
        return verdicts
    }
}
