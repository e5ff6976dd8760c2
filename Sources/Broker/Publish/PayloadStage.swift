import Buffers
import Logging
import RuleEngine

/// Checks a message against its topic's declaration and validations, and then transforms it, before rules, the retained
/// store and subscribers get it. Only the node where it is published does so, and only once. Confined to its shard.
///
/// It uses the rules' arena and raises their events, so it is never called during an evaluation.
final class PayloadStage {
    /// Set while a replay's messages are published. They are past, so they neither change the births nor get their names.
    var isReplaying = false

    private let context: ShardContext
    private let routes: RouteResolver
    private let evaluation: EvaluationContext
    private let events: RuleEvents
    private let drops: DropReporter
    private let births: BirthTracker
    private let recorder: CheckRecorder
    private let transformations: TransformationStage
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
        transformations = TransformationStage(rules: rules, drops: drops, recorder: recorder, context: context)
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

    /// Calls `body` with what the transformations would make of the message, which is valid during the call. Nothing is
    /// counted or reported until ``refusal(of:as:_:isFromClient:)``.
    @inline(__always)
    func withDraft<Result>(
        of message: MessageView, _ checks: TopicChecks, isFromClient: Bool,
        _ body: (TransformationStage.Draft) -> Result
    ) -> Result {
        let buffer = context.buffers.take(expecting: message.payload.count)
        defer { context.buffers.giveBack(buffer) }
        let draft = transformations.draft(of: message, checks, isFromClient: isFromClient, in: buffer)
        defer { withExtendedLifetime(draft) {} }
        return body(draft)
    }

    /// Checks the message as it was published, and commits its draft. A message that has moved to a topic with another
    /// declaration is checked against that too, since rules will read it by that declaration. It looks routes up.
    /// - Returns: nil if the draft may be published.
    func refusal(
        of message: MessageView, as draft: TransformationStage.Draft, _ checks: TopicChecks, isFromClient: Bool
    )
        -> CheckFailure?
    {
        if !checks.members.isEmpty,
            let failure = run(
                checks, on: message, routes.route(for: message.topic).takeUnretainedValue(), isFromClient: isFromClient)
        {
            return failure
        }
        let route = routes.route(for: draft.message.topic).takeUnretainedValue()
        transformations.commit(draft, of: message, on: route)
        if let failure = draft.refusal {
            noteRefused(message, on: route)
            return failure
        }
        guard draft.isMoved, let next = route.checks, next.declaration != nil, next.declaration !== checks.declaration
        else { return nil }
        return run(next, limit: 1, on: draft.message, route, isFromClient: isFromClient)
    }

    /// - Parameter limit: of the checks to run.
    @inline(never)
    private func run(
        _ checks: TopicChecks, limit: Int = .max, on message: MessageView, _ route: Route, isFromClient: Bool
    )
        -> CheckFailure?
    {
        context.assertConfined()
        guard !InstalledCheck.exempts(message), !checks.members.isEmpty else { return nil }
        hasFault = false
        let needsNames = checks.members.count > 1 && checks.sparkplug != nil && !isReplaying
        event.definitions = needsNames ? births.definitions(of: message) : .undefined
        for member in checks.members.prefix(limit) {
            if member.check.declaration?.covers(message.topic) == false { continue }
            member.counters.checked.add(1)
            guard let fault = fault(of: message, under: member.check) else { continue }
            let failure = CheckFailure(check: member.check, fault: fault, isFromClient: isFromClient)
            report(failure, of: message, to: member.counters, on: route)
            guard failure.action != .pass else { continue }
            context.counters.validationFailed.add(1)
            drops.dropped(message, reason: .validationFailed)
            noteRefused(message, on: route)
            return failure
        }
        if hasFault { context.counters.validationFailed.add(1) } else { context.counters.validationSucceeded.add(1) }
        return nil
    }

    private func fault(of message: MessageView, under check: InstalledCheck) -> PayloadFault? {
        event.message = message
        return check.fault(of: event, in: evaluation)
    }

    // MARK: Sparkplug

    /// Stores a birth, or finds the names of a message's aliases. An unknown alias is reported, and refuses nothing.
    /// - Parameter source: the name of the source that the message came from.
    func resolveAliases(of message: MessageView, on route: Route, source: Bytes = Bytes(start: nil, count: 0))
        -> BirthTracker.Outcome
    {
        guard !isReplaying else { return BirthTracker.Outcome() }
        let declared = route.checks?.sparkplug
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

    /// The same for a source's message, which the declaration has not checked yet. A fault refuses nothing.
    func checkAndResolveAliases(of message: MessageView, on route: Route, source: Bytes) -> BirthTracker.Outcome {
        if let declared = route.checks?.sparkplug, !InstalledCheck.exempts(message) {
            declared.counters.checked.add(1)
            if let fault = fault(of: message, under: declared.check) {
                let failure = CheckFailure(check: declared.check, fault: fault, action: .pass)
                report(failure, of: message, to: declared.counters, on: route)
            }
        }
        return resolveAliases(of: message, on: route, source: source)
    }

    /// If the message is a birth, its edge node may use the new aliases regardless.
    func noteRefused(_ message: MessageView, on route: Route) {
        guard route.needsBirths, !message.traits.bypassesHooks, !isReplaying else { return }
        births.skip(message, source: Bytes(start: nil, count: 0))
    }

    /// The source may have missed messages. Any of them may have been a birth, and no later message tells.
    func noteGap(inSource source: Bytes) {
        guard case let count = births.deleteAll(ofSource: source), count > 0 else { return }
        context.lines.warning(
            "A source may have missed Sparkplug births, so its aliases are unknown. Ask its edge nodes for a rebirth.",
            metadata: [
                "source.id": "\(String(decoding: source.dropFirst(RuleTopic.sourcePrefix.utf8.count), as: UTF8.self))",
                "source.births": "\(count)",
            ])
    }

    // MARK: Reports

    @inline(never)
    private func report(_ failure: CheckFailure, of message: MessageView, to counters: CheckCounters, on route: Route) {
        hasFault = true
        let invalid = InvalidMessage(message, failure.fault, at: context.wall)
        counters.count(invalid, isRejected: failure.action != .pass)
        context.lines.warning("A message's payload is invalid.", metadata: failure.metadata(about: invalid))
        if let rules = route.rules { recorder.record(failure, of: message, in: rules, at: context.wall) }
        events.checkFailed(message, failure)
    }
}
