package import Membership
import Problems

/// Raises an alarm for each member that is down or has a fault, one for lost quorum, and those for a slow machine.
package struct ClusterAlarms: Sendable {
    private let table: AlarmTable
    private let node: String

    /// - Parameter node: this node's name.
    package init(_ table: AlarmTable, node: String) {
        self.table = table
        self.node = node
    }

    /// - Parameter others: the nodes that discovery has found in a second cluster of this name.
    package func updateSplit(_ others: [String]) {
        let split = Alarms.cluster.split
        table.set(split.id, to: others.isEmpty ? nil : split((node: node, otherNodes: others)))
    }

    /// One call at a time.
    package func update(_ health: ClusterHealth) {
        let down = health.downNodes.sorted()
        let nodeDown = Alarms.cluster.nodeDown
        table.replace(nodeDown.kind, with: down.map { nodeDown((member: $0, observer: node)) })
        let noQuorum = Alarms.cluster.noQuorum
        table.set(
            noQuorum.id, to: health.missingLeader.map { noQuorum((node: node, stoppedNodes: down, next: $0.nextStep)) })
    }

    /// One call at a time.
    /// - Parameter verdicts: by node.
    package func update(_ verdicts: [String: FitnessVerdict]) {
        let unfit = verdicts.sorted { $0.key < $1.key }.compactMap { Self.problem(of: $0.key, $0.value) }
        table.replace(Alarms.cluster.nodeUnfit.kind, with: unfit)
        let lagging = Alarms.cluster.sessionLogLagging
        table.set(lagging.id, to: verdicts[node]?.has(.lagging) == true ? lagging(node) : nil)
    }

    /// One call at a time.
    package func update(_ delays: Delays) {
        let (paused, slow) = (Alarms.cluster.nodePaused, Alarms.cluster.diskSlow)
        let pauses = delays.isStarved ? Delays.describePauses(of: node, milliseconds: delays.pausedMilliseconds) : nil
        table.set(
            paused.id,
            to: pauses.map {
                paused((node: node, milliseconds: Int(delays.pausedMilliseconds), pauses: $0, next: Delays.pauseRemedy))
            })
        let sync = delays.staysSlow ? delays.syncMilliseconds : nil
        table.set(slow.id, to: sync.map { slow((node: node, milliseconds: Int($0), next: Delays.diskRemedy)) })
    }

    private static func problem(of member: String, _ verdict: FitnessVerdict) -> Problem? {
        // The alarms for nodes that are down say all that an isolated node knows.
        let faults = verdict.faults.filter { !$0.kind.duties.isEmpty }
        guard let worst = faults.first else { return nil }
        return Alarms.cluster.nodeUnfit(
            (
                member: member, acceptsClients: !verdict.suspended.contains(.serve),
                faults: faults.map(\.kind.rawValue),
                reason: faults.map(\.description).joined(separator: "; "), next: worst.remedy
            ))
    }
}
