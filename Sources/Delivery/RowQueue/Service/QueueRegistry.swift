import Buffers
import Storage
import Synchronization

/// The node's own catalog, and an ``ActionQueue`` for each of its entries that is in use. Any thread.
final class QueueRegistry: Sendable {
    private struct State {
        var catalog = QueueCatalog()
        /// By key.
        var queues: [UInt64: ActionQueue] = [:]
        /// The rules are loaded before the store is opened, and are matched to its queues then. Nil afterwards.
        var early: (manifests: [RuleManifest], queues: [ActionQueue])? = ([], [])
        var clusterID: UInt64 = 0
    }

    private static let catalogKey = Array("queues".utf8)

    private let logs: RowLogs
    private let state = Mutex(State())

    init(_ logs: RowLogs) { self.logs = logs }

    var isEmpty: Bool { state.withLock { $0.catalog.entries.isEmpty } }

    /// In the catalog's order.
    var queues: [ActionQueue] { state.withLock { state in state.catalog.entries.compactMap { state.queues[$0.key] } } }

    /// Without the streams of removed queues whose workers are still delivering.
    var contents: LogContents {
        let (catalog, queues) = state.withLock { ($0.catalog, $0.queues) }
        let draining = Set(queues.filter { $1.isRemoved && $1.reader?.isSending == true }.keys)
        return LogContents(catalog: catalog, streams: logs.streams.all.filter { !draining.contains($0.key) })
    }

    /// - Returns: each action's queue.
    func install(_ manifest: RuleManifest) -> [ActionQueue] {
        state.withLock { state in
            let keys = state.catalog.apply(manifest, recordsStreams: false)
            state.clusterID = manifest.clusterID
            bindAll(&state)
            let queues = keys.compactMap { state.queues[$0] }
            assert(queues.count == manifest.actions.count, "Every action has a queue.")
            if let early = state.early { state.early = (early.manifests + [manifest], queues) } else { save(&state) }
            return queues
        }
    }

    /// For each action, the entry that it would get; and the entries that would be removed.
    func preview(_ manifest: RuleManifest) -> (matched: [QueueCatalog.Entry?], removed: [QueueCatalog.Entry]) {
        let catalog = state.withLock { $0.catalog }
        let matches = catalog.match(manifest, byStreams: false)
        let matched = Set(matches)
        let removed = catalog.entries.enumerated().filter { index, entry in
            !matched.contains(index) && entry.removedAt == nil && !manifest.mayLack(entry.action)
        }
        return (matches.map { $0.map { catalog.entries[$0] } }, removed.map(\.element))
    }

    func shownID(of entry: QueueCatalog.Entry) -> String { state.withLock { $0.catalog.shownID(of: entry) } }

    func queue(of key: UInt64) -> ActionQueue? { state.withLock { $0.queues[key] } }

    func setPaused(_ isPaused: Bool, _ queue: ActionQueue) {
        state.withLock { state in
            var binding = queue.binding
            guard let index = state.catalog.index(of: binding.entry.key) else { return }
            state.catalog.update(at: index) { $0.isPaused = isPaused }
            binding.entry.isPaused = isPaused
            queue.bind(binding)
            if state.early == nil { save(&state) }
        }
        queue.reader?.wake()
    }

    /// Forgets the objects of removed queues that have no worker.
    func releaseRemoved() { state.withLock { $0.queues = $0.queues.filter { !$1.isRemoved || $1.reader != nil } } }

    private func bindAll(_ state: inout State, isNewRun: Bool = false) {
        for entry in state.catalog.entries {
            var binding = ActionQueue.Binding(
                entry: entry, clusterID: state.clusterID, localRank: max(1, state.catalog.installs))
            guard let queue = state.queues[entry.key] else {
                if entry.removedAt == nil { state.queues[entry.key] = ActionQueue(binding, logs: logs) }
                continue
            }
            let old = queue.binding
            if !isNewRun, old.entry.action.hasSameDefinition(as: entry.action) {
                binding.localRank = old.localRank
            }
            assert(isNewRun || binding.localRank >= old.localRank, "A writer moves to higher ranks only.")
            if binding != old || isNewRun { queue.bind(binding) }
        }
    }

    private func save(_ state: inout State) {
        let streams = logs.streams.all
        state.catalog.prune { [queues = state.queues] entry in
            queues[entry.key] != nil || streams[entry.key]?.size(in: logs.local).rows ?? 0 > 0
        } exists: { _ in
            false
        }
        let batch = RowLogBatch()
        batch.put(Self.catalogKey, OutputBuffer.encode(state.catalog.append))
        // Only a failed disk refuses it, and that takes no rows either.
        logs.local.submit(batch)
    }

    // MARK: The start

    /// Matches the rules that have been installed to what earlier runs have stored. Before any shard runs. Blocks.
    func open(_ store: DurableStore?) throws(StorageError) {
        let cleanUp = RowLogBatch()
        let stored = try store.map { store throws(StorageError) in try recover(from: store, cleanUp) }
        state.withLock { state in
            guard let early = state.early.take(), let stored else { return }
            state.catalog = stored
            let keys = early.manifests.map { state.catalog.apply($0, recordsStreams: false) }.last ?? []
            state.queues = Dictionary(uniqueKeysWithValues: zip(keys, early.queues))
            bindAll(&state, isNewRun: true)
            save(&state)
        }
        logs.local.submit(cleanUp)
    }

    private func recover(from store: DurableStore, _ cleanUp: RowLogBatch) throws(StorageError) -> QueueCatalog {
        var catalog = QueueCatalog()
        var paused: [String] = []
        // A damaged catalog is skipped, and reported by the store. Its streams are parked.
        try store.forEach(inTable: RowCommand.table) { key, value in
            if key == Self.catalogKey {
                value.withUnsafeBytes { bytes in
                    var input = StoredReader(bytes)
                    catalog = QueueCatalog(&input) ?? catalog
                }
            } else if key.starts(with: ReleasedKey.pause) || key.starts(with: ReleasedKey.missing) {
                if key.starts(with: ReleasedKey.pause) {
                    paused.append(String(decoding: key.dropFirst(ReleasedKey.pause.count), as: UTF8.self))
                }
                cleanUp.delete(key)
            }
        }
        for id in paused.sorted() {
            catalog.update(at: catalog.entry(released: id, removedAt: nil)) { $0.isPaused = true }
        }
        for stream in try LocalStreams.recover(from: store) {
            let name = stream.name
            let index =
                name.isReleased
                ? catalog.entry(released: name.action, removedAt: nil)
                : catalog.index(of: name.scope)
                    ?? catalog.addUnknown(name.action, key: name.scope, removedAt: logs.runtime.read().wall)
            logs.streams.add(stream, to: catalog.entries[index].key)
        }
        logs.local.open(store)
        SavedBatches.removeObsolete(from: logs.local)
        return catalog
    }
}
