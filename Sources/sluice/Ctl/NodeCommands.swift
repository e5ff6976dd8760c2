import Access
import ArgumentParser
import Buffers
import Control
import JSONTree
import NodeConfig

struct StatusCommand: NodeCommand {
    static let configuration = command("status", "Show whether the node is running or, with --ready, accepts clients.")
    @OptionGroup var target: ClusterTarget
    @Flag(help: "Exit with 0 only if the node accepts clients.") var ready = false

    func run(on node: NodeSession) throws {
        var summary: HealthSummary?
        var queues: QueueList?
        // A readiness probe must not wait for other nodes.
        func judged(_ status: NodeOperations.Status) throws -> NodeOperations.Status {
            if !ready, summary == nil {
                summary = try node.client.run(HealthOperations.summary, Empty())
                queues = try node.queues()
            }
            var status = status
            status.health = summary
            status.queues = queues
            return status
        }
        try node.show(NodeOperations.status, .init(ready: ready), completing: judged) { status in
            var text = "Node '\(status.node)' \(status.version) is started\n"
            if let failure = status.rulesLastFailure {
                text +=
                    "The last rule files were \(status.rulesPartial ? "applied only in part" : "refused, the previous ones are active"): \(failure)\n"
            }
            if !status.ready { text += "It is not ready for clients: \(status.problems.joined(separator: "; "))\n" }
            if let next = status.next { text += "Next: \(next)\n" }
            if !status.alarms.isEmpty {
                let names = Terminal.isForPeople() ? status.alarms.map(Text.alarmName) : status.alarms
                text += "Active alarms: \(names.joined(separator: ", ")). For details: sluice ctl alarms activated\n"
            }
            return text + (status.health?.text ?? "") + (status.queues?.summary ?? "")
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
                let uptime = [
                    Text.count(seconds / 3600, "hour"), Text.count(seconds / 60 % 60, "minute"),
                    Text.count(seconds % 60, "second"),
                ].joined(separator: ", ")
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
        values.sorted(by: <).listed(or: nil) {
            "\($0.key.padded(to: 30)): \($0.value)"
        } row: {
            [Cell("Name", $0.key), Cell("Value", count: $0.value)]
        }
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
            try node.list(NodeOperations.listeners, Empty(), completing: judged) {
                $0.listed(or: Terminal.isForPeople() ? "No listeners." : nil, line: lines, row: row)
            }
        }

        private func lines(_ listener: NodeOperations.Listener) -> String {
            let limits = [listener.maxConns, listener.maxConnsPerAddress].map { $0.string ?? $0.text }
            let certificate = listener.details?.publicCertificate
            let fields = Text.fields(
                width: 21,
                [
                    ("listen_on", listener.listenOn), ("running", listener.running),
                    ("current_conn", listener.currentConn), ("max_conns", limits[0]),
                    ("max_conns_per_address", limits[1]), ("refused", listener.refused),
                    ("refused_by_address", listener.refusedByAddress),
                    ("login", listener.login.map { "\($0.state.rawValue) (\($0.reason.text))" } ?? "unknown"),
                    ("clients_without_login", listener.login?.clientsWithoutLogin.description ?? "unknown"),
                    ("public_urls", listener.details?.publicUrls?.joined(separator: " ")),
                    ("public_certificate", certificate?.subject ?? certificate?.problem),
                    ("certificate_until", expiry(of: listener)),
                ])
            let counts = Text.fields(
                width: 21,
                RefusalKind.allCases.map { ($0.rawValue, listener.refusals.count(of: $0).description) })
            let latest = listener.refusals.section(indent: "  ")
            return String("\(listener.id)\n\(fields)\(counts)\(listener.health.fields(width: 21))\(latest)".dropLast())
        }

        /// Of the certificate that clients see.
        private func expiry(of listener: NodeOperations.Listener) -> String? {
            listener.details?.publicCertificate?.expiresAt ?? listener.details?.certificateExpiresAt
        }

        private func row(_ listener: NodeOperations.Listener) -> [Cell] {
            let anonymous = listener.login.map { $0.state == .open ? 0 : $0.clientsWithoutLogin } ?? 0
            let problem = listener.health.flatMap { $0.state.needsAttention ? $0 : nil }
            return [
                Cell("Listener", listener.id), Cell("Address", listener.listenOn),
                Cell("Public address", listener.details?.publicUrls?.joined(separator: " ")),
                Cell("Running", flag: listener.running),
                Cell("Login", listener.login?.state.rawValue ?? "unknown"), Cell("Health", listener.health.word),
                Cell("Clients", count: listener.currentConn),
                Cell("Without login", count: anonymous > 0 ? anonymous : nil),
                Cell("Refused", count: listener.refused, .minor),
                Cell("Limit", count: listener.maxConns.integer, .minor),
                Cell("Certificate until", expiry(of: listener).map { String($0.prefix(10)) }, .minor),
                Cell(note: problem?.message), Cell(note: problem?.next.map { "Next: \($0)" }),
            ]
                + RefusalCause.allCases.indices.map { index in
                    // Every row has the same number of cells.
                    Cell(note: listener.refusals.dropFirst(index).first?.summary)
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

        func run(on node: NodeSession) throws { try node.list(AlarmOperations.list, .init(), text: lines) }
    }

    struct Activated: NodeCommand {
        static let configuration = command("activated", "List the active alarms.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.list(AlarmOperations.list, .init(activated: true), text: lines)
        }
    }

    struct History: NodeCommand {
        static let configuration = command("history", "List the deactivated alarms.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.list(AlarmOperations.list, .init(activated: false), text: lines)
        }
    }

    struct Deactivate: NodeCommand {
        static let configuration = command("deactivate", "Deactivate an alarm manually, such as a data loss alarm.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The alarm's name.") var name: String

        func run(on node: NodeSession) throws {
            let active = try node.client.run(AlarmOperations.list, .init(activated: true)).map(\.name)
            let named = active.contains(name) ? [name] : active.filter { Text.alarmName($0) == name }
            guard named.count <= 1 else {
                throw ControlError(
                    .invalid,
                    "\"\(name)\" matches several alarms: \(named.joined(separator: ", "))\nNext: name one of them")
            }
            try node.change(AlarmOperations.deactivate, Target(id: named.first ?? name))
        }
    }

    private static func lines(_ alarms: [AlarmRecord]) -> String {
        alarms.listed(or: "No alarms.") {
            [
                Cell("Alarm", Text.alarmName($0.name)), Cell("State", $0.activated ? "active" : "ended"),
                Cell("Since", Text.shortTime($0.activateAt)),
                Cell("Until", $0.deactivateAt.map(Text.shortTime), .minor),
                Cell("Message", $0.message, .text),
            ]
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
        try node.list(NodeOperations.audit, .init(limit: limit)) { entries in
            entries.listed(or: "No changes.") {
                [
                    Cell("Time", Text.shortTime($0.time)), Cell("Operation", $0.operation), Cell("Target", subject($0)),
                    Cell("Result", $0.result), Cell("From", $0.address, .minor),
                    Cell("By", "\($0.callerKind) \($0.caller)", .text),
                ]
            }
        }
    }

    private func subject(_ entry: AuditEntry) -> String {
        let isAboutRules = ["objects.", "rules.", "sinks.", "dlq."].contains(where: entry.operation.hasPrefix)
        return isAboutRules ? ShortForm.naming(entry.target) : entry.target
    }
}
