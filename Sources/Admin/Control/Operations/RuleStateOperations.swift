package import JSONTree
import RuleState
import Windows

/// What stateful rules remember. The leader of the session log has it.
package enum RuleStateOperations {
    package struct Query: ControlMessage {
        package var id: String
        /// Lists only this key: a text as it is, any other key as JSON.
        package var key: String?
        package var limit: Int?

        package init(id: String, key: String?, limit: Int?) {
            self.id = id
            self.key = key
            self.limit = limit
        }
    }

    package struct Key: ControlMessage {
        package var key: String
        /// `firing`, `pending`, `open` or `active`.
        package var status: String
        /// Milliseconds since 1970, like the next: the start of its window or condition, or its last message.
        @Nullable package var since: Int?
        /// When its window closes, or its alarm fires or gives its next row.
        @Nullable package var due: Int?
        package var values: JSONValue
    }

    package struct State: ControlMessage {
        package var id: String
        /// Of its last stage: `window`, `lag` (any analytic function), `silent`, `sustained` or `filter`.
        package var kind: String
        /// The node that runs it.
        package var node: String
        /// `running`, `loading`, `disabled` or `unreadable`.
        package var status: String
        @Nullable package var problem: String? = nil
        /// One line per option and for the bounds.
        package var options: [String]
        /// The rule's time, in milliseconds since 1970.
        @Nullable package var clock: Int? = nil
        package var keys = 0
        package var bytes = 0
        package var openWindows = 0
        package var pending = 0
        package var firing = 0
        /// Since the state began, like the next two.
        package var inputs = 0
        package var results = 0
        /// By `late_event`, `future_event`, `state_limit` and `failed`.
        package var rejected: [String: Int] = [:]
        package var queuedBytes: Int
        package var resultBytes: Int
        /// Earlier versions of the rule whose last results are still to come.
        package var draining: Int
        /// Empty for a caller who may not see payloads, which keys and values may stem from.
        package var entries: [Key] = []
    }

    package struct Answer: ControlMessage {
        /// Nil unless the node leads.
        package var state: State?
    }

    package static let maxKeys = 1000

    static let all: [any AnyControlOperation] = [show, here]

    package static let show = ControlOperation<Query, State>.query("rules.state") { plane, caller, query in
        guard (0...maxKeys).contains(query.limit ?? 0) else {
            throw ControlError(.invalid, "limit must be a number from 0 to \(maxKeys)")
        }
        var query = query
        query.id = try statefulRule(query.id, plane, caller).id
        if let state = try here.body(plane, caller, query).state { return state }
        guard let state = try plane.gather(here, query, as: caller).values.compactMap(\.state).first else {
            throw ControlError(
                .unavailable, "no leader of the session log is running the rule\nNext: sluice ctl cluster status")
        }
        return state
    }

    /// - Parameter name: the rule's id, or the name of its short form.
    static func statefulRule(
        _ name: String, _ plane: ControlPlane, _ caller: Caller
    ) throws -> (id: String, rule: StatefulRule) {
        let id = try RuleOperations.show.body(plane, caller, Target(id: name)).id
        guard let rule = plane.rules.definitions.rule(id)?.state else {
            throw ControlError(
                .rejected,
                "the rule \"\(id)\" has no window, analytic function or alert, and no filter with the scope cluster\n"
                    + "Next: sluice ctl rules show \(id)")
        }
        return (id, rule)
    }

    private static let here = ControlOperation<Query, Answer>.query("rules.state-here") { plane, caller, query in
        let limit = caller.seesPayloads ? min(max(0, query.limit ?? 20), maxKeys) : 0
        guard let definition = plane.rules.definitions.rule(query.id), let rule = definition.state,
            let status = plane.rules.active.stateStatus(of: query.id, key: query.key, limit: limit)
        else { return Answer() }
        var state = State(
            id: query.id, kind: rule.kind.rawValue, node: plane.nodeName,
            status: status.problem != nil
                ? "unreadable" : !definition.isEnabled ? "disabled" : status.report == nil ? "loading" : "running",
            options: rule.lines, queuedBytes: status.queuedBytes, resultBytes: status.resultBytes,
            draining: status.draining)
        state.problem = status.problem
        if let report = status.report { state.add(report) }
        return Answer(state: state)
    }
}

extension RuleStateOperations.State {
    fileprivate mutating func add(_ report: StateReport) {
        clock = report.clock > 0 ? Int(report.clock) : nil
        keys = report.keys
        bytes = report.bytes
        openWindows = report.openWindows
        pending = report.pending
        firing = report.firing
        inputs = report.counters.inputs
        results = report.counters.results
        for name in StateRejection.allCases.map(\.rawValue) + [StateCounters.failed] {
            rejected[name] = report.counters.rejected[name] ?? 0
        }
        entries = report.entries.map {
            RuleStateOperations.Key(
                key: $0.key, status: $0.status.rawValue, since: $0.since.map { Int($0) }, due: $0.due.map { Int($0) },
                values: JSONValue(Array($0.values.utf8)) ?? .null)
        }
    }
}
