import Access
import Control
import Membership

/// The text of `ctl cluster status`, which a join and a leave print too.
struct ClusterReport {
    private struct Row {
        let cells: [String]
        var notes: [String] = []
    }

    private let summary: ClusterSummary
    private let nodes: [ClusterSummary.Node]
    private let isForPeople = Terminal.isForPeople()

    init(_ summary: ClusterSummary) {
        self.summary = summary
        nodes = summary.nodes ?? []
    }

    var text: String {
        let (before, after) = ((summary.notes ?? []).lines { "Note: \($0)." }, summary.advice.map { $0 + "\n" } ?? "")
        guard summary.nodes != nil else {
            let lone =
                isForPeople
                ? "\(summary.runningNodes.joined(separator: ", ")) runs alone, without a cluster.\n"
                : "Cluster status: #{running_nodes => \(quoted(summary.runningNodes)),stopped_nodes => []}\n"
            return lone + after
        }
        guard summary.hasState else { return before + after }
        let erlangTerm =
            "Cluster status: #{running_nodes =>\n                      \(quoted(summary.runningNodes)),\n"
            + "                  stopped_nodes => \(quoted(summary.stoppedNodes))}\n"
        return [before, isForPeople ? "" : erlangTerm, members, sessionLog, facts, delays, outlook, after].joined()
    }

    private var members: String {
        let rows = nodes.map { node in
            Row(
                cells: [
                    node.node, node.role, vote(of: node), node.state, figure(node.lag), figure(node.rulesGeneration),
                    figure(node.clients), node.version,
                ], notes: node.failure.map { [$0] } ?? [])
        }
        return table(
            ["Node", "Role", isForPeople ? "Voter" : "Votes", "State", "Lag", "Generation", "Clients", "Version"], rows)
    }

    private func vote(of node: ClusterSummary.Node) -> String {
        guard isForPeople else { return node.leader ? "leader" : node.part }
        guard !node.leader else { return "yes, leader" }
        return switch node.part {
        case "voter": "yes"
        case "stream": "no"
        // A node that follows no Raft log does not know.
        case "core": "unknown"
        case "none": "no, must rejoin"
        default: "no, \(node.part)"
        }
    }

    private var sessionLog: String {
        let rows = nodes.compactMap { node in
            node.sessionLog.map { log in
                let votes = log.part == "lone" || log.voters.contains(node.node)
                return Row(
                    cells: [
                        node.node, log.part, votes ? "yes" : "no", figure(log.applied), figure(log.lag),
                        "\(log.unconfirmedBytes) B", log.leader ?? "-",
                    ], notes: log.failure.map { [$0] } ?? [])
            }
        }
        guard !rows.isEmpty else { return "" }
        return table(
            ["Session log", "Part", "Voter", "Applied", "Lag", "Unconfirmed", "Leader"], rows)
    }

    private var facts: String {
        func links(missing: [String]) -> String { "\(nodes.count - 1 - missing.count)/\(nodes.count - 1)" }
        let down = Set(nodes.filter { $0.state == "down" }.map(\.node))
        let rows = nodes.map { node in
            guard let facts = node.facts else {
                return Row(cells: [node.node, "unknown"] + Array(repeating: "-", count: 9))
            }
            var notes = facts.faults.map(\.message)
            for (label, missing) in [("from", facts.missingInbound), ("to", facts.missingOutbound)] {
                let running = missing.filter { !down.contains($0) }
                if !running.isEmpty { notes.append("no link \(label) \(running.joined(separator: ", "))") }
            }
            return Row(
                cells: [
                    node.node, facts.state, figure(facts.lag), figure(facts.sessionLag),
                    links(missing: facts.missingInbound), links(missing: facts.missingOutbound), facts.disk,
                    facts.clockSkewMs.map(seconds) ?? "-", seconds(facts.ageMs),
                    facts.syncMs.map { "\($0) ms" } ?? "-", facts.pausedMs.map(seconds) ?? "-",
                ], notes: notes)
        }
        return table(
            [
                "Facts", "State", "Lag", "Session lag", "Links in", "Links out", "Disk", "Clock", "Age", "Sync",
                "Paused",
            ], rows)
    }

    /// What slows the cluster down. A fault that pauses explain has its own advice.
    private var delays: String {
        let slow = nodes.filter { $0.facts?.disk == "slow" }.map(\.node)
        let pauses = nodes.compactMap { $0.facts?.describePauses(of: $0.node) }
        return
            (slow.isEmpty ? "" : "Note: the disk is slow on \(slow.joined(separator: ", ")); \(Delays.diskRemedy).\n")
            + pauses.lines { "Note: \($0)." }
    }

    private var outlook: String {
        let changes =
            switch summary.missingLeader {
            case _ where summary.quorum == true: "quorum, changes are possible.\n"
            case "elsewhere": "this node cannot reach the leader, and refuses changes.\n"
            default: "no quorum, changes are refused; the current state stays active.\n"
            }
        var text = (summary.changes ?? []).lines { "\($0.text)." }
        text += "Cluster \(summary.name ?? "") (\(summary.id ?? "")), epoch \(figure(summary.epoch)): \(changes)"
        if let newest = summary.snapshots?.newest, let own = nodes.first(where: \.isSelf) {
            text += "Last snapshot on \(own.node): \(Text.time(newest.time * 1000)).\n"
        }
        return text
    }

    private func table(_ titles: [String], _ rows: [Row]) -> String {
        guard !isForPeople else {
            let cells = rows.map { row in
                zip(titles, row.cells).map { Cell($0, $1, ["Age", "Version"].contains($0) ? .minor : .main) }
                    + row.notes.map { Cell(note: $0) }
            }
            return TerminalTable(cells).text + "\n"
        }
        let layout = TextTable(fitting: [titles] + rows.map(\.cells))
        return layout.lines([titles]) + rows.map { layout.lines([$0.cells]) + $0.notes.lines { "  \($0)" } }.joined()
    }

    private func quoted(_ names: [String]) -> String { "[" + names.map { "'\($0)'" }.joined(separator: ",") + "]" }

    private func figure(_ value: (some BinaryInteger)?) -> String { value.map { "\($0)" } ?? "-" }

    private func seconds(_ milliseconds: Int) -> String {
        let tenths = (milliseconds.magnitude + 50) / 100
        return "\(milliseconds < 0 && tenths > 0 ? "-" : "")\(tenths / 10).\(tenths % 10) s"
    }
}
