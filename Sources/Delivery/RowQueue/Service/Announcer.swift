import Synchronization

/// Submits the node's rule sets to the shared log, ahead of their rows. Any thread.
final class Announcer: Sendable {
    private struct State {
        var unsent: [RuleManifest] = []
        var latest: RuleManifest?
        /// The shared log is in use: the node has peers, or its store has data from a time when it had.
        var isWanted = false
        var incompleteRules = ""
    }

    private static let maxUnsent = 8

    private let logs: RowLogs
    private let state = Mutex(State())

    init(_ logs: RowLogs) { self.logs = logs }

    var latest: RuleManifest? { state.withLock { $0.latest } }

    /// See ``QueueReport/incompleteRules``.
    var incompleteRules: String {
        get { state.withLock { $0.incompleteRules } }
        set { state.withLock { $0.incompleteRules = newValue } }
    }

    func add(_ manifest: RuleManifest) {
        let shared = manifest.shared
        state.withLock { state in
            state.latest = shared
            state.unsent.append(shared)
            // Released streams are matched to the first one.
            if state.unsent.count > Self.maxUnsent { state.unsent.remove(at: 1) }
            send(&state)
        }
    }

    func update(isWanted: Bool) {
        state.withLock { state in
            state.isWanted = isWanted
            send(&state)
        }
    }

    /// For a catalog that has lost it.
    func repeatLatest() {
        state.withLock { state in
            if state.unsent.isEmpty, let latest = state.latest { state.unsent = [latest] }
            send(&state)
        }
    }

    private func send(_ state: inout State) {
        guard let latest = state.unsent.last else { return }
        guard state.isWanted, latest.clusterID == logs.shared.clusterID else { return logs.setAnnounced(in: 0) }
        let batch = RowLogBatch()
        for manifest in exchange(&state.unsent, with: []) where manifest.clusterID == latest.clusterID {
            ControlRecord.manifest(manifest).append(to: batch)
        }
        logs.shared.submit(batch)
        logs.setAnnounced(in: latest.clusterID)
    }
}
