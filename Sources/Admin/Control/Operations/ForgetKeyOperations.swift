import Broker
import Replication
import RuleFiles
import RuleState

/// Makes a stateful rule forget one key. Any node passes the request on to the leader of the session log.
package enum ForgetKeyOperations {
    package struct Request: ControlMessage {
        package var id: String
        /// As `rules.state` shows it.
        package var key: String

        package init(id: String, key: String) {
            self.id = id
            self.key = key
        }

        fileprivate var audited: String { "\(id) \(key)" }
    }

    static let all: [any AnyControlOperation] = [forget, here]

    package static let forget = ControlOperation<Request, Done>.change("rules.forget", audit: \.audited) {
        plane, caller, request in
        let request = try checked(request, plane, caller)
        guard let leader = plane.cluster == nil ? plane.nodeName : plane.node.sessionLog?.status().leader else {
            throw ControlError(.unavailable, "the session log has no leader\nNext: sluice ctl cluster status")
        }
        return leader == plane.nodeName
            ? try here.body(plane, caller, request) : try ask(leader, request, plane, caller)
    }

    private static let here = ControlOperation<Request, Done>.change("rules.forget-here", audit: \.audited) {
        plane, caller, request in
        let request = try checked(request, plane, caller)
        switch plane.rules.active.forget(request.key, of: request.id) {
        case .forgotten: return Done()
        case .unknownKey:
            throw ControlError(
                .notFound, "the rule \"\(request.id)\" has no key \"\(request.key)\"\n" + nextStep(request.id))
        case .notRunning:
            throw ControlError(
                .unavailable, "the rule's state is not running on \(plane.nodeName)\n" + nextStep(request.id))
        case .unconfirmed: throw unconfirmed("the session log has not confirmed the change in time")
        }
    }.with(peerTimeout: .seconds(6))

    /// - Returns: the request with the rule's full id.
    private static func checked(_ request: Request, _ plane: ControlPlane, _ caller: Caller) throws -> Request {
        let (id, rule) = try RuleStateOperations.statefulRule(request.id, plane, caller)
        if let table = rule.table(watching: request.key) {
            throw ControlError(
                .rejected,
                "the rule \"\(id)\" watches \"\(request.key)\" because the table \"\(table)\" has that key\n"
                    + "Next: remove its row from the table")
        }
        guard plane.rules.definitions.rule(id)?.isEnabled == true else {
            throw ControlError(.notFound, "the rule \"\(id)\" is disabled, so it has no keys\n" + nextStep(id))
        }
        return Request(id: id, key: request.key)
    }

    private static func ask(
        _ leader: String, _ request: Request, _ plane: ControlPlane, _ caller: Caller
    ) throws(ControlError) -> Done {
        do throws(ControlError) { return try plane.run(here, request, as: caller, on: leader) } catch {
            // A node's own errors have a next step, and those of the link to it have none.
            guard error.kind == .unavailable, !error.message.contains("\nNext: ") else { throw error }
            throw unconfirmed(error.message)
        }
    }

    private static func unconfirmed(_ reason: String) -> ControlError {
        ControlError(.unavailable, "\(reason); the key may have been forgotten\nNext: try again, which is safe")
    }

    private static func nextStep(_ id: String) -> String { "Next: sluice ctl rules state \(id)" }
}
