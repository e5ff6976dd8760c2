import ArgumentParser
import Buffers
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

        func run(on node: NodeSession) throws {
            try node.show(ClusterOperations.status, Empty()) { ClusterReport($0).text }
        }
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
            try node.show(ClusterOperations.status, Empty()) { ClusterReport($0).text }
        }
    }

    struct Recover: ParsableCommand {
        static let configuration = command(
            "recover", "Recover the cluster from a stopped core node after the majority was lost.")
        @OptionGroup var target: NodeTarget
        @Option(help: "This node's name; it becomes the only core node.") var keep: String?
        @Flag(help: "Show the last entries of the stopped node's two Raft logs.") var inspect = false
        @Flag(help: "Recover even if other core nodes respond.") var live = false
        @Flag(help: "Recover even if this core node was still copying the sessions.") var discard = false

        func run() throws {
            let configuration = try Configuration.find(target.config, isCautious: true)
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
            }, text: { "\(success)\n" + ClusterReport($0).text })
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
        let rows = clients.sorted(by: <).map { name, count in
            [name, "\(count)", donors.first { $0.node == name }.map { "\($0.clients - $0.goal)" } ?? "-"]
        }
        var text = Text.table([["Node", "Clients", "Gives"]] + rows)
        guard !donors.isEmpty, !recipients.isEmpty else { return text + "The nodes are balanced.\n" }
        text +=
            "\(moves.counting("client")) \(dryRun ? "would move" : moves == 1 ? "is moving" : "are moving") to \(recipients.joined(separator: ", "))"
        return text + (dryRun ? "; nothing was done.\n" : ".\nNext: sluice ctl cluster status shows the progress\n")
    }
}
