import RowQueue

/// What one node knows about a rule.
package struct RuleFacts: ControlMessage {
    /// A part of the rule that can fail by itself.
    package struct Step: ControlMessage {
        package enum Kind: String, ControlMessage, CaseIterable { case statement, condition, republish, state }

        package var kind: Kind
        /// The action's position, from 1; 0 for the statement and the state.
        package var action: Int
        package var outcomes: Outcomes
        /// The name of its last error, which quotes no payload.
        package var error: String?

        package init(_ kind: Kind, action: Int = 0, outcomes: Outcomes, error: String? = nil) {
            self.kind = kind
            self.action = action
            self.outcomes = outcomes
            self.error = error
        }
    }

    /// What commands call it, if that is not its id.
    package var name: String?
    package var isEnabled = true
    /// Why the node cannot run the rule at all.
    package var loadFailure: String?
    /// The actions that the node cannot run.
    package var missingActions: [String] = []
    /// About its definition, such as the reason for a missing action or a bridge loop.
    package var problems: [String] = []
    /// Why its state takes or processes no inputs.
    package var stateProblem: String?
    /// Why a source that it reads is disconnected.
    package var sourceProblem: String?
    package var steps: [Step] = []
    package var inputs: InputFacts?
    /// Whether it has passed a row to its actions.
    package var hasRows = false
    /// The ids of its enabled actions that have a sink.
    package var sinks: [String] = []
    /// Whether it has actions, and all are disabled.
    package var hasOnlyDisabledActions = false
    package var deadLetters = 0
}

extension Health {
    /// - Parameter actions: by id, the verdicts of at least the rule's actions.
    package static func ofRule(_ id: String, _ cluster: ClusterFacts<RuleFacts>, actions: [String: Health]) -> Health {
        let sinks = Set(cluster.all.flatMap(\.sinks)).sorted().map { (id: $0, health: actions[$0] ?? .notReported) }
        let own = cluster.all.reduce(0) { $0 + $1.deadLetters }
        let ofActions = sinks.reduce(0) { $0 + ($1.health.deadLetters ?? 0) }
        let name = cluster.all.first?.name ?? id
        var verdict = RuleVerdict(name: name, cluster: cluster, actions: sinks).verdict.lacking(cluster.missingNodes)
            .mentioning(deadLetters: own, of: DeadLetter.sink(ofRule: id))
        guard ofActions > 0 else { return verdict }
        verdict.message += " Its actions have \(ofActions) dead \(ofActions == 1 ? "letter" : "letters")."
        verdict.next = verdict.next ?? "Replay or purge the dead letters: sluice ctl dlq list"
        return verdict
    }
}

private struct RuleVerdict {
    /// One step over all nodes.
    private struct Step {
        let kind: RuleFacts.Step.Kind
        let action: Int
        let trend: Trend
        let error: String?
    }

    let name: String
    let cluster: ClusterFacts<RuleFacts>
    let actions: [(id: String, health: Health)]

    private var show: String { "sluice ctl rules show '\(name)'" + (cluster.nodes.count > 1 ? " --all-nodes" : "") }

    private var inputs: InputVerdict { InputVerdict(nodes: cluster.all.compactMap(\.inputs), show: show) }

    var verdict: Health {
        guard cluster.all.contains(where: \.isEnabled) else { return Health(.disabled, "The rule is disabled.") }
        let steps = mergedSteps
        let problems = [Health.worst(on: cluster, problem)] + steps.map(problem) + actions.map(problem)
        return Health.worst(problems.compactMap { $0 }) ?? inputs.problem ?? evidence(steps)
    }

    private var mergedSteps: [Step] {
        let all = cluster.all.flatMap(\.steps)
        return RuleFacts.Step.Kind.allCases.flatMap { kind -> [Step] in
            let byAction = Dictionary(grouping: all.filter { $0.kind == kind }, by: \.action)
            return byAction.sorted { $0.key < $1.key }.map { action, nodes in
                let latest = nodes.max { $0.outcomes.failureBefore ?? 0 < $1.outcomes.failureBefore ?? 0 }
                return Step(kind: kind, action: action, trend: Trend(nodes.map(\.outcomes)), error: latest?.error)
            }
        }
    }

    private func problem(_ node: RuleFacts) -> Health? {
        let next = Health.provideMissingValue
        if let failure = node.loadFailure {
            return Health(.cannotRun, "The rule cannot run: \(failure).", detail: failure, next: next)
        }
        guard node.isEnabled else { return nil }
        if let action = node.missingActions.first {
            let cause = node.problems.first.map { ": \($0)" } ?? ""
            return Health(.actionMissing, "The action \(action) cannot run, so its rows fail\(cause).", next: next)
        }
        if let problem = node.stateProblem {
            return Health(
                .stateUnavailable, "The rule's state is unavailable: \(problem).",
                next: "Check it: sluice ctl rules state '\(name)'")
        }
        if let problem = node.sourceProblem {
            return Health(
                .sourceDisconnected, "A source of the rule is disconnected: \(problem).", detail: problem,
                next: "Check the remote broker and the connector: sluice ctl sources list")
        }
        return node.problems.first.map { Health(.ruleWarning, $0.asSentence, next: "Correct the definition: \(show)") }
    }

    private func problem(_ step: Step) -> Health? {
        let (subject, failing, degraded): (String, HealthReason, HealthReason) =
            switch step.kind {
            case .statement: ("The statement", .statementFailing, .statementErrors)
            case .condition: ("The condition of action \(step.action)", .conditionFailing, .conditionErrors)
            case .republish: ("Action \(step.action), a republish,", .republishFailing, .republishErrors)
            case .state: ("The rule's state", .stateRejections, .stateRejections)
            }
        let cause = step.error.map { " The last error is \($0)." } ?? ""
        let next = "Read the last error, and correct the rule or its input: \(show)"
        switch step.trend {
        case .failing:
            return Health(
                failing, "\(subject) has failed for all of its latest inputs.\(cause)", detail: step.error, next: next)
        case .mixed(let count):
            let inputs = count == 1 ? "1 recent input" : "\(count) recent inputs"
            return Health(degraded, "\(subject) has failed for \(inputs).\(cause)", detail: step.error, next: next)
        case .untried, .succeeding, .unconfirmed: return nil
        }
    }

    private func problem(_ action: (id: String, health: Health)) -> Health? {
        let reason: HealthReason
        switch action.health.state {
        case .failing:
            reason = action.health.reason == HealthReason.cannotStart.rawValue ? .actionMissing : .actionFailing
        case .degraded: reason = .actionDegraded
        case .paused: reason = .actionPaused
        case .unknown: reason = .actionUnknown
        case .healthy, .idle, .disabled: return nil
        }
        var verdict = Health(
            reason, "The action \(action.id) is \(action.health.state.rawValue). \(action.health.cause)",
            detail: action.health.detail, next: action.health.next)
        verdict.nodes = action.health.nodes
        return verdict
    }

    private func evidence(_ steps: [Step]) -> Health {
        if cluster.all.allSatisfy(\.hasOnlyDisabledActions) {
            return Health(.actionsDisabled, "All actions of the rule are disabled.")
        }
        let isUnconfirmed = actions.contains { $0.health.reason == HealthReason.unconfirmed.rawValue }
        if isUnconfirmed || steps.contains(where: { $0.trend == .unconfirmed }) {
            return Health(.unconfirmed, "The rule failed earlier, and no later success shows that it works.")
        }
        guard cluster.all.contains(where: \.hasRows) else {
            let hasRun = steps.contains { $0.trend == .succeeding }
            let what = hasRun ? "The rule has selected no row" : "No event has matched the rule"
            return inputs.skips ?? Health(.noTraffic, "\(what) since it was started or edited.")
        }
        let results =
            actions.map { $0.health.state == .healthy }
            + steps.filter { $0.kind == .republish }.map { $0.trend == .succeeding }
        guard results.isEmpty || results.contains(true) else {
            return Health(.noTraffic, "The rule has selected rows, and no action has delivered one yet.")
        }
        return Health(.working, "The latest events were processed without an error.")
    }
}
