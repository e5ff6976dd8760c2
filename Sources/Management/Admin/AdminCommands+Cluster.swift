import Broker
import Cluster
import ConfigSchema
import Glibc
import JSONTree

extension AdminCommands {
    static let clusterCommands: [Command] = [
        Command(
            name: "cluster join", arguments: "<Node> [--discard]", summary: "Join the cluster that a node is in"
        ) { c, a throws(AdminError) in try c.joinCluster(a) },
        Command(
            name: "cluster leave", arguments: "[--now]",
            summary: "Send the node's clients to others, then leave the cluster"
        ) { c, a throws(AdminError) in try c.leaveCluster(a) },
        Command(
            name: "cluster force-leave", arguments: "<Node> [--live]", summary: "Remove another node from the cluster"
        ) { c, a throws(AdminError) in try c.forceLeave(a) },
        Command(name: "cluster status", arguments: "", summary: "Show the cluster") { c, _ throws(AdminError) in
            try c.clusterStatus()
        },
        Command(
            name: "cluster check", arguments: "", summary: "Compare the state of all nodes"
        ) { c, _ throws(AdminError) in try c.checkCluster() },
        Command(
            name: "cluster discovery", arguments: "[enable|disable]",
            summary: "Show or switch how the node finds others by itself"
        ) { c, a throws(AdminError) in try c.discover(a) },
        Command(
            name: "cluster recover", arguments: "--keep <Node> | --inspect",
            summary: "Make survivors a cluster after a majority was lost; with the node stopped"
        ) { c, _ throws(AdminError) in
            throw .conflict(
                "\(c.node.name) is running, and recover works on the files of a node that does not\nNext: stop it, then try again"
            )
        },
    ]

    /// Fault injection, for tests; not for people.
    static let faultCommands: [Command] = [
        Command(name: "cluster block", arguments: "cut|silent [<Node>…]", summary: "") { c, a throws(AdminError) in
            try c.block(a)
        }
    ]

    /// Keeps the named nodes away, and no others.
    private func block(_ arguments: [String]) throws(AdminError) -> Result {
        let modes: [String: MeshBlock] = ["cut": .cut, "silent": .silent]
        guard let mode = arguments.first.flatMap({ modes[$0] }) else {
            throw .usage("usage: cluster block cut|silent [<Node>…]")
        }
        let names = arguments.dropFirst().map { NodeName($0) }
        try member().setBlocked(Dictionary(names.map { ($0, mode) }) { $1 })
        return Result(text: "ok\n", data: .object(["result": .string("ok")]))
    }

    private func member() throws(AdminError) -> ClusterNode {
        guard let cluster else { throw .noCluster }
        return cluster
    }

    private func changed(_ sentence: String, notes: [String] = []) throws(AdminError) -> Result {
        let status = try clusterStatus()
        var data = status.data
        if case .object(var members) = data {
            members["result"] = .string("ok")
            members["notes"] = .array(notes.map { .string($0) })
            data = .object(members)
        }
        return Result(text: sentence + notes.map { "Note: \($0).\n" }.joined() + status.text, data: data)
    }

    /// As EMQX says it, with the reason and the next step.
    private func failed(_ sentence: String, _ failure: MetaFailure) -> AdminError {
        if failure == .isSelf { return .conflict("Ignore.") }
        return switch failure {
        case .refused, .outcomeUnknown: .failed("\(sentence): \(failure)")
        case .conflict: .conflict("\(sentence): \(failure)")
        case .notFound: .notFound("\(sentence): \(failure)")
        }
    }

    private func joinCluster(_ arguments: [String]) throws(AdminError) -> Result {
        let names = arguments.filter { $0 != "--discard" }
        let target = try Self.one(names, "cluster join <Node> [--discard]")
        let cluster = try member()
        do throws(MetaFailure) {
            let notes = try cluster.join(target, discards: arguments.contains("--discard"))
            evacuation.joined()
            return changedResult("Join the cluster successfully.\n", notes)
        } catch {
            // It goes on joining.
            if case .outcomeUnknown = error { evacuation.joined() }
            throw failed("Failed to join the cluster", error)
        }
    }

    /// A status that can't be had does not make what was done undone.
    private func changedResult(_ sentence: String, _ notes: [String] = []) -> Result {
        do throws(AdminError) { return try changed(sentence, notes: notes) } catch {
            return Result(text: sentence, data: .object(["result": .string("ok")]))
        }
    }

    /// Acknowledged messages that only this node has are not left behind: nodes that are there get them within seconds.
    private func awaitNodes() throws(AdminError) {
        for _ in 0..<20 where !node.keptForNodes.isEmpty || node.hasLeftovers { usleep(500_000) }
        guard let (name, count) = node.keptForNodes.min(by: { $0.key < $1.key }) else {
            guard node.hasLeftovers else { return }
            throw .conflict(
                "Failed to leave the cluster: \(node.name) keeps messages of shared subscriptions whose other members can't store them\n"
                    + "Next: make room on the nodes' disks; or leave with --now, which drops them")
        }
        guard cluster?.exclusion == nil else {
            throw .conflict(
                "Failed to leave the cluster: \(node.name) keeps \(count) messages for sessions on \(name), and the cluster goes on without this "
                    + "node\nNext: sluice ctl cluster join, which hands them over; or leave with --now, which drops them"
            )
        }
        throw .conflict(
            "Failed to leave the cluster: \(node.name) keeps \(count) messages for sessions on \(name), which does not take them\n"
                + "Next: start \(name), or let it join again; or, if it is lost for good: sluice ctl cluster force-leave \(name); or leave with --now, which drops them"
        )
    }

    private func leaveCluster(_ arguments: [String]) throws(AdminError) -> Result {
        let options = try CommandOptions(arguments, allowed: ["now"], usage: "cluster leave [--now]")
        try options.noWords()
        let cluster = try member()
        let isFirst = evacuation.beginLeaving()
        guard isFirst || options.has("now") else {
            throw .conflict(
                "Failed to leave the cluster: \(node.name) is leaving already\n"
                    + "Next: wait until sluice ctl cluster status shows it on its own; or leave with --now")
        }
        defer { if isFirst { evacuation.endLeaving() } }
        if !options.has("now") { try awaitNodes() }
        var notes: [String] = []
        let wasDrained = evacuation.status.order.map { $0.keeps == nil } ?? false
        if !options.has("now"), cluster.reachesOtherCore {
            let left = evacuation.empty()
            if left.clients > 0 {
                notes.append("\(left.clients) clients were still connected" + (left.reason.map { ": \($0)" } ?? ""))
            }
        }
        let wasDiscovering = discovery?.isEnabled ?? false
        if let discovery, wasDiscovering {
            discovery.setEnabled(false)
            notes.append("automatic discovery is off on this node until sluice ctl cluster discovery enable")
        }
        if cluster.options.role == .replicant {
            notes.append("a replicant has the cluster's rules until it stops; on its own it starts without any")
        }
        do throws(AdminError) {
            // Clients have gone on publishing.
            if !options.has("now") { try awaitNodes() }
            do throws(MetaFailure) { try cluster.leave(abandons: options.has("now")) } catch {
                throw failed("Failed to leave the cluster", error)
            }
        } catch {
            // It may have been out before, or somebody else has had it leave at once meanwhile.
            let hasLeft = evacuation.status.hasLeft
            if wasDiscovering, !hasLeft { discovery?.setEnabled(true) }
            if !wasDrained { try evacuation.end(hasLeft: hasLeft) }
            throw error
        }
        accessManager?.awaitHandIn()
        // It serves on its own from here on. Load balancers that brought clients back would cut these off from the others.
        try evacuation.end(hasLeft: true)
        let waiting = rules.undelivered
        let undelivered = waiting.inMemory + waiting.onDisk
        if undelivered > 0 {
            notes.append(
                "\(undelivered) records wait in its sinks: stop the node when sluice ctl sinks list shows none")
        }
        return changedResult("Leave the cluster successfully.\n", notes)
    }

    private func forceLeave(_ arguments: [String]) throws(AdminError) -> Result {
        let name = try Self.one(arguments.filter { $0 != "--live" }, "cluster force-leave <Node> [--live]")
        let cluster = try member()
        do throws(MetaFailure) {
            try cluster.forceLeave(name, mayBeAlive: arguments.contains("--live"))
            return changedResult("Remove the node from cluster successfully.\n")
        } catch { throw failed("Failed to remove the node from cluster", error) }
    }

    private func discover(_ arguments: [String]) throws(AdminError) -> Result {
        guard let discovery else {
            if arguments.isEmpty {
                return Result(
                    text: "Discovery is manual: sluice ctl cluster join <Node>.\n",
                    data: .object(["strategy": .string("manual"), "enabled": .boolean(false)]))
            }
            throw .failed(
                "cluster.discovery_strategy is manual\nNext: set it to static or dns, and start the node again")
        }
        switch arguments {
        case []: break
        case ["enable"]: discovery.setEnabled(true)
        case ["disable"]: discovery.setEnabled(false)
        default: throw .usage("usage: sluice ctl cluster discovery [enable|disable]")
        }
        let state = "Automatic cluster discovery \(discovery.isEnabled ? "enabled" : "disabled").\n"
        return Result(
            text: state + (arguments.isEmpty ? "Strategy \(discovery.strategy): \(discovery.lastResult).\n" : ""),
            data: .object([
                "strategy": .string(discovery.strategy), "enabled": .boolean(discovery.isEnabled),
                "last_result": .string(discovery.lastResult),
            ]))
    }

    // MARK: Status

    private func checkCluster() throws(AdminError) -> Result {
        let (compared, problems) = try member().check()
        let data = JSONValue.object([
            "same": .boolean(problems.isEmpty), "nodes": .array(compared.map { .string($0) }),
            "problems": .object(problems.mapValues { .string($0) }),
        ])
        guard problems.isEmpty else {
            throw .failed(
                "the state is not the same on all nodes:\n"
                    + problems.sorted { $0.key < $1.key }.map { "\($0.key): \($0.value)" }.joined(separator: "\n"))
        }
        return Result(text: "The state is the same on \(compared.joined(separator: ", ")).\n", data: data)
    }

    private func clusterStatus() throws(AdminError) -> Result {
        guard cluster != nil else {
            return Result(
                text: "Cluster status: #{running_nodes => ['\(node.name)'],stopped_nodes => []}\n"
                    + "\(AdminError.noCluster.description)\n",
                data: .object(["running_nodes": .array([.string(node.name)]), "stopped_nodes": .array([])]))
        }
        let member = try self.member()
        let status = member.status()
        guard status.clusterID != 0 else {
            return Result(text: unknownState(of: member), data: data(status, [node.name], member.others.sorted()))
        }
        let running = status.nodes.filter(\.isAlive).map(\.member.name)
        let stopped = status.nodes.filter { !$0.isAlive }.map(\.member.name)
        func quoted(_ names: [String]) -> String { "[" + names.map { "'\($0)'" }.joined(separator: ",") + "]" }
        var text = "Cluster status: #{running_nodes =>\n                      \(quoted(running)),\n"
        text += "                  stopped_nodes => \(quoted(stopped))}\n"
        let width = max(4, status.nodes.map(\.member.name.count).max() ?? 0)
        text += "\(padded("Node", width))  Role       Votes    State        Lag  Rules  Clients  Version\n"
        for node in status.nodes {
            let state = state(node)
            text += "\(padded(node.member.name, width))  \(padded("\(node.member.role)", 9))  "
            text += "\(padded(node.isLeader ? "leader" : node.part, 7))  \(padded(state, 11))  "
            text += "\(padded(node.lag.map { "\($0)" } ?? "-", 3))  "
            text += "\(padded(node.rulesGeneration.map { "\($0)" } ?? "-", 5))  "
            text += "\(padded(node.load.map { "\($0.clients)" } ?? "-", 7))  \(node.member.version)\n"
            if let failure = node.failure { text += "  \(failure)\n" }
        }
        text += "Cluster \(status.name) (\(metaHex(status.clusterID))), epoch \(status.epoch): "
        text +=
            status.hasQuorum
            ? "quorum, changes are possible.\n" : "no quorum, changes are refused; what runs goes on.\n"
        if let newest = status.snapshots?.newest {
            text +=
                "Last snapshot on \(node.name): \(Timestamp.rfc3339(milliseconds: newest.time * 1000)).\n"
        }
        if let exclusion = member.exclusion {
            text += refusalText(exclusion)
        } else if !status.hasQuorum, let problem = status.problem {
            text += "\(problem).\nNext: \(status.remedy ?? "look at its log")\n"
        } else if !status.hasQuorum, member.options.role == .replicant {
            text +=
                "Next: start the cores that are down; if more than half of them are lost for good, sluice ctl cluster recover on one that is left\n"
        } else if !status.hasQuorum {
            text +=
                "Next: start the nodes that are down; where one has another address now: sluice ctl cluster join <Address>; "
            text += "if they are lost for good, stop this one and: sluice ctl cluster recover --keep \(node.name)\n"
        }
        return Result(text: text, data: data(status, running, stopped))
    }

    /// What there is to say of a cluster whose state has not come yet.
    private func unknownState(of member: ClusterNode) -> String {
        if let seed = member.identity.joining.first {
            return "The node joins the cluster at \(seed), and has not heard yet that it is in.\n"
                + "Next: see that a core there can be reached; sluice ctl cluster leave gives the join up\n"
        }
        if let exclusion = member.exclusion { return refusalText(exclusion) }
        guard member.hasOthers else { return "The node is in no cluster.\nNext: sluice ctl cluster join <Node>\n" }
        let others = member.others.sorted().joined(separator: ", ")
        return "The node is in a cluster with \(others), and waits for a majority of the cores to get its state.\n"
            + "Next: start the nodes that are down; where one has another address now: sluice ctl cluster join <Address>\n"
    }

    private func refusalText(_ exclusion: MeshRefusal) -> String {
        "The others refuse this node: \(exclusion.explanation).\nNext: sluice ctl cluster join <Node>\n"
    }

    private func state(_ node: ClusterStatus.Node) -> String {
        guard node.isAlive else { return "down" }
        guard node.failure == nil else { return "failed" }
        return switch node.load?.availability {
        case .draining: "draining"
        case .drained: "drained"
        case .rebalancing: "rebalancing"
        case .available, nil: "up"
        }
    }

    /// Of the node's own log; null for a replicant.
    private func snapshots(_ status: ClusterStatus) -> JSONValue {
        guard let snapshots = status.snapshots else { return .null }
        let newest = snapshots.newest.map { newest -> JSONValue in
            .object([
                "index": .integer(Int(clamping: newest.index)), "bytes": .integer(Int(clamping: newest.bytes)),
                "time": .integer(Int(newest.time)),
            ])
        }
        return .object([
            "newest": newest ?? .null, "taken": .integer(Int(clamping: snapshots.taken)),
            "installed": .integer(Int(clamping: snapshots.installed)),
            "dropped": .integer(Int(clamping: snapshots.dropped)),
            "relabelled": .integer(Int(clamping: snapshots.relabelled)),
            "refused": .integer(Int(clamping: snapshots.refused)),
        ])
    }

    private func data(_ status: ClusterStatus, _ running: [String], _ stopped: [String]) -> JSONValue {
        .object([
            "running_nodes": .array(running.map { .string($0) }), "stopped_nodes": .array(stopped.map { .string($0) }),
            "name": .string(status.name), "id": .string(metaHex(status.clusterID)),
            "epoch": .integer(Int(status.epoch)),
            "feature_level": .integer(Int(status.featureLevel)), "quorum": .boolean(status.hasQuorum),
            "leader": status.leader.map { .string($0) } ?? .null, "voters": .integer(status.voters),
            "applied": .integer(Int(status.sequence)), "problem": status.problem.map { .string($0) } ?? .null,
            "snapshots": snapshots(status),
            "nodes": .array(
                status.nodes.map { node in
                    .object([
                        "node": .string(node.member.name), "role": .string("\(node.member.role)"),
                        "part": .string(node.part), "leader": .boolean(node.isLeader), "alive": .boolean(node.isAlive),
                        "self": .boolean(node.isSelf), "state": .string(state(node)),
                        "clients": node.load.map { .integer(Int(clamping: $0.clients)) } ?? .null,
                        "sessions": node.load.map { .integer(Int(clamping: $0.sessions)) } ?? .null,
                        "lag": node.lag.map { .integer(Int($0)) } ?? .null,
                        "rules_generation": node.rulesGeneration.map { .integer(Int($0)) } ?? .null,
                        "address": .string(node.member.address), "version": .string(node.member.version),
                        "joined": .integer(Int(node.member.joined)),
                        "failure": node.failure.map { .string($0) } ?? .null,
                    ])
                }),
        ])
    }
}
