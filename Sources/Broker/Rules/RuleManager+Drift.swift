package import Cluster
import Dispatch

/// The `rules_drift` alarm.
extension RuleManager {
    package static let driftAlarm = "rules_drift"

    /// Indexes only the bundles that have changed since the last call. On the queue of loads.
    func compareFiles(_ cluster: MetaState) -> RuleFileComparison {
        let cached = state.withLock { $0.submitted }
        var byBundle: [RuleBundle: SubmittedRuleFiles] = [:]
        var byNode: [String: SubmittedRuleFiles] = [:]
        for (owner, bundle) in cluster.rules.bundles where owner == options.nodeName || cluster.isMember(owner) {
            let files = byBundle[bundle] ?? cached[bundle] ?? SubmittedRuleFiles(bundle, in: cluster)
            byBundle[bundle] = files
            byNode[owner] = files
        }
        state.withLock { $0.submitted = byBundle }
        return RuleFileComparison(node: options.nodeName, cluster: cluster, submitted: byNode)
    }

    /// Raises, updates or ends the alarm. On the queue of loads.
    func reviewDrift(_ cluster: MetaState) {
        let (own, isPending) = state.withLock { ($0.own, $0.isOfferPending) }
        guard options.readsFiles, !isPending else { return }
        let drift = compareFiles(cluster).drift(of: own)
        guard let first = drift.first else {
            node.alarms.deactivate(Self.driftAlarm)
            return
        }
        let more = drift.count > 1 ? " (first of \(drift.count) differences)" : ""
        node.alarms.activate(
            Self.driftAlarm,
            details: [
                "node": .text(options.nodeName), "file": .text(first.object.origin),
                "hash": .text(metaHex(first.object.hash)), "in_force": .text(first.activeHash.map(metaHex) ?? "none"),
                "objects": .list(drift.prefix(10).map(\.object.id)),
            ], message: "\(first.reason)\(more). Next: \(first.nextStep)")
    }

    /// Stops reporting, on all nodes, the objects that this node has removed and other nodes still have. Blocks.
    package func acceptRemovals() throws(MetaFailure) {
        guard let store else { return }
        try loads.sync { Result { () throws(MetaFailure) in try forgetRemovals(store) } }.get()
    }

    private func forgetRemovals(_ store: MetaStore) throws(MetaFailure) {
        let cluster = store.state
        let comparison = compareFiles(cluster)
        guard let bundle = cluster.rules.bundles[options.nodeName], let current = comparison.current,
            !current.notes.removed.isEmpty
        else { return }
        defer { reviewDrift(store.state) }
        var submission = comparison.submission(of: current.objects.values.sorted { $0.id < $1.id }, on: .resubmission)
        submission.notes.removed = []
        try submit(SubmittedRuleFiles.sources(of: bundle, in: cluster), submission, hash: current.hash, to: store)
    }
}
