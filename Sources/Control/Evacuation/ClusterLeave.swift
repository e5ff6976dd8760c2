import Archive
import Broker
import Cluster
import RowQueue

/// The steps of `cluster leave`: check that the other cores have the sessions and retained messages, redirect the clients, flush,
/// hand over the archive, leave.
struct ClusterLeave {
    private static let failure = "Failed to leave the cluster"

    let plane: ControlPlane
    let cluster: ClusterNode
    /// Whether to skip all steps but the last.
    let isImmediate: Bool
    /// Whether the process ends afterwards.
    let stops: Bool

    /// - Returns: notes for the operator.
    func run() throws(ControlError) -> [String] {
        let evacuation = plane.evacuation
        let isFirst = evacuation.beginLeaving()
        guard isFirst || isImmediate else {
            throw refusal(
                "is already leaving",
                next: "wait until sluice ctl cluster status shows it as standalone, or leave with --now")
        }
        defer { if isFirst { evacuation.endLeaving() } }
        let sessions = SessionLogMembership(node: plane.node, cluster: cluster)
        if !isImmediate { try checkOtherCores(sessions) }
        let wasDrained = evacuation.status.order.map { $0.keeps == nil } ?? false
        // Disabling discovery would let a pending node serve.
        let wasDiscovering = plane.discovery?.isEnabled == true && !cluster.isPending
        var notes = prepare(wasDiscovering: wasDiscovering)
        defer { plane.archiveCopier?.endHandover() }
        let handsOverArchive = !isImmediate && plane.archiveCopier?.hasOtherCore == true
        do throws(ControlError) {
            if !isImmediate {
                plane.rules.active.runtime.queues.handOver(milliseconds: 30_000, isFinal: false)
                sessions.flush()
                if handsOverArchive { try handOverArchive() }
                // Moving the clients may have taken half a minute.
                try checkOtherCores(sessions)
            }
            do throws(MetaFailure) { try cluster.leave(abandons: isImmediate) } catch {
                throw ClusterOperations.failed(Self.failure, error)
            }
        } catch {
            // It may have left earlier, or through a concurrent `--now`.
            let hasLeft = evacuation.status.hasLeft
            if wasDiscovering, !hasLeft { plane.discovery?.setEnabled(true) }
            if !wasDrained { try evacuation.end(hasLeft: hasLeft) }
            throw error
        }
        // Its clients would reach nobody on other nodes.
        if stops || evacuation.closesListeners {
            evacuation.leftWithListenersClosed()
            plane.listenerGate.update(plane)
        } else {
            notes.append(
                "warning: it still accepts clients, which cannot reach clients on other nodes; a load balancer without health checks,"
                    + " such as nginx, keeps sending them: stop it, or set cluster.close_listeners")
        }
        plane.access.awaitContribution()
        try evacuation.end(hasLeft: true)
        let rows = plane.rules.active.undelivered
        if rows.inMemory + rows.onDisk > 0 {
            notes.append(
                "\(rows.inMemory + rows.onDisk) rows are queued in its sinks: "
                    + (stops
                        ? "it delivers them as it stops, and those on disk at its next start"
                        : "stop the node when sluice ctl sinks list shows none")
            )
        }
        if case let count = plane.rules.active.runtime.queues.deadLetters.ownCount, count > 0 {
            notes.append("\(count) dead letters exist only on this node: sluice ctl dlq list")
        }
        return notes + (handsOverArchive ? [] : archiveNotes)
    }

    private func checkOtherCores(_ sessions: SessionLogMembership) throws(ControlError) {
        if case let lacking = sessions.coresLackingRetained(), !lacking.isEmpty {
            throw refusal(
                "is still sending its retained messages to \(lacking.joined(separator: ", "))",
                next: "try again later; if it persists, check their disks and logs")
        }
        if case let missing = sessions.missingVoters(), !missing.isEmpty {
            throw refusal(
                "may have sessions that other cores lack; these cores are still copying, or do not vote in the session log: \(missing.joined(separator: ", "))",
                next:
                    "start them, and wait until sluice ctl cluster status shows them as voting followers; for one that is lost: sluice ctl cluster force-leave <Node>"
            )
        }
    }

    private func handOverArchive() throws(ControlError) {
        guard let left = ArchiveHandover(plane: plane).beforeLeaving(until: .now + .seconds(20)) else {
            throw refusal(
                "has rows that its archive has not written yet",
                next: "try again later; if it persists, see sluice ctl sinks list")
        }
        guard left > 0 else { return }
        throw refusal(
            "has \(left) archive files that no other core has yet",
            next:
                "try again later, since copying continues; if it persists, check the other cores' disks and sluice ctl alarms"
        )
    }

    private var archiveNotes: [String] {
        do {
            let bytes = try plane.archive.store.own.files().reduce(0) { $0 + $1.entry.bytes }
            return bytes == 0
                ? []
                : [
                    "its archive of \(bytes) bytes stays on this node: sluice archive query --dir \(plane.archive.store.own.root)"
                ]
        } catch { return ["its archive stays on this node and cannot be read: \(error)"] }
    }

    private func prepare(wasDiscovering: Bool) -> [String] {
        var notes: [String] = []
        if !isImmediate, cluster.reachesOtherCore, case let left = plane.evacuation.empty(), left.clients > 0 {
            notes.append("\(left.clients) clients were still connected" + (left.reason.map { ": \($0)" } ?? ""))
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

    private func refusal(_ reason: String, next: String) -> ControlError {
        ControlError(.conflict, "\(Self.failure): \(plane.node.name) \(reason)\nNext: \(next)")
    }
}
