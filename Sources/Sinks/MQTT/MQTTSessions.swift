package import Dispatcher
import Synchronization

/// A node's planned sessions at other brokers, through all edits. Any thread. [ADR-0048]
package final class MQTTSessions: Sendable {
    private struct State {
        /// By the plan's key, like the next.
        var sessions: [String: MQTTSession] = [:]
        var assignments: [String: MQTTSession.Assignment] = [:]
        /// By action id.
        var routes: [String: (broker: String, session: MQTTSession)] = [:]
        /// By source id.
        var monitors: [String: SourceMonitor] = [:]
        /// They have lost their plan, and may still be acknowledging messages.
        var retired: [MQTTSession] = []
    }

    private let state = Mutex(State())

    package init() {}

    /// Whether all sessions have ended the connections of earlier plans.
    package var isSettled: Bool { state.withLock { $0.sessions.values + $0.retired }.allSatisfy(\.isSettled) }

    package func status(ofSource id: String) -> SourceMonitor.Status? { state.withLock { $0.monitors[id] }?.status }

    /// Before the actions start. One that connected by itself with a source's client id would erase that source's session.
    package func reserve(_ plans: [MQTTSessionPlan]) {
        state.withLock { state in
            state.routes = [:]
            for plan in plans {
                let session = state.sessions[plan.key] ?? MQTTSession()
                state.sessions[plan.key] = session
                for id in plan.actions { state.routes[id] = (plan.connector.broker, session) }
            }
        }
    }

    /// After ``reserve(_:)``, once the shards have the rules.
    /// - Parameter filters: by the plan's name, all that its session may have been subscribed to.
    package func install(_ plans: [MQTTSessionPlan], host: any SourceHost, filters: (String) -> [String]) {
        state.withLock { state in
            let earlier = exchange(&state.assignments, with: [:])
            let ids = plans.flatMap(\.sources).map(\.definition.id)
            let monitors = Dictionary(ids.map { ($0, state.monitors[$0] ?? SourceMonitor(id: $0, host: host)) }) { $1 }
            state.monitors = monitors
            for plan in plans {
                state.assignments[plan.key] = MQTTSession.Assignment(
                    plan: plan, host: host, monitors: plan.sources.compactMap { monitors[$0.definition.id] },
                    earlierFilters: filters(plan.name))
            }
            let wills = plans.filter { $0.hasWill && $0.staysConnected }.map(\.connector.willAddress)
            state.retired.removeAll(where: \.isSettled)
            for (key, session) in state.sessions where state.assignments[key] == nil {
                session.assign(nil, isFinal: !wills.contains(earlier[key]?.plan.connector.willAddress))
                state.sessions[key] = nil
                state.retired.append(session)
            }
            for (key, assignment) in state.assignments {
                state.sessions[key]?.assign(assignment, isFinal: !wills.contains(assignment.plan.connector.willAddress))
            }
        }
    }

    /// Stops the sources. The actions may go on until they are closed.
    package func stop() {
        state.withLock { state in
            for (key, var assignment) in state.assignments {
                let isHandedOver = assignment.plan.followsLeader && assignment.host?.hasPeers == true
                // The session log stops before the actions have sent their last rows.
                if !isHandedOver { assignment.lastInstance = assignment.host?.instance }
                assignment.plan = assignment.plan.withoutSources
                state.sessions[key]?.assign(assignment, isFinal: !isHandedOver)
            }
        }
    }

    /// An earlier version of an action may still be sending, and must not take a planned session's client id.
    /// - Returns: nil for an action that has a connection of its own.
    func session(of action: MQTTPublisher.Action) -> MQTTSession? {
        state.withLock { state in
            if let key = action.fixedSessionKey { return state.sessions[key] }
            return state.routes[action.id].flatMap { $0.broker == action.broker ? $0.session : nil }
        }
    }
}
