import RuleEngine

internal import Buffers

/// What each alias meant when an alarm's rows were stored. An edit of aliases alone keeps the fingerprint, and so the rows.
/// The store has one entry without a name: each alias, counted, and its hash.
struct StoredAliases {
    private let context: OperatorContext
    private let store: KeyStore
    /// Of this version of the rule.
    private let current: [String: UInt64]
    /// False if the SQL has values of the node's environment. Every edit then makes a new version.
    private let isStored: Bool

    init(_ rule: StatefulRule, _ context: OperatorContext) {
        self.context = context
        store = context.makeStore(.aliases)
        current = rule.compiled.state?.alarm?.fieldHashes ?? [:]
        isStored = rule.settings.writtenSQL == nil
    }

    /// Empty for the rows of release 0.3.0.
    private var stored: [String: UInt64] {
        guard let slot = store.earliest?.slot else { return [:] }
        var input = StoredReader(store.state(of: slot))
        var hashes: [String: UInt64] = [:]
        while !input.isAtEnd, !input.hasFailed {
            let name = input.text()
            hashes[name] = input.integer(UInt64.self)
        }
        return hashes
    }

    /// The aliases of the stored rows that have another expression in this version.
    var redefined: Set<String> { redefined(in: stored) }

    /// The same for the rows of an earlier version.
    func redefined(since earlier: StoredAliases) -> Set<String> {
        redefined(in: earlier.current).union(redefined(in: earlier.stored))
    }

    private func redefined(in old: [String: UInt64]) -> Set<String> {
        Set(current.filter { old[$0.key] ?? $0.value != $0.value }.keys)
    }

    /// Call it before the first row is stored, so that no checkpoint has rows without their aliases.
    func begin() { if store.count == 0 { update() } }

    /// Call it once every row with another meaning is marked as outdated.
    func update() {
        guard isStored, stored != current else { return }
        if current.isEmpty, let slot = store.earliest?.slot { return store.remove(slot) }
        let state = context.scratch
        state.removeAll()
        for (name, hash) in current.sorted(by: { $0.key < $1.key }) {
            state.append(counted: name)
            state.append(littleEndian: hash)
        }
        store.set(Bytes(start: nil, count: 0), at: store.earliest?.slot, state: state.bytes, deadline: 0)
    }
}
