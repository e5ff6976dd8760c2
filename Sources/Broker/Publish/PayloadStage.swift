import Access
import Buffers
import Logging
import RuleEngine

/// Checks a message against its topic's declaration and validations, before rules, the retained store and subscribers
/// get it. Only the node where it is published does so, and only once. Confined to its shard.
///
/// It uses the rules' arena and raises their events, so it is never called during an evaluation.
final class PayloadStage {
    private let context: ShardContext
    private let routes: RouteResolver
    private let evaluation: EvaluationContext
    private let events: RuleEvents
    private let drops: DropReporter
    private let births: BirthTracker
    private let recorder: CheckRecorder
    /// The columns that validations read.
    private let event = MessageEvent()
    /// Whether the message that is being checked has a fault.
    private var hasFault = false

    init(routes: RouteResolver, rules: RuleStage, drops: DropReporter, births: BirthTracker, context: ShardContext) {
        self.births = births
        self.context = context
        self.routes = routes
        self.drops = drops
        evaluation = rules.context
        events = rules.events
        recorder = CheckRecorder(rules)
    }

    /// Runs the checks in order, until one refuses the message. That drop is counted and reported here.
    /// - Parameters:
    ///   - route: of the topic that remains after `rewrite` rules and `$delayed`.
    ///   - isFromClient: whether there is a connection that `disconnect` can close.
    /// - Returns: nil if the message may be published.
    @inline(__always)
    func refusal(of message: MessageView, on route: Route, isFromClient: Bool) -> CheckFailure? {
        guard let checks = route.checks else { return nil }
        return run(checks, on: message, route, isFromClient: isFromClient)
    }

    @inline(never)
    private func run(_ checks: TopicChecks, on message: MessageView, _ route: Route, isFromClient: Bool)
        -> CheckFailure?
    {
        context.assertConfined()
        // It deletes the topic's retained message. [MQTT-3.3.1-6]
        guard !message.traits.isRetained || !message.payload.isEmpty else { return nil }
        hasFault = false
        for member in checks.members {
            if member.check.declaration?.covers(message.topic) == false { continue }
            member.counters.checked.add(1)
            guard let fault = fault(of: message, under: member.check) else { continue }
            let action = member.check.onInvalid == .disconnect && !isFromClient ? .reject : member.check.onInvalid
            let failure = CheckFailure(check: member.check, fault: fault, action: action)
            report(failure, of: message, to: member.counters, on: route)
            guard action != .pass else { continue }
            context.counters.validationFailed.add(1)
            drops.dropped(message, reason: .validationFailed)
            if route.needsBirths { births.skip(message, source: Bytes(start: nil, count: 0)) }
            return failure
        }
        if hasFault { context.counters.validationFailed.add(1) } else { context.counters.validationSucceeded.add(1) }
        return nil
    }

    private func fault(of message: MessageView, under check: InstalledCheck) -> PayloadFault? {
        evaluation.arena.reset()
        switch check.definition {
        case .declaration(let declaration): return evaluation.fault(of: message.payload, under: declaration)
        case .validation(let validation):
            event.message = message
            return validation.fault(of: event, in: evaluation)
        }
    }

    // MARK: Sparkplug

    /// Stores a birth, or finds the names of a message's aliases. An unknown alias is reported, and refuses nothing.
    /// - Parameter source: the name of the source that the message came from.
    func resolveAliases(of message: MessageView, on route: Route, source: Bytes = Bytes(start: nil, count: 0))
        -> BirthTracker.Outcome
    {
        let declared = route.checks?.declaration?.format == .sparkplug ? route.checks?.members.first : nil
        guard declared != nil || routes.declaresSparkplug else {
            births.skip(message, source: source)
            return BirthTracker.Outcome()
        }
        let outcome = births.follow(message, source: source)
        if let fault = outcome.fault, let declared {
            let failure = CheckFailure(check: declared.check, fault: fault, action: .pass)
            report(failure, of: message, to: declared.counters, on: route)
        }
        return outcome
    }

    // MARK: Reports

    @inline(never)
    private func report(_ failure: CheckFailure, of message: MessageView, to counters: CheckCounters, on route: Route) {
        hasFault = true
        let invalid = InvalidMessage(message, failure.fault, at: context.wall)
        counters.count(invalid, isRejected: failure.action != .pass)
        context.lines.warning(
            "A message's payload is invalid.",
            metadata: [
                "payload.check": "\(failure.check.id)", "payload.action": "\(failure.action.rawValue)",
                "client.id": "\(invalid.clientID.bounded)", "message.topic": "\(invalid.topic.bounded)",
                "error": "\(failure.fault.description.escaped)",
            ])
        if let rules = route.rules { recorder.record(failure, of: message, in: rules, at: context.wall) }
        events.validationFailed(message, failure)
    }
}
