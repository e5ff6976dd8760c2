import Access
import Broker
import Buffers
import Logging
import Membership
import Mesh

/// This node's copy of the cluster's access tables.
///
/// A node contributes its own tables to a cluster that it founds; a node that joins gets the cluster's. A table counts
/// once it has its row with the empty key, which is written last. Until then each node keeps what it has.
///
/// `@unchecked Sendable`: the mutable state is confined to the follower's queue.
final class AccessReplica: @unchecked Sendable {
    /// Users are committed and applied last, so that a client that can log in meets the cluster's access rules.
    private static let order = MetaTableName.allCases.filter { $0 != .users } + [.users]

    private let node: BrokerNode
    private let access: AccessControl
    private let follower: StateFollower
    private let secretsChanged: @Sendable () -> Void
    private let logger: Logger

    private var clusterID: UInt64 = 0
    private var tables: [MetaTableName: MetaTable] = [:]
    private var unsaved: Set<MetaTableName> = []
    private var isContributing = false
    /// Why the cluster has not accepted this node's tables, as last logged.
    private var refusal: String?
    /// The cluster that this node has left, and the digest of its tables at that time.
    private var origin: Origin?
    /// The tables to which this node has added the entries of its configuration, or is adding them.
    private var completed: Set<MetaTableName> = []

    init(
        node: BrokerNode, access: AccessControl, follower: StateFollower,
        secretsChanged: @escaping @Sendable () -> Void, logger: Logger
    ) {
        self.node = node
        self.access = access
        self.follower = follower
        self.secretsChanged = secretsChanged
        self.logger = logger
    }

    /// Stored as the value of the access rules' empty key: the byte 1, the cluster id (8 bytes), the digest (32 bytes).
    private struct Origin {
        let cluster: UInt64
        let digest: [UInt8]

        init(cluster: UInt64, digest: [UInt8]) { (self.cluster, self.digest) = (cluster, digest) }

        init?(_ bytes: [UInt8]?) {
            guard let bytes, bytes.count == 41 else { return nil }
            self.init(cluster: bytes[1..<9].reduce(0) { $0 << 8 | UInt64($1) }, digest: Array(bytes[9...]))
        }

        var bytes: [UInt8] { [1] + (0..<8).map { UInt8(truncatingIfNeeded: cluster >> (56 - 8 * $0)) } + digest }
    }

    /// What the configuration brings stays in its files, and a cluster that this node has left still has its tables.
    /// Any thread.
    func holdings(joining cluster: UInt64?) -> String? {
        if let origin = Origin(follower.store?.state.tables[.accessRules]?.entries[[]]),
            cluster == nil || cluster == origin.cluster, origin.digest == digest
        {
            return nil
        }
        let initial = access.initialData
        if initial.isExtended(access.users) || initial.isExtended(access.rules)
            || initial.isExtended(access.bans, now: Int64(node.runtime.unixSeconds))
        {
            return "users, access rules or bans"
        }
        if initial.isExtended(access.accounts) { return "administrators or API keys" }
        if !access.secretTable.secrets.isEmpty { return "secrets" }
        return initial.isExtended(access.chainTable)
            ? "authenticators or authorization sources created through the API" : nil
    }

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

    private func table(_ name: MetaTableName) -> any AccessTable {
        switch name {
        case .users: access.users
        case .accessRules: access.rules
        case .bans: access.bans
        case .accounts: access.accounts
        case .chains: access.chainTable
        case .secrets: access.secretTable
        }
    }

    /// Returns the tables that no node has contributed yet, if this node must contribute them.
    private func tablesToContribute(to state: MetaState) -> [MetaTableName] {
        // A snapshot of an older release lacks tables that the entries after it may have.
        guard state.featureLevel >= ClusterFeatures.oldestSupported else { return [] }
        let missing = Self.order.filter { state.tables[$0]?.entries[[]] == nil }
        var state = state
        if !missing.contains(.users) {
            // An upgrade has brought these tables. They must not wait for a member that has not returned from it.
            let highest = state.members.values.map(\.featureLevel).max()
            state.members = state.members.filter { $0.value.featureLevel == highest }
        }
        return follower.isOldest(in: state) ? missing : []
    }

    // MARK: Committed changes

    func take(_ state: MetaState) {
        if clusterID != state.clusterID {
            origin = tables[.users] != nil ? Origin(cluster: clusterID, digest: digest) : nil
            clusterID = state.clusterID
            tables = [:]
            access.awaitsCluster = true
            // The previous cluster had them, and some may have been deleted since.
            completed = origin == nil ? [] : [.users]
        }
        guard follower.isMember(in: state) else { return }
        for name in Self.order {
            if let table = state.tables[name], table.entries[[]] != nil { take(name, table) }
        }
        if tables[.users] != nil { access.awaitsCluster = false }
        complete(access.users, .users) { [access] in
            access.initialData.users.filter { access.users.find($0.id) == nil }.map { .addMissing($0.id, $0.user) }
        }
        complete(access.accounts, .accounts) { [access] in
            access.initialData.addingAdministrator(to: access.accounts).map { [$0] } ?? []
        }
        if !tablesToContribute(to: state).isEmpty { contribute() }
    }

    private func take(_ name: MetaTableName, _ table: MetaTable) {
        let before = tables[name]
        guard before?.version != table.version else { return }
        var rows = table.entries.filter { before?.entries[$0.key] != $0.value }.map { AccessRow(key: $0, value: $1) }
        let known =
            before.map { Array($0.entries.keys) } ?? (name == .users ? access.users.list.map { Array($0.id.utf8) } : [])
        let removed = known.filter { table.entries[$0] == nil }
        rows += removed.map { AccessRow(key: $0, value: nil) }
        let seeded = before == nil ? access.initialData.seededCount(access.users, access.rules) : 0
        do throws(AccessFailure) { try self.table(name).take(rows, replacesAll: before == nil) } catch {
            logger.error("Some of the cluster's access control could not be applied.", metadata: ["error": "\(error)"])
        }
        if seeded > 0, access.initialData.seededCount(access.users, access.rules) < seeded {
            logger.warning(
                "The cluster lacks entries from this node's seed files. Add the ones you need with sluice ctl.",
                metadata: ["table": "\(name)"])
        }
        tables[name] = table
        if unsaved.isEmpty { follower.schedule(after: .seconds(1)) { [weak self] in self?.save() } }
        unsaved.insert(name)
        switch name {
        case .accessRules, .bans: node.accessChanged()
        case .users: if !removed.isEmpty { node.expel(users: Set(removed)) }
        case .accounts: break
        case .secrets:
            secretsChanged()
            // At once, so that the file keeps no replaced value.
            save()
        case .chains:
            access.activateChains()
            node.accessChanged()
            // At once, because checks of the configuration read the file.
            save()
        }
    }

    func save() {
        for name in unsaved {
            do throws(AccessFailure) { try table(name).save() } catch {
                logger.warning(
                    "Cannot write an access control file; the cluster's committed tables are active.",
                    metadata: ["error": "\(error)"])
            }
        }
        unsaved = []
    }

    // MARK: This node's changes

    /// Commits changes on the condition that the table is still as this node has it.
    /// - Returns: the number of changed rows; nil if the caller should try again.
    func propose<Table: AccessTable>(
        _ table: Table, _ name: MetaTableName, _ changes: @autoclosure () throws(AccessFailure) -> [Table.Change],
        _ store: MetaStore
    ) throws(AccessFailure) -> Int? {
        follower.refresh()
        guard let version = tables[name]?.version else { return nil }
        // The changes may derive from the table, so they are made after the refresh.
        let rows = try table.rows(for: changes())
        do throws(MetaFailure) {
            try store.changeTable(name, rows.map { TableChange(key: $0.key, value: $0.value) }, expected: version)
        } catch {
            if case .conflict = error { return nil }
            throw AccessFailure(error.description, .unavailable)
        }
        follower.refresh()
        return rows.count
    }

    private func contribute() {
        guard !isContributing else { return }
        isContributing = true
        follower.schedule { [self] in
            defer { isContributing = false }
            guard let store = follower.store else { return }
            do throws(MetaFailure) {
                // The node may join another cluster between two tables.
                for name in Self.order where tablesToContribute(to: store.state).contains(name) {
                    try contribute(name, store)
                }
                refusal = nil
                follower.schedule { self.follower.refresh() }
            } catch {
                if refusal != error.description {
                    refusal = error.description
                    logger.warning(
                        "The cluster has not accepted this node's users, access lists and bans yet.",
                        metadata: ["error": "\(error)"])
                }
                follower.retry()
            }
        }
    }

    private func contribute(_ name: MetaTableName, _ store: MetaStore) throws(MetaFailure) {
        var own = table(name).rows
        if name == .accessRules, let origin {
            own = own.map { $0.key.isEmpty ? AccessRow(key: [], value: origin.bytes) : $0 }
        }
        let keys = Set(own.map(\.key))
        // Left by an interrupted attempt.
        let stale = (store.state.tables[name]?.entries.keys).map { $0.filter { !keys.contains($0) } } ?? []
        try store.changeTable(
            name,
            stale.map { TableChange(key: $0, value: nil) } + own.map { TableChange(key: $0.key, value: $0.value) },
            expected: nil)
    }

    /// Adds the entries of this node's configuration that the cluster's table lacks, once.
    private func complete<Table: AccessTable>(
        _ table: Table, _ name: MetaTableName, missing: @escaping @Sendable () -> [Table.Change]
    ) {
        guard tables[name] != nil, completed.insert(name).inserted, !missing().isEmpty, let store = follower.store
        else { return }
        follower.schedule { [self] in
            do throws(AccessFailure) {
                if try propose(table, name, missing(), store) != nil { return }
            } catch {
                logger.info("The configuration's \(name) have not been added yet.", metadata: ["error": "\(error)"])
            }
            completed.remove(name)
            follower.retry()
        }
    }
}
