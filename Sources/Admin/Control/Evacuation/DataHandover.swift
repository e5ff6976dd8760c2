import Broker
import Buffers
import Membership
import Replication
import RowQueue

/// Before a node leaves, gets the data that only it has to the cores that stay. Blocks. [ADR-0047]
struct DataHandover {
    /// Milliseconds for each kind of data.
    private static let timeout: Int64 = 20_000
    /// Milliseconds without progress after which the sinks count as stuck.
    private static let stallTimeout: Int64 = 3000
    private static let discard = "to leave without them, add --discard"

    let plane: ControlPlane
    let cluster: ClusterNode

    private var node: BrokerNode { plane.node }

    /// Moves rows and leases to the session log, and waits for its commits and for the retained messages.
    func handOverReplicatedData() throws(MetaFailure) {
        plane.rules.active.runtime.queues.awaitHandOver(milliseconds: Self.timeout)
        guard wait(for: { !node.hasUnroutedMessages }) else {
            throw refusal("has messages that it has not routed yet", next: "try again later")
        }
        node.sessionLog?.client.flush(milliseconds: 5000)
        var lacking: [String] = []
        _ = wait {
            let staying = cluster.plan.facts.stayingCores.map(\.name)
            lacking = node.coresLackingRetained.filter(staying.contains)
            return lacking.isEmpty
        }
        guard lacking.isEmpty else {
            throw refusal(
                "is still sending its retained messages to \(lacking.joined(separator: ", "))",
                next: "try again later; if it persists, check their disks and logs")
        }
    }

    /// A node that its cluster has excluded cannot hand over anything. On its own, it would route these to no one.
    func checkNothingIsUnrouted() throws(MetaFailure) {
        guard cluster.exclusion != nil, node.hasUnroutedMessages else { return }
        throw refusal(
            "has acknowledged messages that it has not routed yet", next: "sluice ctl cluster join <Node> routes them")
    }

    /// Waits until the sinks have delivered the rows that are not replicated.
    func deliverLocalRows() throws(MetaFailure) {
        var standstill = Standstill(patience: Self.stallTimeout)
        var rows = 0
        _ = wait {
            let undelivered = plane.rules.active.undelivered
            rows = undelivered.inMemory + undelivered.onDisk
            return rows == 0 || standstill.lasts(left: rows, now: node.runtime.now)
        }
        guard rows == 0 else {
            throw refusal(
                "has \(rows.counting("undelivered row")) that no other node has",
                next: "try again when sluice ctl actions list shows none queued on this node")
        }
    }

    func copyArchives() throws(MetaFailure) {
        guard let left = plane.history.handOverBeforeLeaving(until: .now + .milliseconds(Self.timeout)) else {
            throw refusal(
                "has rows that its archive has not written yet",
                next: "try again later; if it persists, see sluice ctl actions list")
        }
        guard left == 0 else {
            throw refusal(
                "has \(left.counting("archive file")) that no other core has yet",
                next:
                    "try again later, since copying continues; if it persists, check the other cores' disks and alarms")
        }
    }

    /// - Returns: false if the condition does not hold in time.
    private func wait(for condition: () -> Bool) -> Bool {
        node.runtime.wait(until: node.runtime.now + Self.timeout, every: 100) { cluster.isStopping || condition() }
        return condition()
    }

    private func refusal(_ reason: String, next: String) -> MetaFailure {
        .conflict(reason: "\(node.name) \(reason)", next: "\(next); \(Self.discard)")
    }
}
