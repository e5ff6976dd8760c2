import RowQueue

/// The versions of one rule. Those with keys that outlast an edit take inputs one at a time, and this decides which has the
/// ``Turn``. Confined to the worker's thread. [ADR-0050]
final class Succession {
    /// The permission to take inputs.
    struct Grant {
        /// The versions that have to pause.
        var others: [StateRun] = []
        /// The one of them that takes over the keys when this one closes.
        var heir: StateRun?
    }

    /// Milliseconds for which the others wait for a version that this node cannot load: its disk fails, or its rules are
    /// behind those of the cluster.
    private static let loadTimeout: Int64 = 60_000

    /// In the order of their names.
    private(set) var versions: [StateSupervisor] = []
    /// The monotonic time at which the last version was added. That edit may have made the others loadable.
    private var editedAt = Int64.min
    /// The ended versions that have had a turn since the active one last caught up. So a node that goes on writing to one
    /// of them cannot starve it.
    private var served: Set<StateName> = []

    func update(_ versions: [StateSupervisor], now: Int64) {
        if versions.contains(where: { new in !self.versions.contains { $0 === new } }) { editedAt = now }
        self.versions = versions
    }

    /// Nil if the version has to wait.
    func grant(for version: StateSupervisor, now: Int64) -> Grant? {
        guard versions.count > 1, version.mayHaveKeys else { return Grant() }
        let members = versions.filter {
            $0 === version || $0.mayHaveKeys && now - max($0.stoppedAt ?? now, editedAt) < Self.loadTimeout
        }
        let active = members.first(where: \.isActive)?.run
        let ended = members.filter { !$0.isActive }.sorted { $0.age < $1.age }.compactMap(\.run)
        let runs = ended + [active].compactMap { $0 }
        guard runs.count == members.count, let run = next(of: ended, active: active), run === version.run else {
            return nil
        }
        let heir = runs.reversed().prefix { $0 !== run }.first { later in
            (later === active || later.isOpen || later.hasInputs) && later.state.rule.inherits(from: run.state.rule)
        }
        return Grant(others: runs.filter { $0 !== run }, heir: heir)
    }

    /// The active version recalls no keys, so it waits until the others have closed.
    private func next(of ended: [StateRun], active: StateRun?) -> StateRun? {
        if let open = ended.first(where: \.isOpen) {
            // One that only fetches keys has not taken its inputs yet, and a reload may interrupt it.
            if !open.state.isClosed { served.insert(open.queues.name) }
            return open
        }
        if active?.hasCaughtUp != false { served = [] }
        return ended.first { $0.hasInputs && !served.contains($0.queues.name) } ?? active
    }
}
