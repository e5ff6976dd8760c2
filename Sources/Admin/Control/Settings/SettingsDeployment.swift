package import Broker
import ConfigSchema
package import Logging
package import Membership
import Mesh
package import NodeConfig
import Problems
import Storage
import Synchronization

/// The active configuration, and the settings that apply to all nodes. These are in the Raft log, and on each node in a
/// file that its next start reads. Keys that a running node can change take effect at once. [EMQX ctl: conf load]
///
/// Thread-safe. Changes block on files or on the cluster.
package final class SettingsDeployment: Sendable {
    /// Why the settings were not changed, or only in part.
    enum Failure: Error, CustomStringConvertible {
        /// The node would not start with them.
        case invalid([ConfigProblem])
        case other(ControlError)

        var description: String {
            switch self {
            case .invalid(let problems): problems.map(\.headline).joined(separator: "; ")
            case .other(let error): error.message
            }
        }
    }

    private struct State {
        /// The cluster-wide settings that this node has applied.
        var shared: SharedSettings
        /// The configuration that the node started with, and the live keys changed since.
        var active: BrokerConfiguration
        /// Why it has not applied the others, as last logged.
        var refusal = ""
        var isContributing = false
    }

    private let node: BrokerNode
    let follower: StateFollower
    private let path: String
    /// Reads the configuration file with these settings over it; nil for the settings in the data directory.
    private let load: @Sendable (SharedSettings?) -> BrokerConfiguration.Loaded
    private let logger: Logger
    private let state: Mutex<State>

    /// - Parameter configuration: the one that the node starts with.
    package init(
        _ configuration: BrokerConfiguration, node: BrokerNode, store: MetaStore?,
        memberID: @escaping @Sendable () -> UInt64,
        load: @escaping @Sendable (SharedSettings?) -> BrokerConfiguration.Loaded, logger: Logger
    ) {
        self.node = node
        self.load = load
        self.logger = logger
        follower = StateFollower(
            "settings", store: store, nodeName: node.name, runtime: node.runtime, memberID: memberID)
        path = configuration.node.dataDirectory + "/" + SharedSettings.fileName
        state = Mutex(State(shared: configuration.shared, active: configuration))
    }

    var active: BrokerConfiguration { state.withLock { $0.active } }

    /// Of the active configuration.
    var report: ConfigReport { active.report }

    /// The settings for all nodes.
    var shared: SharedSettings {
        follower.store?.state.settings.map { SharedSettings($0) } ?? state.withLock { $0.shared }
    }

    /// How the configuration file differs from the active configuration.
    package var pending: PendingConfiguration {
        let loaded = load(nil)
        if let current = loaded.configuration { return .keys(report.changes(to: current.report)) }
        return .broken(loaded.problems.first { $0.severity == .error }?.headline ?? "it cannot be read")
    }

    /// Applies what the cluster has committed, and from here on whatever it commits.
    package func followCluster() {
        follower.follow(.configuration) { [weak self] in self?.take($0) }
        reload()
    }

    /// Applies the cluster's newest state. Blocks.
    package func applyClusterState() { follower.flush() }

    /// Retries the settings that did not fit the configuration file, which may have changed.
    package func reload() { follower.sync { follower.refresh() } }

    // MARK: Changes

    /// This node's configuration after the changes; nil if it would be invalid.
    func preview(_ changes: [String: String?]) -> BrokerConfiguration? {
        load(state.withLock { $0.shared }.changed(changes)).configuration
    }

    func requireCluster() throws(ControlError) { try follower.requireCluster() }

    /// Sets keys for all nodes; nil unsets one.
    /// - Returns: the keys that take effect at each node's next start.
    func change(_ changes: [String: String?]) throws(Failure) -> [String] {
        for (key, value) in changes
        where key.utf8.count > MetaLimits.settingKey || value?.utf8.count ?? 0 > MetaLimits.setting {
            throw .other(
                ControlError(
                    .rejected,
                    "\(key) is too long: a key has at most \(MetaLimits.settingKey) bytes, its value \(MetaLimits.setting)"
                ))
        }
        try follower.sync { () throws(Failure) in try commit(changes) }
        return changes.keys.filter { !Self.isLive($0) }.sorted()
    }

    /// A key below a live key is live too.
    private static func isLive(_ key: String) -> Bool {
        BrokerConfiguration.liveKeys.contains { (key + ".").utf8.starts(with: ($0 + ".").utf8) }
    }

    /// On the follower's queue, like everything below.
    private func commit(_ changes: [String: String?]) throws(Failure) {
        // Settings that this node has not applied do not block other changes.
        let applied = state.withLock { $0.shared }.changed(changes)
        let (configuration, problems) = try loaded(applied)
        try checkClosesNoListener(problems)
        guard let store = follower.store else { return try adopt(applied, configuration) }
        if store.state.settings == nil {
            guard follower.isOldest(in: store.state) else {
                throw .other(
                    ControlError(
                        .unavailable,
                        "the cluster's settings have not been received yet\nNext: try again in a few seconds"))
            }
            try contribute(store)
        }
        let known = SharedSettings(store.state.settings ?? [:])
        let wanted = known.changed(changes)
        let keys = Set(known.values.keys).union(wanted.values.keys).filter { known.values[$0] != wanted.values[$0] }
        // Removals first, so that a key and one below it never exist together.
        let order = keys.sorted { (wanted.values[$0] != nil ? 1 : 0, $0) < (wanted.values[$1] != nil ? 1 : 0, $1) }
        var done: [String] = []
        do throws(MetaFailure) {
            try store.configure(order.map { SettingChange(key: $0, value: wanted.values[$0]) }) { done += $0 }
        } catch {
            throw .other(
                done.isEmpty
                    ? ControlError(error)
                    : ControlError(.unavailable, "only \(done.joined(separator: ", ")) changed: \(error)"))
        }
        follower.refresh()
    }

    private func loaded(_ shared: SharedSettings) throws(Failure) -> (
        configuration: BrokerConfiguration, problems: [ConfigProblem]
    ) {
        let loaded = load(shared)
        guard let configuration = loaded.configuration else { throw .invalid(Self.errors(loaded)) }
        return (configuration, loaded.problems)
    }

    /// A node starts with a listener that waits for its authenticator, but a change must not create one.
    private func checkClosesNoListener(_ problems: [ConfigProblem]) throws(Failure) {
        var added = problems.filter { $0.code == .openListener }
        guard !added.isEmpty else { return }
        let known = load(state.withLock { $0.shared }).problems.map(\.message)
        added.removeAll { known.contains($0.message) }
        for index in added.indices { added[index].severity = .error }
        guard added.isEmpty else { throw .invalid(added) }
    }

    private static func errors(_ loaded: BrokerConfiguration.Loaded) -> [ConfigProblem] {
        loaded.problems.filter { $0.severity == .error }.withoutSecretLines(loaded.problems)
    }

    private func adopt(_ shared: SharedSettings, _ configuration: BrokerConfiguration) throws(Failure) {
        do throws(StorageError) {
            if shared.values.isEmpty {
                try node.files.removeFile(path)
            } else {
                try node.files.replaceFile(path, with: Array(shared.yaml.utf8))
            }
        } catch { throw .other(ControlError(.unavailable, "the file \(path) cannot be written: \(error)")) }
        let zone = state.withLock { state in
            state.shared = shared
            state.active = state.active.adoptingLiveKeys(of: configuration)
            return state.active.mqtt
        }
        node.adopt(zone)
    }

    // MARK: Cluster

    private func take(_ cluster: MetaState) {
        guard follower.isMember(in: cluster) else { return }
        guard let settings = cluster.settings else { return contributeLater() }
        let (before, wanted) = (state.withLock { $0.shared }, SharedSettings(settings))
        guard wanted != before else { return report(refusal: "") }
        let (valid, problems) = wanted.validPart(keeping: before) { Self.errors(load($0)) }
        do throws(Failure) {
            if valid != before { try adopt(valid, try loaded(valid).configuration) }
            warnAboutRestart(valid, before)
            report(refusal: problems.map(\.headline).joined(separator: "; "))
        } catch { report(refusal: error.description) }
    }

    private func warnAboutRestart(_ shared: SharedSettings, _ before: SharedSettings) {
        let keys = Set(shared.values.keys).union(before.values.keys)
            .filter { shared.values[$0] != before.values[$0] && !Self.isLive($0) }
        guard !keys.isEmpty else { return }
        logger.warning(
            "Cluster settings have changed; these take effect when the node restarts.",
            metadata: ["config.keys": "\(keys.sorted().joined(separator: ","))"])
    }

    private func report(refusal: String) {
        let isNew = state.withLock { state in
            defer { state.refusal = refusal }
            return state.refusal != refusal
        }
        guard isNew else { return }
        guard !refusal.isEmpty else {
            node.alarms.deactivate(Alarms.cluster.settingsNotApplied.id)
            return
        }
        node.alarms.activate(Alarms.cluster.settingsNotApplied(refusal))
        logger.error(
            "Cluster settings conflict with this node's configuration file, and are not applied here.",
            metadata: ["error": "\(refusal)"])
    }

    /// A founder contributes its settings to its cluster. It waits first, because a node that has just left a cluster may
    /// be about to join another.
    private func contributeLater() {
        let isFirst = state.withLock { state in
            defer { state.isContributing = true }
            return !state.isContributing
        }
        guard isFirst else { return }
        follower.schedule(after: state.withLock { $0.shared }.values.isEmpty ? .zero : .seconds(10)) { [weak self] in
            guard let self, let store = follower.store else { return }
            state.withLock { $0.isContributing = false }
            let cluster = store.state
            guard cluster.clusterID != 0, cluster.settings == nil, follower.isOldest(in: cluster) else { return }
            // The rules and users wait for the same reason, and log it.
            do throws(Failure) { try contribute(store) } catch { return follower.retry() }
            follower.refresh()
        }
    }

    private func contribute(_ store: MetaStore) throws(Failure) {
        let own = state.withLock { $0.shared }.values.sorted { $0.key < $1.key }
        do throws(MetaFailure) {
            // The key that activates them comes last.
            try store.configure(
                own.map { SettingChange(key: $0.key, value: $0.value) }
                    + [SettingChange(key: MetaState.settingsKey, value: node.name)])
        } catch { throw .other(ControlError(error)) }
    }
}
