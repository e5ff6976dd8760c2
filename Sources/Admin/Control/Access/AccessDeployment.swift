package import Access
package import Broker
import Buffers
package import Logging
package import Membership

/// Changes users, access rules, bans, API accounts, the API's chain entries and the rules' secrets, and applies the
/// changes to sessions. A standalone node writes its files; a cluster member commits to the Raft log.
///
/// Thread-safe. Changes block on files or on the cluster.
package final class AccessDeployment: Sendable {
    /// Milliseconds for which a change waits for concurrent changes, and for the cluster's tables to arrive.
    private static let timeout: Int64 = 5000

    package let access: AccessControl
    private let node: BrokerNode
    let follower: StateFollower
    private let replica: AccessReplica
    private let identity: @Sendable () -> ClusterIdentity?

    /// - Parameters:
    ///   - store: nil for a standalone node, which also has no identity.
    ///   - secretsChanged: called when the cluster has committed secrets. It must not block.
    package init(
        node: BrokerNode, access: AccessControl, store: MetaStore?,
        identity: @escaping @Sendable () -> ClusterIdentity?,
        secretsChanged: @escaping @Sendable () -> Void = {}, logger: Logger
    ) {
        self.node = node
        self.access = access
        self.identity = identity
        follower = StateFollower("access", store: store, nodeName: node.name, runtime: node.runtime) {
            identity()?.id ?? 0
        }
        replica = AccessReplica(
            node: node, access: access, follower: follower, secretsChanged: secretsChanged, logger: logger)
    }

    /// Applies what the cluster has committed, and from here on whatever it commits. Call it before the listeners open.
    package func followCluster() {
        access.awaitsCluster = expectsClusterState
        follower.follow(.tables) { [weak replica] in replica?.take($0) }
        follower.sync { follower.refresh() }
    }

    /// Applies the cluster's newest state. Blocks.
    package func applyClusterState() { follower.flush() }

    /// Writes the tables that are not in their files yet.
    package func stop() { follower.sync { replica.save() } }

    /// After leaving a cluster: waits until the node has committed its copy of the tables to its own new cluster. Only
    /// there is it known to be a copy after a restart.
    package func awaitContribution() {
        follower.sync { follower.refresh() }
        // After the contribution that the refresh has queued.
        follower.sync {}
    }

    /// What a join would lose; nil for nothing.
    /// - Parameter cluster: the one to be joined; nil if that is not known yet.
    package func holdings(joining cluster: UInt64?) -> String? { replica.holdings(joining: cluster) }

    /// - Returns: how many users have changed.
    @discardableResult
    package func change(_ changes: [UserStore.Change]) throws(AccessFailure) -> Int {
        let count = try change(access.users, .users, changes)
        let removed = changes.compactMap { if case .remove(let id) = $0 { Array(id.utf8) } else { nil } }
        if !removed.isEmpty { node.expel(users: Set(removed)) }
        return count
    }

    package func change(rules changes: [BuiltInRules.Change]) throws(AccessFailure) {
        try change(access.rules, .accessRules, changes)
        node.accessChanged()
    }

    /// Removes the lists that exist at the moment of the change.
    func clearRules() throws(AccessFailure) {
        try change(access.rules, .accessRules, access.rules.subjects.map { .remove($0) })
        node.accessChanged()
    }

    /// Edits one subject's list as it is at the moment of the change, so that no concurrent change is lost.
    func editRules(of subject: BuiltInRules.Subject, _ edit: (inout [SubmittedRule]) throws(AccessFailure) -> Void)
        throws(AccessFailure)
    {
        func changes() throws(AccessFailure) -> [BuiltInRules.Change] {
            var rules: [SubmittedRule] = []
            for rule in access.rules.list.first(where: { $0.subject == subject })?.rules ?? [] {
                do { rules.append(try SubmittedRule(rule)) } catch { throw AccessFailure("\(error)") }
            }
            try edit(&rules)
            return [rules.isEmpty ? .remove(subject) : .replace(rules, subject)]
        }
        try change(access.rules, .accessRules, changes())
        node.accessChanged()
    }

    package func change(bans changes: [BanTable.Change]) throws(AccessFailure) {
        let shared = changes.filter {
            if case .remove(let kind, let who) = $0 { !access.bans.removeOwn(kind, who) } else { true }
        }
        guard !shared.isEmpty else { return }
        try change(access.bans, .bans, shared)
        node.accessChanged()
    }

    func change(chains change: @escaping ChainTable.Change) throws {
        try follower.requireCluster()
        try self.change(access.chainTable, .chains, [access.denyingByDefault(change)])
        access.activateChains()
        node.accessChanged()
    }

    func change(secret: SecretTable.Change) throws {
        try follower.requireCluster()
        try change(access.secretTable, .secrets, [secret])
    }

    func change(account: AccountTable.Change) throws {
        try follower.requireCluster()
        try change(access.accounts, .accounts, [account])
    }

    /// The node belongs to a cluster, whose tables will replace its own. After a crash it may lack them until it finds a leader.
    private var expectsClusterState: Bool { identity().map { $0.clusterID != 0 || !$0.joining.isEmpty } ?? false }

    @discardableResult
    private func change<Table: AccessTable>(
        _ table: Table, _ name: MetaTableName, _ changes: @autoclosure () throws(AccessFailure) -> [Table.Change]
    ) throws(AccessFailure) -> Int {
        let deadline = node.runtime.now + Self.timeout
        repeat {
            let count = try follower.sync { () throws(AccessFailure) -> Int? in
                guard let store = follower.store, store.state.clusterID != 0 else {
                    return expectsClusterState ? nil : try table.apply(changes())
                }
                return try replica.propose(table, name, changes(), store)
            }
            if let count { return count }
            node.runtime.sleep(milliseconds: 20)
        } while node.runtime.now < deadline
        throw AccessFailure(
            "the \(name) are being changed concurrently, or have not been received from the cluster yet\nNext: try again in a moment, or run sluice ctl cluster status",
            .unavailable)
    }
}
