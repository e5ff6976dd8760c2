import Buffers
import ConfigSchema
import Control

/// What the permanent loss of one node would cost at this moment.
struct NodeLoss: Encodable {
    let node: String
    /// Whether the other nodes would have no quorum.
    let quorum: Bool
    /// Whether it has the only copy of the persistent sessions.
    let sessions: Bool
    /// Null if the node has not answered, like the next two.
    @Nullable var localRows: Int?
    @Nullable var fileActions: [String]?
    /// Those that no other answering node and no bucket has.
    @Nullable var archiveFiles: Int?

    /// Of the nodes that are running.
    static func all(in evidence: Evidence) -> [NodeLoss] {
        guard let cluster = evidence.cluster else { return [] }
        let voters = evidence.members.filter { $0.part == "voter" }.map(\.node)
        // A lone core node's session log has no voters.
        let logVoters = evidence.members.compactMap(\.sessionLog?.voters).max { $0.count < $1.count } ?? []
        let holders = !logVoters.isEmpty ? logVoters : voters.isEmpty ? [evidence.localNode] : voters
        return cluster.runningNodes.sorted().map { node in
            func endsQuorum(_ group: [String]) -> Bool {
                group.contains(node)
                    && 2 * group.count { $0 != node && cluster.runningNodes.contains($0) } <= group.count
            }
            let activity = evidence.activity(of: node)
            let others = evidence.activities.filter { $0.node != node }
            let elsewhere = Set(others.flatMap { $0.activity.archiveFiles?.all ?? [] })
            return NodeLoss(
                node: node, quorum: endsQuorum(voters) || endsQuorum(holders), sessions: holders == [node],
                localRows: activity?.localRows, fileActions: activity?.fileActions,
                archiveFiles: activity?.archiveFiles?.notUploaded.count { !elsewhere.contains($0) })
        }
    }
}

/// Whether the cluster's shape survives the loss of a node or a host.
enum LossChecks {
    static func findings(_ evidence: Evidence) -> [Finding] {
        let losses = NodeLoss.all(in: evidence)
        let unlisted = losses.filter { $0.localRows != nil && $0.archiveFiles == nil }.map {
            Finding(
                .unknown, .loss, "copies_not_checked", on: [$0.node],
                "The node's archive files cannot be listed, or are too many to compare.",
                next: "Check its disk, and the alarm archive_copies: sluice ctl alarms activated --all-nodes")
        }
        guard evidence.nodeNames.count > 1 else { return losses.map(single) + unlisted }
        let cores = evidence.members.filter { $0.role == "core" }
        let hasQuorum = evidence.cluster?.quorum == true
        return [coreCount(cores.count), sharedHost(cores, evidence)].compactMap { $0 }
            + losses.compactMap { cost($0, hasQuorum: hasQuorum) } + unlisted
    }

    private static func single(_ loss: NodeLoss) -> Finding {
        let data = ["the sessions and retained messages"] + localData(loss)
        return Finding(
            .note, .loss, "single_node",
            "This is a single node. Losing it ends the service, and its disk alone has \(data.joined(separator: "; ")).",
            next: "Back up its data directory, or run three core nodes: sluice init --help")
    }

    private static func coreCount(_ count: Int) -> Finding? {
        guard count == 1 || count > 0 && count.isMultiple(of: 2) else { return nil }
        let tolerated = (count - 1) / 2
        let message =
            tolerated == 0
            ? "With \(count.counting("core node")), the cluster survives the loss of none."
            : "With \(count) core nodes, the cluster survives the loss of \(tolerated), as it would with \(count - 1)."
        return Finding(
            .warning, .loss, count == 1 ? "single_core_node" : "even_core_nodes", message,
            next: "Add \(count == 1 ? "two core nodes" : "a core node"), and run there: sluice ctl cluster join NODE")
    }

    /// A cluster on loopback is a trial, which can only be on one host.
    private static func sharedHost(_ cores: [ClusterSummary.Node], _ evidence: Evidence) -> Finding? {
        let hosts = Dictionary(grouping: cores.map(\.node)) { evidence.activity(of: $0)?.host ?? $0 }
        guard let crowd = hosts.values.max(by: { $0.count < $1.count }), crowd.count > 1, 2 * crowd.count >= cores.count
        else { return nil }
        let isTrial = cores.allSatisfy { BindAddress($0.address)?.isLoopback == true }
        return Finding(
            isTrial ? .note : .warning, .loss, "shared_host", on: crowd,
            "The core nodes \(crowd.joined(separator: ", ")) run on one host, whose loss ends the quorum.",
            next: "For production, give each core node its own machine.")
    }

    private static func cost(_ loss: NodeLoss, hasQuorum: Bool) -> Finding? {
        let endsQuorum = loss.quorum && hasQuorum
        let costs =
            (endsQuorum ? ["the quorum"] : []) + (loss.sessions ? ["the persistent sessions"] : []) + localData(loss)
        guard !costs.isEmpty else { return nil }
        let remedies = [
            endsQuorum || loss.sessions ? "stop it only when enough other core nodes run" : nil,
            loss.localRows ?? 0 > 0 ? "let its actions deliver, or use buffer.replicate: auto" : nil,
            loss.fileActions?.isEmpty == false ? "copy its actions' files elsewhere" : nil,
            loss.archiveFiles ?? 0 > 0 ? "give the archives copies or an upload" : nil,
        ]
        return Finding(
            .note, .loss, "loss_cost", on: [loss.node], "Losing the node would cost \(costs.joined(separator: "; ")).",
            next: remedies.compactMap { $0 }.joined(separator: "; ") + ".")
    }

    private static func localData(_ loss: NodeLoss) -> [String] {
        var data: [String] = []
        if let rows = loss.localRows, rows > 0 { data.append("\(rows.counting("row")) in local buffers") }
        if let ids = loss.fileActions, !ids.isEmpty { data.append("the files of \(ids.listed)") }
        if let files = loss.archiveFiles, files > 0 { data.append("\(files.counting("archive file")) without a copy") }
        return data
    }
}
