import Archive
import Broker
import Buffers
import Membership
import RowQueue

/// `cluster leave` on the node that leaves: records the intent, redirects the clients, hands over the data, and asks the
/// leader for the removal. [ADR-0047]
struct ClusterLeave {
    private static let failure = "Failed to leave the cluster"

    let plane: ControlPlane
    let cluster: ClusterNode
    /// Whether the clients stay connected.
    let isImmediate: Bool
    /// Whether the process ends afterwards.
    let stops: Bool
    /// Whether the node may leave with data that no other node has.
    let discards: Bool

    /// - Returns: notes for the operator.
    func run() throws(ControlError) -> [String] {
        let evacuation = plane.evacuation
        let isFirst = evacuation.beginLeaving()
        guard isFirst || isImmediate else {
            throw ControlError(
                .conflict,
                "\(Self.failure): \(plane.node.name) is already leaving\nNext: sluice ctl cluster status shows the progress"
            )
        }
        defer { if isFirst { evacuation.endLeaving() } }
        let wasDrained = evacuation.status.order.map { $0.keeps == nil } ?? false
        // Disabling discovery would let a pending node serve.
        let wasDiscovering = plane.discovery?.isEnabled == true && !cluster.isPending
        let keepsClients = isImmediate && !stops && !evacuation.closesListeners
        var notes: [String] = []
        var hasCopiedArchives = false
        defer { plane.history.endHandover() }
        do throws(MetaFailure) {
            let isMember = cluster.hasOthers && cluster.exclusion == nil && cluster.identity.joining.isEmpty
            defer { if isMember { cluster.endLeave() } }
            if isMember { try cluster.beginLeave() }
            let queues = plane.rules.active.runtime.queues
            queues.beginHandOver()
            defer { queues.endHandOver() }
            notes = prepare(wasDiscovering: wasDiscovering)
            if isMember, !keepsClients, cluster.reachesOtherCore { evacuation.disconnectClients() }
            if isMember {
                hasCopiedArchives = try handOver()
            } else if !discards {
                try DataHandover(plane: plane, cluster: cluster).checkNothingIsUnrouted()
            }
            // Also before the removal, so that a node that crashes after it does not serve alone.
            if isMember { evacuation.markLeft(keepsClients: keepsClients) }
            try cluster.leave(abandons: isImmediate, discards: discards)
        } catch {
            // It may have left earlier, or through a concurrent `--now`.
            let hasLeft = evacuation.status.hasLeft
            if wasDiscovering, !hasLeft { plane.discovery?.setEnabled(true) }
            if !wasDrained { try evacuation.end(hasLeft: hasLeft) }
            throw ClusterOperations.failed(Self.failure, error)
        }
        // Its clients would reach nobody on other nodes.
        evacuation.markLeft(keepsClients: keepsClients)
        plane.listenerGate.update(plane)
        if keepsClients, case let count = plane.node.connectedClients, count > 0 {
            notes.append(
                "warning: \(count.counting("client stays", "clients stay")) connected, and cannot reach clients on other nodes"
            )
        }
        plane.access.awaitContribution()
        try evacuation.end(hasLeft: true)
        let rows = plane.rules.active.undelivered
        if rows.inMemory + rows.onDisk > 0 {
            notes.append(
                "\((rows.inMemory + rows.onDisk).counting("row is", "rows are")) queued for its actions: "
                    + (stops
                        ? "it delivers them as it stops, and those on disk at its next start"
                        : "stop the node when sluice ctl actions list shows none")
            )
        }
        if case let count = plane.rules.active.runtime.queues.deadLetters.ownCount, count > 0 {
            notes.append(
                "\(count.counting("dead letter exists", "dead letters exist")) only on this node: sluice ctl dlq list")
        }
        return notes + (hasCopiedArchives ? [] : archiveNotes)
    }

    /// - Returns: whether another core has the archive files.
    private func handOver() throws(MetaFailure) -> Bool {
        let handover = DataHandover(plane: plane, cluster: cluster)
        func perform(_ step: () throws(MetaFailure) -> Void) throws(MetaFailure) -> Bool {
            do throws(MetaFailure) { try step() } catch {
                guard discards else { throw error }
                plane.logger.warning(
                    "The node leaves with data that no other node has.", metadata: ["reason": "\(error.reason)"])
                return false
            }
            return true
        }
        _ = try perform(handover.handOverReplicatedData)
        // A node that keeps its clients and runs on writes more rows, and delivers them itself.
        guard stops || !isImmediate else { return false }
        _ = try perform(handover.deliverLocalRows)
        return plane.history.hasOtherCore ? try perform(handover.copyArchives) : false
    }

    private var archiveNotes: [String] {
        do {
            let bytes = try plane.history.store.own.files().reduce(0) { $0 + $1.entry.bytes }
            return bytes == 0
                ? []
                : [
                    "its archive of \(bytes) bytes stays on this node: sluice archive query --dir \(plane.history.store.own.root)"
                ]
        } catch { return ["its archive stays on this node and cannot be read: \(error)"] }
    }

    private func prepare(wasDiscovering: Bool) -> [String] {
        var notes: [String] = []
        if !isImmediate, cluster.reachesOtherCore, case let left = plane.evacuation.empty(), left.clients > 0 {
            notes.append(
                "\(left.clients.counting("client was", "clients were")) still connected"
                    + (left.reason.map { ": \($0)" } ?? ""))
        }
        if wasDiscovering {
            plane.discovery?.setEnabled(false)
            notes.append("automatic discovery is off on this node until sluice ctl cluster discovery enable")
        }
        if cluster.options.role == .replicant {
            notes.append(
                "a replicant keeps the cluster's rules until it stops; it restarts standalone without any rules")
        }
        return notes
    }
}
