import ArgumentParser
import Control

struct ClusterCommands: ParsableCommand {
    static let configuration = group(
        "cluster",
        "Membership: join [--discard], leave [--now] [--stop] [--discard], force-leave [--live], recover [--keep | --inspect], rebalance [--dry-run] [--threshold | --rel-conn-threshold].",
        [
            Status.self, Join.self, Leave.self, ForceLeave.self, Check.self, Discovery.self, Rebalance.self,
            Recover.self, Block.self,
        ])

    struct Status: NodeCommand {
        static let configuration = command("status", "Show the cluster.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws { try node.show(ClusterOperations.status, Empty(), text: \.details) }
    }

    struct Join: NodeCommand {
        static let configuration = command("join", "Join another node's cluster.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "A member's name or address.") var member: String
        @Flag(help: "Discard the data that only this node has.") var discard = false

        func run(on node: NodeSession) throws {
            try node.showChange(
                ClusterOperations.join, .init(node: member, discard: discard), success: "Join the cluster successfully."
            )
        }
    }

    struct Leave: NodeCommand {
        static let configuration = command("leave", "Move the node's clients to other nodes, then leave the cluster.")
        @OptionGroup var target: NodeTarget
        @Flag(help: "Do not move the clients first.") var now = false
        @Flag(help: "Stop the node afterwards.") var stop = false
        @Flag(help: "Leave even if rows, retained messages or archive files are only on this node.") var discard = false

        func run(on node: NodeSession) throws {
            try node.showChange(
                ClusterOperations.leave, .init(now: now, stop: stop, discard: discard),
                success: "Leave the cluster successfully.")
        }
    }

    struct ForceLeave: NodeCommand {
        static let configuration = command("force-leave", "Remove another node from the cluster.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The member's name.") var member: String
        @Flag(help: "Remove the node even if it is running.") var live = false

        func run(on node: NodeSession) throws {
            try node.showChange(
                ClusterOperations.forceLeave, .init(node: member, live: live),
                success: "Remove the node from cluster successfully.")
        }
    }

    struct Check: NodeCommand {
        static let configuration = command("check", "Compare the state of all nodes.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try node.show(ClusterOperations.check, Empty()) {
                $0.details
            }
        }
    }

    struct Discovery: NodeCommand {
        static let configuration = command("discovery", "Show, enable or disable automatic node discovery.")
        @OptionGroup var target: NodeTarget
        enum Switch: String, CaseIterable, ExpressibleByArgument { case enable, disable }

        @Argument(help: "Enable or disable discovery.") var action: Switch?

        func run(on node: NodeSession) throws {
            func state(_ discovery: ClusterOperations.Discovery) -> String {
                "Automatic cluster discovery \(discovery.enabled ? "enabled" : "disabled").\n"
            }
            if let action {
                return try node.show(ClusterOperations.setDiscovery, .init(enable: action == .enable), text: state)
            }
            try node.show(ClusterOperations.discovery, Empty()) { discovery in
                discovery.lastResult.map { state(discovery) + "Strategy \(discovery.strategy): \($0).\n" }
                    ?? "Discovery is manual: sluice ctl cluster join <Node>.\n"
            }
        }
    }

    struct Rebalance: NodeCommand {
        static let configuration = command("rebalance", "Move clients from busy nodes to the others.")
        @OptionGroup var target: NodeTarget
        @OptionGroup var pace: EvictionPace
        @Option(
            name: [.long, .customLong("rel-conn-threshold")],
            help: "The maximum clients per node, as a multiple of the average.")
        var threshold = 1.1
        @Flag(help: "Only show what would be done.") var dryRun = false

        func run(on node: NodeSession) throws {
            guard threshold.isFinite else { throw ControlError(.invalid, "--threshold must be a number such as 1.1") }
            let plan = try node.client.run(
                EvacuationOperations.rebalance,
                .init(threshold: threshold, rate: pace.clientsPerSecond(), dryRun: dryRun))
            guard pace.wait else { return try node.print(plan, text: plan.details) }
            try pace.waitIfWanted {
                let busy =
                    try node.client.run(ClusterOperations.status, Empty()).nodes?.filter { $0.state == "rebalancing" }
                    ?? []
                return busy.isEmpty ? nil : "moving clients from \(busy.map(\.node).joined(separator: ", "))"
            }
            try node.show(ClusterOperations.status, Empty(), text: \.details)
        }
    }

    struct Recover: ParsableCommand {
        static let configuration = command(
            "recover", "Recover the cluster from a stopped core after the majority was lost.")
        @OptionGroup var target: NodeTarget
        @Option(help: "This node's name; it becomes the only core.") var keep: String?
        @Flag(help: "Show the last entries of the stopped node's two Raft logs.") var inspect = false
        @Flag(help: "Recover even if other cores respond.") var live = false
        @Flag(help: "Recover even if this core was still copying the sessions.") var discard = false

        func run() throws {
            let configuration = try Configuration.find(target.config)
            do throws(ControlError) {
                guard target.url == nil else {
                    throw ControlError(
                        .invalid, "recover works on a stopped node's files, so it cannot be used with --url")
                }
                try Recovery(configuration, json: target.json).run(inspect, keep, live, discards: discard)
            } catch { throw error.reported(json: target.json) }
        }
    }

    /// Fault injection for tests.
    struct Block: NodeCommand {
        enum Mode: String, CaseIterable, ExpressibleByArgument { case cut, silent }

        static let configuration = CommandConfiguration(
            abstract: "Block the links to the named nodes, and unblock all others.", shouldDisplay: false)
        @OptionGroup var target: NodeTarget
        @Argument var mode: Mode
        @Argument var members: [String] = []

        func run(on node: NodeSession) throws {
            try node.change(ClusterOperations.block, .init(silent: mode == .silent, nodes: members))
        }
    }
}

extension NodeSession {
    /// Runs a join or a leave, with its progress on a terminal.
    fileprivate func showChange<Request>(
        _ operation: ControlOperation<Request, ClusterSummary>, _ request: Request, success: String
    ) throws {
        let progress = MembershipProgressLine(client)
        defer { progress.stop() }
        try show(
            operation, request,
            completing: { summary in
                progress.stop()
                return summary
            }, text: { "\(success)\n" + $0.details })
    }
}

extension ClusterSummary {
    fileprivate var details: String {
        func quoted(_ names: [String]) -> String { "[" + names.map { "'\($0)'" }.joined(separator: ",") + "]" }
        func figure(_ value: Int?) -> String { value.map { "\($0)" } ?? "-" }
        let (before, after) = ((notes ?? []).lines { "Note: \($0)." }, advice.map { $0 + "\n" } ?? "")
        guard let nodes else {
            return "Cluster status: #{running_nodes => \(quoted(runningNodes)),stopped_nodes => []}\n" + after
        }
        guard hasState else { return before + after }
        var text = "Cluster status: #{running_nodes =>\n                      \(quoted(runningNodes)),\n"
        text += "                  stopped_nodes => \(quoted(stoppedNodes))}\n"
        let widths = [max(4, nodes.map(\.node.count).max() ?? 0), 9, 7, 11, 3, 10, 7, 0]
        func row(_ cells: [String]) -> String {
            zip(cells, widths).map { $0.padded(to: $1) }.joined(separator: "  ") + "\n"
        }
        text += row(["Node", "Role", "Votes", "State", "Lag", "Generation", "Clients", "Version"])
        for node in nodes {
            text += row([
                node.node, node.role, node.leader ? "leader" : node.part, node.state, figure(node.lag),
                figure(node.rulesGeneration), figure(node.clients), node.version,
            ])
            if let failure = node.failure { text += "  \(failure)\n" }
        }
        text += Self.sessionLog(of: nodes) + Self.facts(of: nodes)
        text += (changes ?? []).lines { "\($0.text)." }
        text += "Cluster \(name ?? "") (\(id ?? "")), epoch \(figure(epoch)): "
        let outlook =
            switch missingLeader {
            case _ where quorum == true: "quorum, changes are possible.\n"
            case "elsewhere": "this node cannot reach the leader, and refuses changes.\n"
            default: "no quorum, changes are refused; the current state stays active.\n"
            }
        text += outlook
        if let newest = snapshots?.newest, let own = nodes.first(where: \.isSelf) {
            text += "Last snapshot on \(own.node): \(Text.time(newest.time * 1000)).\n"
        }
        return before + text + after
    }

    private static func sessionLog(of nodes: [Node]) -> String {
        let logs = nodes.compactMap { node in node.sessionLog.map { (name: node.node, log: $0) } }
        guard !logs.isEmpty else { return "" }
        let width = max(11, logs.map(\.name.count).max() ?? 0)
        func row(_ cells: [String]) -> String {
            zip(cells, [width, 8, 5, 10, 7, 11, 0]).map { $0.padded(to: $1) }.joined(separator: "  ") + "\n"
        }
        var text = row(["Session log", "Part", "Voter", "Applied", "Lag", "Unconfirmed", "Leader"])
        for (name, log) in logs {
            let (applied, lag) = (log.applied.map { "\($0)" } ?? "-", log.lag.map { "\($0)" } ?? "-")
            let votes = log.part == "lone" || log.voters.contains(name)
            text += row([
                name, log.part, votes ? "yes" : "no", applied, lag, "\(log.unconfirmedBytes) B", log.leader ?? "-",
            ])
            if let failure = log.failure { text += "  \(failure)\n" }
        }
        return text
    }

    private static func facts(of nodes: [Node]) -> String {
        let width = max(5, nodes.map(\.node.count).max() ?? 0)
        func row(_ cells: [String]) -> String {
            zip(cells, [width, 11, 3, 11, 8, 9, 7, 8, 0]).map { $0.padded(to: $1) }.joined(separator: "  ") + "\n"
        }
        func links(missing: [String]) -> String { "\(nodes.count - 1 - missing.count)/\(nodes.count - 1)" }
        let down = Set(nodes.filter { $0.state == "down" }.map(\.node))
        var text = row(["Facts", "State", "Lag", "Session lag", "Links in", "Links out", "Disk", "Clock", "Age"])
        for node in nodes {
            guard let facts = node.facts else {
                text += row([node.node, "unknown"] + Array(repeating: "-", count: 7))
                continue
            }
            text += row([
                node.node, facts.state, facts.lag.map { "\($0)" } ?? "-", facts.sessionLag.map { "\($0)" } ?? "-",
                links(missing: facts.missingInbound), links(missing: facts.missingOutbound), facts.disk,
                facts.clockSkewMs.map(seconds) ?? "-", seconds(facts.ageMs),
            ])
            text += facts.faults.lines { "  \($0.message)" }
            for (label, missing) in [("from", facts.missingInbound), ("to", facts.missingOutbound)] {
                let running = missing.filter { !down.contains($0) }
                if !running.isEmpty { text += "  no link \(label) \(running.joined(separator: ", "))\n" }
            }
        }
        return text
    }

    private static func seconds(_ milliseconds: Int) -> String {
        let tenths = (milliseconds.magnitude + 50) / 100
        return "\(milliseconds < 0 && tenths > 0 ? "-" : "")\(tenths / 10).\(tenths % 10) s"
    }
}

extension ClusterOperations.Comparison {
    fileprivate var details: String {
        var text = "The state is the same on \(nodes.joined(separator: ", ")).\n"
        guard sessionLog.count > 1 else { return text }
        let known = sessionLog.filter { $0.digest != nil }
        let groups = Dictionary(grouping: known, by: \.applied).values.filter { $0.count > 1 }.map { $0.map(\.node) }
        for names in groups { text += "The sessions are the same on \(names.joined(separator: ", ")).\n" }
        let rest = sessionLog.map(\.node).filter { !groups.joined().contains($0) }
        guard !rest.isEmpty else { return text }
        return text
            + "The sessions of \(rest.joined(separator: ", ")) were not compared: no other core was at the same entry.\n"
            + "Next: check again when fewer messages arrive\n"
    }
}

extension EvacuationOperations.Plan {
    fileprivate var details: String {
        let width = max(4, clients.keys.map(\.count).max() ?? 0)
        var text = "\("Node".padded(to: width))  Clients  Gives\n"
        for (name, count) in clients.sorted(by: <) {
            let given = donors.first { $0.node == name }.map { "\($0.clients - $0.goal)" } ?? "-"
            text += "\(name.padded(to: width))  \("\(count)".padded(to: 7))  \(given)\n"
        }
        guard !donors.isEmpty, !recipients.isEmpty else { return text + "The nodes are balanced.\n" }
        text += "\(moves) clients \(dryRun ? "would move" : "are moving") to \(recipients.joined(separator: ", "))"
        return text + (dryRun ? "; nothing was done.\n" : ".\nNext: sluice ctl cluster status shows the progress\n")
    }
}
