import Access
import Broker
import Cluster
import ConfigSchema
import Foundation
package import JSONTree
import Sinks

/// What `sluice ctl` can ask a node: one table, read by the admin server and by the usage text.
package struct AdminCommands: Sendable {
    package struct Result: Sendable {
        package var text: String
        package var data: JSONValue
    }

    package struct Command: Sendable {
        package let name: String
        package let arguments: String
        package let summary: String
        let run: @Sendable (AdminCommands, [String]) throws(AdminError) -> Result
    }

    let node: BrokerNode
    let rules: RuleManager
    let cluster: ClusterNode?
    let discovery: ClusterDiscovery?
    let accessManager: AccessManager?
    let evacuation: Evacuation
    let settings: SettingsManager

    init(
        node: BrokerNode, rules: RuleManager, access: AccessManager?, cluster: ClusterNode?,
        discovery: ClusterDiscovery?, evacuation: Evacuation, settings: SettingsManager
    ) {
        self.settings = settings
        self.evacuation = evacuation
        self.node = node
        self.rules = rules
        accessManager = access
        self.cluster = cluster
        self.discovery = discovery
    }

    package static let all: [Command] =
        [
            Command(name: "status", arguments: "[--ready]", summary: "Show whether the node runs, or takes clients") {
                c, a throws(AdminError) in
                try c.status(a)
            },
            Command(name: "broker", arguments: "", summary: "Show version, time and uptime") {
                c, _ throws(AdminError) in
                c.broker()
            },
            Command(name: "broker stats", arguments: "", summary: "Show gauges") { c, _ throws(AdminError) in
                c.figures(c.node.statistics)
            },
            Command(name: "broker metrics", arguments: "", summary: "Show counters") { c, _ throws(AdminError) in
                c.figures(c.node.metrics)
            },
            Command(name: "listeners", arguments: "", summary: "List listeners") { c, _ throws(AdminError) in
                c.listeners()
            },
            Command(name: "clients list", arguments: "", summary: "List clients") { c, _ throws(AdminError) in
                c.clients()
            },
            Command(name: "clients show", arguments: "<ClientId>", summary: "Show a client") {
                c, a throws(AdminError) in
                try c.client(try Self.one(a, "clients show <ClientId>"))
            },
            Command(name: "clients kick", arguments: "<ClientId>", summary: "End a client's connection and session") {
                c, a throws(AdminError) in
                try c.kick(try Self.one(a, "clients kick <ClientId>"))
            },
            Command(name: "subscriptions list", arguments: "", summary: "List subscriptions") {
                c, _ throws(AdminError) in
                c.subscriptions(of: c.node.clients)
            },
            Command(name: "subscriptions show", arguments: "<ClientId>", summary: "List a client's subscriptions") {
                c, a throws(AdminError) in
                let id = try Self.one(a, "subscriptions show <ClientId>")
                guard let client = c.node.clients.first(where: { $0.clientID == id }) else { throw c.notFound(id) }
                return c.subscriptions(of: [client])
            },
            Command(name: "rules list", arguments: "", summary: "List rules") { c, _ throws(AdminError) in c.ruleList()
            },
            Command(name: "rules show", arguments: "<RuleID>", summary: "Show a rule and its counters") {
                c, a throws(AdminError) in
                try c.rule(try Self.one(a, "rules show <RuleID>"))
            },
            Command(name: "rules reload", arguments: "", summary: "Read the rule files again") {
                c, _ throws(AdminError) in
                try c.reload()
            },
            Command(name: "alarms list", arguments: "", summary: "List alarms, those that are over too") {
                c, _ throws(AdminError) in
                c.alarmList(c.node.alarms.activated + c.node.alarms.history)
            },
            Command(name: "alarms activated", arguments: "", summary: "List alarms that are active") {
                c, _ throws(AdminError) in
                c.alarmList(c.node.alarms.activated)
            },
            Command(name: "alarms history", arguments: "", summary: "List alarms that are over") {
                c, _ throws(AdminError) in
                c.alarmList(c.node.alarms.history)
            },
            Command(
                name: "alarms deactivate", arguments: "<Name>",
                summary: "End an alarm by hand, such as one of lost data"
            ) {
                c, a throws(AdminError) in
                try c.deactivateAlarm(try Self.one(a, "alarms deactivate <Name>"))
            },
        ] + SinkCommands.all + DeadLetterCommands.all + configurationCommands + nodeCommands + clusterCommands
        + rebalanceCommands + ruleSetCommands
        + accessCommands + topicCommands + operatingCommands

    static func one(_ arguments: [String], _ usage: String) throws(AdminError) -> String {
        guard arguments.count == 1 else { throw .usage("usage: sluice ctl \(usage)") }
        return arguments[0]
    }

    func run(_ name: String, _ arguments: [String]) throws(AdminError) -> Result {
        guard let command = (Self.all + Self.fileCommands + Self.faultCommands).first(where: { $0.name == name }) else {
            throw .usage("there is no command \"\(name)\"; sluice ctl help lists them")
        }
        let isPublic = Self.all.contains { $0.name == name }
        guard !isPublic || !command.arguments.isEmpty || arguments.isEmpty else {
            throw .usage("usage: sluice ctl \(name), without anything behind it")
        }
        return try command.run(self, arguments)
    }

    // MARK: Node

    private func status(_ arguments: [String]) throws(AdminError) -> Result {
        let options = try CommandOptions(arguments, allowed: ["ready"], usage: "status [--ready]")
        try options.noWords()
        let readiness = Readiness(node, self.rules, evacuation)
        if options.has("ready"), !readiness.isReady {
            throw .failed("\(node.name) is not ready: \(readiness.problems.joined(separator: "; "))")
        }
        let rules = self.rules.summary
        var text = "Node '\(node.name)' \(node.version) is started\n"
        if let failure = rules.lastFailure {
            let outcome = rules.isPartial ? "applied only in part" : "refused, the ones before are in force"
            text += "The last rule files were \(outcome): \(failure)\n"
        }
        if !readiness.isReady {
            text += "It is not ready for clients: \(readiness.problems.joined(separator: "; "))\n"
        }
        let alarms = node.alarms.activated.map(\.name)
        if !alarms.isEmpty {
            text += "Active alarms: \(alarms.joined(separator: ", ")). What they say: sluice ctl alarms activated\n"
        }
        let names = alarms.map { JSONValue.string($0) }
        return Result(
            text: text,
            data: .object([
                "node": .string(node.name), "version": .string(node.version), "status": .string("running"),
                "ready": .boolean(readiness.isReady), "alarms": .array(names),
                "uptime_ms": .integer(Int(node.uptimeMilliseconds)), "rules_generation": .integer(rules.generation),
                "rules_last_failure": rules.lastFailure.map { .string($0) } ?? .null,
            ]))
    }

    private func broker() -> Result {
        let seconds = Int(node.uptimeMilliseconds / 1000)
        let uptime = "\(seconds / 3600) hours, \(seconds / 60 % 60) minutes, \(seconds % 60) seconds"
        let now = Timestamp.rfc3339(milliseconds: Int64(Date().timeIntervalSince1970 * 1000))
        let text = "sysdescr  : Sluice\nversion   : \(node.version)\ndatetime  : \(now)\nuptime    : \(uptime)\n"
        return Result(
            text: text,
            data: .object([
                "sysdescr": .string("Sluice"), "version": .string(node.version), "datetime": .string(now),
                "uptime_ms": .integer(Int(node.uptimeMilliseconds)),
            ]))
    }

    private func figures(_ figures: [(name: String, value: Int)]) -> Result {
        Result(
            text: figures.map { "\(padded($0.name, 30)): \($0.value)\n" }.joined(),
            data: .object(Dictionary(uniqueKeysWithValues: figures.map { ($0.name, .integer($0.value)) })))
    }

    private func listeners() -> Result {
        func bound(_ count: Int) -> JSONValue { count == .max ? .string("infinity") : .integer(count) }
        let listeners = node.listeners.map { listener -> [(String, JSONValue)] in
            [
                ("id", .string(listener.id)), ("listen_on", .string(listener.address)),
                ("running", .boolean(listener.isRunning)),
                ("current_conn", .integer(listener.current)), ("max_conns", bound(listener.max)),
                ("max_conns_per_address", bound(listener.maxPerAddress)), ("refused", .integer(listener.refused)),
                ("refused_by_address", .integer(listener.refusedByAddress)),
            ]
        }
        let text = listeners.map { fields in
            "\(fields[0].1.word)\n" + fields.dropFirst().map { "  \(padded($0.0, 21)): \($0.1.word)\n" }.joined()
        }.joined()
        return Result(
            text: text,
            data: .array(listeners.map { .object(Dictionary(uniqueKeysWithValues: $0)) }))
    }

    // MARK: Clients

    private func clients() -> Result {
        let clients = node.clients
        return Result(
            text: clients.isEmpty ? "No clients.\n" : clients.map { line($0) }.joined(),
            data: .array(clients.map { data($0) }))
    }

    private func notFound(_ clientID: String) -> AdminError {
        let others = node.otherNodes(withClient: clientID).sorted()
        guard !others.isEmpty else { return .notFound("Not Found.") }
        return .notFound("Not Found.\nNext: the client is on \(others.joined(separator: ", ")); give the command there")
    }

    private func client(_ id: String) throws(AdminError) -> Result {
        guard let client = node.clients.first(where: { $0.clientID == id }) else { throw notFound(id) }
        return Result(text: line(client), data: data(client))
    }

    private func kick(_ id: String) throws(AdminError) -> Result {
        var isGone = node.kick(id)
        for other in node.otherNodes(withClient: id) {
            do throws(MetaFailure) { isGone = try cluster?.kick(id, on: other) ?? false || isGone } catch {
                throw AdminError(error)
            }
        }
        guard isGone else { throw notFound(id) }
        return Result(text: "ok\n", data: .object(["result": .string("ok")]))
    }

    private func subscriptions(of clients: [ClientStatus]) -> Result {
        let lines = clients.flatMap { client in
            client.subscriptions.map {
                "\(client.clientID.escaped) -> topic:\($0.filter.escaped) qos:\($0.qos) nl:\($0.noLocal ? 1 : 0) "
                    + "rh:\($0.retainHandling) rap:\($0.retainAsPublished ? 1 : 0)\n"
            }
        }
        return Result(
            text: lines.isEmpty ? "No subscriptions.\n" : lines.joined(),
            data: .array(
                clients.flatMap { client in
                    client.subscriptions.map {
                        .object([
                            "clientid": .string(client.clientID), "topic": .string($0.filter), "qos": .integer($0.qos),
                            "nl": .integer($0.noLocal ? 1 : 0), "rh": .integer($0.retainHandling),
                            "rap": .integer($0.retainAsPublished ? 1 : 0),
                        ])
                    }
                }))
    }

    private func line(_ client: ClientStatus) -> String {
        var fields = [client.clientID.escaped, "username=\(client.username?.escaped ?? "undefined")"]
        fields.append("peername=\(client.peerName)")
        fields += ["clean_start=\(client.cleanStart)", "keepalive=\(client.keepAlive)"]
        fields += [
            "session_expiry_interval=\(client.sessionExpiryInterval)", "subscriptions=\(client.subscriptions.count)",
        ]
        fields += [
            "inflight=\(client.inflight)", "mqueue_len=\(client.queued)", "awaiting_rel=\(client.awaitingRelease)",
        ]
        fields += [
            "delivered_msgs=\(client.delivered)", "enqueued_msgs=\(client.enqueued)", "dropped_msgs=\(client.dropped)",
        ]
        fields += ["connected=\(client.isConnected)", "created_at=\(client.createdAt)"]
        if let connectedAt = client.connectedAt { fields.append("connected_at=\(connectedAt)") }
        return "Client(\(fields.joined(separator: ", ")))\n"
    }

    private func data(_ client: ClientStatus) -> JSONValue {
        .object([
            "clientid": .string(client.clientID), "username": client.username.map { .string($0) } ?? .null,
            "peername": .string(client.peerName), "connected": .boolean(client.isConnected),
            "proto_ver": .integer(client.protocolVersion), "clean_start": .boolean(client.cleanStart),
            "keepalive": .integer(client.keepAlive),
            "session_expiry_interval": .integer(Int(client.sessionExpiryInterval)),
            "subscriptions_cnt": .integer(client.subscriptions.count), "inflight_cnt": .integer(client.inflight),
            "mqueue_len": .integer(client.queued), "awaiting_rel_cnt": .integer(client.awaitingRelease),
            "delivered_msgs": .integer(client.delivered), "enqueued_msgs": .integer(client.enqueued),
            "mqueue_dropped": .integer(client.dropped), "created_at": .integer(Int(client.createdAt)),
            "connected_at": client.connectedAt.map { .integer(Int($0)) } ?? .null, "shard": .integer(client.shard),
        ])
    }

    func padded(_ text: String, _ width: Int) -> String { text.padded(to: width) }
}

extension String {
    func padded(to width: Int) -> String { self + String(repeating: " ", count: max(0, width - count)) }
}

extension JSONValue {
    /// A figure or word as people read it.
    fileprivate var word: String {
        switch self {
        case .string(let text): text
        case .integer(let number): "\(number)"
        case .boolean(let flag): "\(flag)"
        default: ""
        }
    }
}
