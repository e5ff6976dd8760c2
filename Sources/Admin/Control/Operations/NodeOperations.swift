import Broker
import Buffers
import ConfigSchema
import Glibc
package import JSONTree
import NodeConfig

package enum NodeOperations {
    package struct StatusRequest: ControlMessage {
        /// Whether to fail unless the node is ready for clients.
        package var ready: Bool?

        package init(ready: Bool? = nil) {
            self.ready = ready
        }
    }

    package struct Status: ControlMessage {
        package var node: String
        package var version: String
        package var status: String
        package var ready: Bool
        /// A ``NodeState``.
        package var state: String
        /// Why it is not ready.
        package var problems: [String]
        /// The operator's choices for a node that has left its cluster.
        package var next: String?
        package var alarms: [String]
        package var uptimeMs: Int
        package var rulesGeneration: Int
        @Nullable package var rulesLastFailure: String?
        package var rulesPartial: Bool
        /// Of the whole cluster, which the command line adds; nil in a node's own answer.
        package var health: HealthSummary?
        /// The command line adds the cluster's large queues too.
        package var queues: QueueList?
    }

    package struct Broker: ControlMessage {
        package var sysdescr: String
        package var version: String
        package var datetime: String
        package var uptimeMs: Int
    }

    package struct Info: ControlMessage {
        package var node: String
        package var role: String
        package var version: String
        package var uptimeMs: Int
        package var connections: Int
        package var sessions: Int
        package var host: HostStatus
        /// It is true if `sluice init` has written the node's configuration.
        package var isFromInit: Bool
    }

    package struct Listener: ControlMessage {
        package var id: String
        package var listenOn: String
        package var running: Bool
        package var currentConn: Int
        /// A number or `infinity`, like the next.
        package var maxConns: JSONValue
        package var maxConnsPerAddress: JSONValue
        package var refused: Int
        package var refusedByAddress: Int
        package var login: LoginRecord?
        package var details: ListenerDetails?
        package var refusals: [RefusalRecord]
        /// The verdict over all nodes, which the command line adds; nil in a node's own answer.
        package var health: Health?
    }

    package enum ListenerAction: String, ControlMessage, CaseIterable { case start, stop, restart }

    package struct ListenerRequest: ControlMessage {
        package var id: String
        package var action: ListenerAction

        package init(id: String, action: ListenerAction) {
            self.id = id
            self.action = action
        }
    }

    package struct LogLevel: ControlMessage {
        package var level: String

        package init(level: String) {
            self.level = level
        }
    }

    package struct AuditRequest: ControlMessage {
        package var limit: Int

        package init(limit: Int) {
            self.limit = limit
        }
    }

    static let all: [any AnyControlOperation] = [
        status, stop, broker, info, listeners, changeListener, setLogLevel, audit,
    ]

    package static let status = ControlOperation<StatusRequest, Status>.query("status") { plane, _, request in
        let (node, readiness, rules) = (plane.node, plane.readiness, plane.rules.summary)
        if request.ready == true, !readiness.isReady {
            throw ControlError(.rejected, "\(node.name) is not ready: \(readiness.problems.joined(separator: "; "))")
        }
        return Status(
            node: node.name, version: node.version, status: "running", ready: readiness.isReady,
            state: readiness.state.rawValue,
            problems: readiness.problems, next: ClusterSummary.adviceAfterLeaving(plane)?.next,
            alarms: node.alarms.activated.map(\.name), uptimeMs: Int(node.uptimeMilliseconds),
            rulesGeneration: rules.generation, rulesLastFailure: rules.lastFailure, rulesPartial: rules.isPartial)
    }

    /// Responds with the node's name. The shutdown waits for that response.
    package static let stop = ControlOperation<Empty, Target>.change("node.stop", .local) { plane, _, _ in
        kill(getpid(), SIGTERM)
        return Target(id: plane.nodeName)
    }

    package static let broker = ControlOperation<Empty, Broker>.query("broker") { plane, _, _ in
        Broker(
            sysdescr: "Sluice", version: plane.node.version,
            datetime: Timestamp.rfc3339(milliseconds: plane.node.runtime.read().wall),
            uptimeMs: Int(plane.node.uptimeMilliseconds))
    }

    package static let info = ControlOperation<Empty, Info>.query("node.info") { plane, _, _ in
        let node = plane.node
        return Info(
            node: node.name, role: plane.role, version: node.version,
            uptimeMs: Int(node.uptimeMilliseconds), connections: node.connectedClients, sessions: node.sessionCount,
            host: .current, isFromInit: plane.settings.active.isFromInit)
    }

    package static let listeners = ControlOperation<Empty, [Listener]>.query("listeners") { plane, _, _ in
        func limit(_ count: Int) -> JSONValue { count == .max ? "infinity" : .integer(count) }
        let configured = plane.settings.active.listeners
        return plane.node.listeners.map {
            Listener(
                id: $0.id, listenOn: $0.address, running: $0.isRunning, currentConn: $0.current,
                maxConns: limit($0.max),
                maxConnsPerAddress: limit($0.maxPerAddress), refused: $0.refused, refusedByAddress: $0.refusedByAddress,
                login: LoginRecord($0), details: ListenerDetails($0, among: configured),
                refusals: $0.refusals.map(RefusalRecord.init).merged)
        }
    }

    package static let changeListener = ControlOperation<ListenerRequest, Done>.change(
        "listeners.change", audit: { "\($0.action) \($0.id)" }
    ) { plane, _, request in
        for isListening in request.action == .restart ? [false, true] : [request.action == .start] {
            guard plane.node.setListening(isListening, request.id) else {
                throw ControlError(.notFound, "Invalid listener: \(request.id)\nNext: sluice ctl listeners lists them")
            }
        }
        return Done()
    }

    package static let setLogLevel = ControlOperation<LogLevel, LogLevel>.change("log.set-level", audit: \.level) {
        _, _, request in
        guard let level = LogSettings.Level(rawValue: request.level) else {
            throw ControlError(
                .invalid, "the levels are \(LogSettings.Level.allCases.map(\.rawValue).joined(separator: ", "))")
        }
        LogSettings.Level.current = level
        return request
    }

    package static let audit = ControlOperation<AuditRequest, [AuditEntry]>.query("audit.list", .administer) {
        plane, _, request in
        guard (1...Window.maxLimit).contains(request.limit) else {
            throw ControlError(.invalid, "the limit must be from 1 to \(Window.maxLimit)")
        }
        return try plane.audit.latest(request.limit)
    }
}
