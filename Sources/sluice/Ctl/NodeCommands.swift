import Access
import ArgumentParser
import Control
import JSONTree
import NodeConfig
import RowQueue

struct StatusCommand: NodeCommand {
    static let configuration = command("status", "Show whether the node is running or, with --ready, accepts clients.")
    @OptionGroup var target: ClusterTarget
    @Flag(help: "Exit with 0 only if the node accepts clients.") var ready = false

    func run(on node: NodeSession) throws {
        var summary: HealthSummary?
        // A readiness probe must not wait for other nodes.
        func judged(_ status: NodeOperations.Status) throws -> NodeOperations.Status {
            if !ready, summary == nil { summary = try node.client.runIfKnown(HealthOperations.summary, Empty()) }
            var status = status
            status.health = summary
            return status
        }
        try node.show(NodeOperations.status, .init(ready: ready), completing: judged) { status in
            var text = "Node '\(status.node)' \(status.version) is started\n"
            if let failure = status.rulesLastFailure {
                text +=
                    "The last rule files were \(status.rulesPartial ? "applied only in part" : "refused, the previous ones are active"): \(failure)\n"
            }
            if !status.ready { text += "It is not ready for clients: \(status.problems.joined(separator: "; "))\n" }
            if !status.alarms.isEmpty {
                text +=
                    "Active alarms: \(status.alarms.joined(separator: ", ")). For details: sluice ctl alarms activated\n"
            }
            return text + (status.health?.text ?? "")
        }
    }
}

struct BrokerCommands: ParsableCommand {
    static let configuration = group(
        "broker", "Version, gauges and counters.", [Info.self, Stats.self, Metrics.self], default: Info.self)

    struct Info: NodeCommand {
        static let configuration = command("info", "Show version, time and uptime.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.show(NodeOperations.broker, Empty()) { broker in
                let seconds = broker.uptimeMs / 1000
                let uptime = "\(seconds / 3600) hours, \(seconds / 60 % 60) minutes, \(seconds % 60) seconds"
                return Text.fields(
                    width: 10, indent: "",
                    [
                        ("sysdescr", broker.sysdescr), ("version", broker.version), ("datetime", broker.datetime),
                        ("uptime", uptime),
                    ])
            }
        }
    }

    struct Stats: NodeCommand {
        static let configuration = command("stats", "Show gauges.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws { try node.show(MetricOperations.statistics, Empty(), text: figures) }
    }

    struct Metrics: NodeCommand {
        static let configuration = command("metrics", "Show counters.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws { try node.show(MetricOperations.counters, Empty(), text: figures) }
    }

    private static func figures(_ values: [String: Int]) -> String {
        values.sorted(by: <).lines { "\($0.key.padded(to: 30)): \($0.value)" }
    }
}

struct ListenerCommands: ParsableCommand {
    static let configuration = group(
        "listeners", "List, stop and start listeners.", [List.self, Stop.self, Start.self, Restart.self],
        default: List.self)

    struct List: NodeCommand {
        static let configuration = command("list", "List listeners.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            let health = HealthLookup(.listener, on: node)
            func judged(_ listeners: [NodeOperations.Listener]) throws -> [NodeOperations.Listener] {
                try listeners.map { try health.adding(to: $0) }
            }
            try node.show(NodeOperations.listeners, Empty(), completing: judged) { listeners in
                listeners.map { listener in
                    let limits = [listener.maxConns, listener.maxConnsPerAddress].map { $0.string ?? $0.text }
                    return "\(listener.id)\n"
                        + Text.fields(
                            width: 21,
                            [
                                ("listen_on", listener.listenOn), ("running", listener.running),
                                ("current_conn", listener.currentConn), ("max_conns", limits[0]),
                                ("max_conns_per_address", limits[1]), ("refused", listener.refused),
                                ("refused_by_address", listener.refusedByAddress),
                                (
                                    "login",
                                    listener.login.map { "\($0.state.rawValue) (\($0.reason.text))" } ?? "unknown"
                                ),
                                ("clients_without_login", listener.login?.clientsWithoutLogin.description ?? "unknown"),
                            ])
                        + listener.health.fields(width: 21)
                }.joined()
            }
        }
    }

    struct Stop: NodeCommand {
        static let configuration = command("stop", "Close a listener and its connections.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The listener, such as tcp:default.") var id: String

        func run(on node: NodeSession) throws {
            try node.show(NodeOperations.changeListener, .init(id: id, action: .stop)) { _ in
                "Stop \(id) listener successfully.\n"
            }
        }
    }

    struct Start: NodeCommand {
        static let configuration = command("start", "Start a stopped listener.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The listener, such as tcp:default.") var id: String

        func run(on node: NodeSession) throws {
            try node.show(NodeOperations.changeListener, .init(id: id, action: .start)) { _ in
                "Started \(id) listener successfully.\n"
            }
        }
    }

    struct Restart: NodeCommand {
        static let configuration = command("restart", "Restart a listener, which closes its connections.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The listener, such as tcp:default.") var id: String

        func run(on node: NodeSession) throws {
            try node.show(NodeOperations.changeListener, .init(id: id, action: .restart)) { _ in
                "Restarted \(id) listener successfully.\n"
            }
        }
    }
}

struct AlarmCommands: ParsableCommand {
    static let configuration = group(
        "alarms", "List and deactivate alarms.", [List.self, Activated.self, History.self, Deactivate.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List active and deactivated alarms.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws { try node.show(AlarmOperations.list, .init(), text: lines) }
    }

    struct Activated: NodeCommand {
        static let configuration = command("activated", "List the active alarms.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.show(AlarmOperations.list, .init(activated: true), text: lines)
        }
    }

    struct History: NodeCommand {
        static let configuration = command("history", "List the deactivated alarms.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.show(AlarmOperations.list, .init(activated: false), text: lines)
        }
    }

    struct Deactivate: NodeCommand {
        static let configuration = command("deactivate", "Deactivate an alarm manually, such as a data loss alarm.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The alarm's name.") var name: String

        func run(on node: NodeSession) throws { try node.change(AlarmOperations.deactivate, Target(id: name)) }
    }

    private static func lines(_ alarms: [AlarmRecord]) -> String {
        alarms.lines(or: "No alarms.") {
            let end = $0.deactivateAt.map { ", deactivate_at=\($0)" } ?? ""
            return
                "Alarm(name=\($0.name), activated=\($0.activated), activate_at=\($0.activateAt)\(end), duration=\($0.duration)ms, message=\($0.message))"
        }
    }
}

struct LogCommands: ParsableCommand {
    static let configuration = group("log", "The node's log output.", [SetLevel.self])

    struct SetLevel: NodeCommand {
        static let configuration = command("set-level", "Set the log level until the node restarts.")
        @OptionGroup var target: NodeTarget
        @Argument(
            help: "debug, info, notice, warning or error.",
            completion: .list(LogSettings.Level.allCases.map(\.rawValue))) var level: String

        func run(on node: NodeSession) throws {
            try node.show(NodeOperations.setLogLevel, .init(level: level)) { $0.level + "\n" }
        }
    }
}

struct AuditCommand: NodeCommand {
    static let configuration = command("audit", "List the audit log.")
    @OptionGroup var target: ClusterTarget
    @Option(help: "How many entries to show, up to 10000.") var limit = 50

    func run(on node: NodeSession) throws {
        try node.show(NodeOperations.audit, .init(limit: limit)) { entries in
            entries.lines(or: "No changes.") {
                let address = $0.address.isEmpty ? "" : " from \($0.address)"
                let isAboutRules = ["objects.", "rules.", "sinks.", "dlq."].contains(where: $0.operation.hasPrefix)
                let target = isAboutRules ? ShortForm.naming($0.target) : $0.target
                return
                    "\($0.time)  \($0.operation) \(target)  \($0.result)  by \($0.callerKind) \($0.caller)\(address)"
                    .escaped
            }
        }
    }
}
