import Access
import Cluster
import Dispatch
import Glibc

/// What of the cluster's users, access lists and bans is in force here. Confined to the queue of its ``AccessManager``.
final class CommittedAccess: @unchecked Sendable {
    var clusterID: UInt64 = 0
    var tables: [MetaTableName: MetaTable] = [:]
    /// Those whose files are to be written.
    var unsaved: Set<MetaTableName> = []
    var isHandingIn = false
    /// Why this node's own have not become the cluster's, as last logged.
    var refusal: String?
    /// The cluster that this node has left, with what it had then: these are no more than a copy.
    var left: (cluster: UInt64, digest: [UInt8])?
    /// Whether the users of `bootstrap_file` have been added to this cluster.
    var hasBootstrapped = false
}

/// A node brings its own into a cluster that it founds; one that joins gets the cluster's. A table counts from its row without a key
/// on, which is handed in last: until then each node keeps what it has.
extension AccessManager {
    private static let saveSeconds = 1
    private static let retrySeconds = 1

    /// Puts in force what the cluster last agreed on, and whatever it commits from now on. Before the listeners open.
    package func followCluster() {
        guard let store else { return }
        store.machine.observe { [weak self] _, change in
            guard let self, !change.isDisjoint(with: [.tables, .members]) else { return }
            queue.async { self.take(store.state) }
        }
        queue.sync { take(store.state) }
    }

    /// Writes what is not yet in the files.
    package func stop() { queue.sync { save() } }

    /// Returns when what the node has of a cluster that it has left has been proposed to its own one: only there is it known to be a copy
    /// after a restart. Blocks.
    package func awaitHandIn() {
        guard let store else { return }
        queue.sync { take(store.state) }
        // Behind the hand-in that this has begun.
        queue.sync {}
    }

    /// What a join would lose; nil for nothing. Users of `bootstrap_file` are brought along, and a cluster that this node has left has still what
    /// it had.
    /// - Parameter cluster: the one to be joined; nil for one that is not known yet.
    package func holdings(joining cluster: UInt64?) -> String? {
        if let note = store?.state.tables[.accessRules]?.entries[[]], let copy = Self.copy(of: note),
            cluster == nil || cluster == copy.cluster, copy.digest == digest
        {
            return nil
        }
        let known = Set(access.bootstrapUsers.map(\.id))
        let isEmpty =
            access.users.list.allSatisfy { known.contains($0.id) } && access.rules.list.isEmpty
            && access.bans.isEmpty(now: Int64(time(nil)))
        return isEmpty ? nil : "users, access rules or bans"
    }

    /// Of users, access lists and bans.
    private var digest: [UInt8] {
        var bytes: [UInt8] = []
        for name in MetaTableName.allCases {
            for row in table(name).rows.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) where !row.key.isEmpty
            {
                bytes += PasswordHash.digest(.sha256, row.key) + PasswordHash.digest(.sha256, row.value ?? [])
            }
        }
        return PasswordHash.digest(.sha256, bytes)
    }

    /// The row without a key of a node that has left a cluster says which one, and what it had: 1 · cluster (8) · digest (32).
    private static func copy(of note: [UInt8]) -> (cluster: UInt64, digest: [UInt8])? {
        guard note.count == 41 else { return nil }
        return (note[1..<9].reduce(0) { $0 << 8 | UInt64($1) }, Array(note[9...]))
    }

    private static func note(_ left: (cluster: UInt64, digest: [UInt8])) -> [UInt8] {
        [1] + (0..<8).map { UInt8(truncatingIfNeeded: left.cluster >> (56 - 8 * $0)) } + left.digest
    }

    // MARK: Take

    /// On the queue.
    func take(_ state: MetaState) {
        // A state without a cluster is one that is being left, and one without this node is still on its way here.
        guard state.clusterID != 0 else { return }
        if committed.clusterID != state.clusterID {
            let isComplete = MetaTableName.allCases.allSatisfy { committed.tables[$0] != nil }
            committed.left = isComplete ? (committed.clusterID, digest) : nil
            committed.clusterID = state.clusterID
            committed.tables = [:]
            // It has had them, and some may have been deleted since.
            committed.hasBootstrapped = committed.left != nil
        }
        guard state.members[node.name]?.id == memberID() else { return }
        var isComplete = true
        for name in MetaTableName.allCases {
            if let table = state.tables[name], table.entries[[]] != nil {
                take(name, table)
            } else {
                isComplete = false
            }
        }
        if isComplete { addBootstrapUsers() } else if state.isOldest(memberID()) { handIn() }
    }

    private func take(_ name: MetaTableName, _ table: MetaTable) {
        let before = committed.tables[name]
        guard before?.version != table.version else { return }
        var rows = table.entries.filter { before?.entries[$0.key] != $0.value }.map { AccessRow(key: $0, value: $1) }
        let known =
            before.map { Array($0.entries.keys) } ?? (name == .users ? access.users.list.map { Array($0.id.utf8) } : [])
        let removed = known.filter { table.entries[$0] == nil }
        rows += removed.map { AccessRow(key: $0, value: nil) }
        do throws(AccessFailure) { try self.table(name).take(rows, replacesAll: before == nil) } catch {
            logger.error("Not all of the cluster's access control is in force.", metadata: ["error": "\(error)"])
        }
        committed.tables[name] = table
        saveSoon(name)
        if name != .users {
            node.accessChanged()
        } else if !removed.isEmpty {
            node.expel(users: Set(removed))
        }
    }

    private func table(_ name: MetaTableName) -> any AccessTable {
        switch name {
        case .users: access.users
        case .accessRules: access.rules
        case .bans: access.bans
        }
    }

    // MARK: Hand in

    private func handIn() {
        guard !committed.isHandingIn else { return }
        committed.isHandingIn = true
        queue.async { [self] in
            defer { committed.isHandingIn = false }
            guard let store, store.state.isOldest(memberID()) else { return }
            do throws(MetaFailure) {
                for name in MetaTableName.allCases where store.state.tables[name]?.entries[[]] == nil {
                    try handIn(name, store)
                }
                committed.refusal = nil
                queue.async { self.take(store.state) }
            } catch {
                if committed.refusal != error.description {
                    committed.refusal = error.description
                    logger.warning(
                        "The cluster has not taken this node's users, access lists and bans yet.",
                        metadata: ["error": "\(error)"])
                }
                retryLater()
            }
        }
    }

    private func handIn(_ name: MetaTableName, _ store: MetaStore) throws(MetaFailure) {
        var own = table(name).rows
        if name == .accessRules, let left = committed.left {
            own = own.map { $0.key.isEmpty ? AccessRow(key: [], value: Self.note(left)) : $0 }
        }
        let keys = Set(own.map(\.key))
        // Of an attempt that was interrupted.
        let left = (store.state.tables[name]?.entries.keys).map { $0.filter { !keys.contains($0) } } ?? []
        try store.changeTable(
            name,
            left.map { TableChange(key: $0, value: nil) } + own.map { TableChange(key: $0.key, value: $0.value) },
            expected: nil)
    }

    private func addBootstrapUsers() {
        guard !committed.hasBootstrapped else { return }
        committed.hasBootstrapped = true
        let missing = access.bootstrapUsers.filter { access.users.find($0.id) == nil }
        guard !missing.isEmpty else { return }
        queue.async { [self] in
            guard let store else { return }
            do throws(AccessFailure) {
                let changes = missing.map { UserStore.Change.addMissing($0.id, $0.user) }
                committed.hasBootstrapped = try propose(access.users, .users, changes, store) != nil
            } catch {
                committed.hasBootstrapped = false
                logger.info("The users of bootstrap_file are not added yet.", metadata: ["error": "\(error)"])
            }
            if !committed.hasBootstrapped { retryLater() }
        }
    }

    private func retryLater() {
        queue.asyncAfter(deadline: .now() + .seconds(Self.retrySeconds)) { [weak self] in
            guard let self, let store else { return }
            take(store.state)
        }
    }

    // MARK: Files

    private func saveSoon(_ name: MetaTableName) {
        let isFirst = committed.unsaved.isEmpty
        committed.unsaved.insert(name)
        guard isFirst else { return }
        queue.asyncAfter(deadline: .now() + .seconds(Self.saveSeconds)) { [weak self] in self?.save() }
    }

    private func save() {
        for name in committed.unsaved {
            do throws(AccessFailure) { try table(name).save() } catch {
                logger.warning(
                    "A file of access control can't be written; what the cluster has committed is in force.",
                    metadata: ["error": "\(error)"])
            }
        }
        committed.unsaved = []
    }
}
