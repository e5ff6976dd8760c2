import Storage

/// Admits and fences nodes. Every session and delayed message has a holder that is not fenced.
struct NodeTable {
    /// Fenced nodes are remembered, so that one that returns applies no batch twice.
    private static let maxFenced = 256

    let state: MachineState

    func register(_ registration: Registration) throws(StorageError) {
        let known = state.nodes[registration.run]
        if let known, known.registration.generation > registration.generation { return }
        if let known, !known.isFenced, known.registration.generation == registration.generation { return }
        var node = NodeRecord(registration: registration, registeredAt: state.position.sequence)
        node.registration.confirmed = max(registration.confirmed, known?.registration.confirmed ?? 0)
        let earlier = state.nodes.filter { $0.value.registration.name == registration.name }.keys.sorted()
        for run in earlier { remove(run) }
        state.nodes[registration.run] = node
        state.changedNodes.insert(registration.run)
        state.observer?.changed(node: registration.run)
        // This includes holders whose entry was lost to damage.
        try spread(over: [registration.run]) { $0 == registration.run || state.nodes[$0] == nil }
    }

    func fence(_ run: UInt64, heirs: [UInt64]) throws(StorageError) {
        let heirs = heirs.filter { $0 != run && state.nodes[$0]?.isFenced == false }
        guard state.nodes[run]?.isFenced == false, !heirs.isEmpty else { return }
        state.nodes[run]?.isFenced = true
        state.nodes[run]?.revoked = [:]
        state.changedNodes.insert(run)
        state.observer?.changed(node: run)
        try spread(over: heirs) { $0 == run }
        let fenced = state.nodes.filter(\.value.isFenced)
        if fenced.count > Self.maxFenced, let oldest = fenced.min(by: { $0.value.registeredAt < $1.value.registeredAt })
        {
            remove(oldest.key)
        }
    }

    private func remove(_ run: UInt64) {
        state.nodes[run] = nil
        state.changedNodes.insert(run)
        state.observer?.changed(node: run)
    }

    private func spread(over heirs: [UInt64], from isGone: (_ run: UInt64) -> Bool) throws(StorageError) {
        assert(heirs.allSatisfy { state.nodes[$0]?.isFenced == false }, "An heir is registered and not fenced.")
        let sessions = state.sessionsByEpoch.values.filter { isGone($0.run) }.sorted { $0.epoch < $1.epoch }
        for (index, session) in sessions.enumerated() {
            let (turn, heir) = index.quotientAndRemainder(dividingBy: heirs.count)
            try SessionTable(state: state).grant(
                session, to: Holder(run: heirs[heir], shard: UInt8(turn % 64)))
        }
        // One heir gets all delayed messages, so that they keep their order.
        let delayed = state.delayed.filter { isGone($0.value.run) }
        for (key, entry) in delayed.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            try grant(delayed: key, value: entry.value, to: heirs[0])
        }
    }

    func grant(delayed key: [UInt8], value: [UInt8], to run: UInt64) throws(StorageError) {
        let delayed = DelayedState(run: run, epoch: state.nextEpoch(), value: value)
        try state.setDelayed(key, to: delayed)
        state.observer?.granted(delayed: key, delayed)
    }
}
