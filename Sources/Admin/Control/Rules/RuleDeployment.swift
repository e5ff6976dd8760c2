import Access
package import Broker
package import ConfigSchema
import FoundationEssentials
package import Logging
package import Membership
package import NodeConfig
package import RuleEngine
package import RuleFiles
package import RuleSets
import Synchronization

/// Decides which rules a node runs: those in its files, and those that were applied or made through the API.
/// A rule set is checked, tested and activated as a whole or not at all.
package final class RuleDeployment: Sendable {
    package struct Options: Sendable {
        package var paths: [String]
        /// Whether a missing path is an error.
        package var requiresPaths: Bool
        package var testsOnLoad: RuleFileSettings.TestsOnLoad
        package var nodeName: String
        package var sinks: ActiveRules.Options
        /// Whether this node's files count, or only the cluster's rules.
        package var readsFiles = true
        /// Whether a node that starts with invalid files is not ready until they are fixed.
        package var requiresValid = false
        package var directoryAge = DataDirectoryAge()
        /// Without it, `${secret:…}` is a placeholder.
        var secrets: SecretTable?
        /// The file of `seed.rules`; nil on a replicant, which founds no cluster.
        var seed: String?

        package init(
            paths: [String], requiresPaths: Bool, testsOnLoad: RuleFileSettings.TestsOnLoad, nodeName: String,
            dataDirectory: String
        ) {
            self.paths = paths
            self.requiresPaths = requiresPaths
            self.testsOnLoad = testsOnLoad
            self.nodeName = nodeName
            sinks = ActiveRules.Options(dataDirectory: dataDirectory)
        }

        package init(_ configuration: BrokerConfiguration) {
            self.init(
                paths: configuration.rules.paths, requiresPaths: !configuration.rules.pathsAreDefault,
                testsOnLoad: configuration.rules.testsOnLoad, nodeName: configuration.node.name,
                dataDirectory: URL(fileURLWithPath: configuration.node.dataDirectory).path)
            readsFiles = configuration.rules.source == .files
            requiresValid = configuration.rules.requiresValid
            seed = configuration.node.role == .core ? configuration.access.seed.rules : nil
            sinks.deadLetters = configuration.rules.deadLetters
            sinks.storesRows = configuration.durability != .none
        }
    }

    package let editor: RuleEditor
    private let installer: RuleInstaller
    private let status: RuleLoadStatus
    private let source: any RuleSource
    let follower: StateFollower
    private let options: Options
    private let logger: Logger
    /// The secrets as of the last load; nil before the first.
    private let loadedSecrets = Mutex<LoadedSecrets?>(nil)

    private struct LoadedSecrets: Equatable {
        let source: SecretSource
        /// Of the cluster's table. It tells that a value was replaced and restored, and may have been compiled in between.
        let version: UInt64?
    }

    /// - Parameter store: nil for a standalone node.
    /// - Throws: if the file of applied rules cannot be read.
    package init(
        node: BrokerNode, options: Options, environment: Environment, store: MetaStore? = nil, logger: Logger
    ) throws(ControlError) {
        self.options = options
        self.logger = logger
        let local = try LocalRuleStore.open(in: options.sinks.dataDirectory, files: node.files)
        follower = StateFollower("rule-loads", store: store, nodeName: options.nodeName, runtime: node.runtime) { 0 }
        installer = RuleInstaller(node: node, options: options, environment: environment, logger: logger)
        if let seed = options.seed { try RuleSeed(path: seed, compiler: installer.compiler).plant(in: local) }
        status = RuleLoadStatus(alarms: node.alarms)
        let record = RuleFileRecord(options, files: node.files, logger: logger)
        let lastValid = LastValidRules(in: options.sinks.dataDirectory, files: node.files, logger: logger)
        if let store {
            // The cluster has a member's last valid rules.
            lastValid.remove()
            source = ClusterRules(
                store, local: local, installer, status, record, follower, alarms: node.alarms, logger: logger)
        } else {
            source = StandaloneRules(local, installer, status, record, lastValid, alarms: node.alarms)
        }
        editor = RuleEditor(source, installer: installer, follower: follower)
    }

    package var active: ActiveRules { installer.active }

    package var coverage: CoverageKeeper { installer.coverage }

    /// See ``ActiveRules/drain(until:)``. It also records that the archives have stopped in order.
    package func drain(until deadline: ContinuousClock.Instant) -> [(name: String, lost: Int)] {
        defer { coverage.close() }
        return active.drain(until: deadline)
    }

    /// The active rules and actions as they were compiled.
    package var definitions: RuleSetDefinition { installer.definitions }

    /// The active tables, schemas and formats, with the formats of the past.
    package var resources: RuleResources {
        var resources = definitions.resources
        resources.payloads = resources.payloads.with(installer.formats.history)
        return resources
    }

    /// Runs a change of the rules, and adds to its warnings the incompatible edits of payload formats that it has installed.
    func warningOfFormats(_ body: () throws -> RuleOperations.Change) rethrows -> RuleOperations.Change {
        let installs = active.installCount
        var change = try body()
        let warnings = active.installCount > installs ? installer.formats.warnings : []
        if !warnings.isEmpty { change.warnings = (change.warnings ?? []) + warnings.map { "warning: " + $0 } }
        return change
    }

    var warnings: RuleWarnings { installer.warnings }

    /// From here on, activates whatever the cluster commits.
    package func followCluster() { source.follow() }

    /// Applies the cluster's newest state. Blocks.
    package func applyClusterState() { follower.flush() }

    /// Reads the rule files and activates them if they are valid. Blocks on files, tests, sinks and other nodes.
    /// - Parameter again: whether to submit files that the cluster has seen already.
    package func load(again: Bool = false) -> RuleLoadReport { follower.sync { loadNow(again: again) } }

    private func loadNow(again: Bool) -> RuleLoadReport {
        let secrets = currentSecrets
        loadedSecrets.withLock { $0 = secrets }
        return source.load(again: again)
    }

    private var currentSecrets: LoadedSecrets {
        let state = source.store.state
        // A new table has only its marker, and changes nothing.
        let table = state.tables[.secrets].flatMap { $0.entries.count > 1 ? $0 : nil }
        return LoadedSecrets(source: installer.compiler.secrets(in: state), version: table?.version)
    }

    /// Compiles the rules again if a secret has changed, and loads the files that were refused without it. Blocks.
    /// - Returns: why the rule files are refused, if they are.
    @discardableResult
    func applySecrets() -> String? {
        follower.sync { reloadForSecrets() }
        return status.hasFailed ? summary.lastFailure : nil
    }

    /// The same, without waiting.
    func secretsChanged() { follower.schedule { [weak self] in self?.reloadForSecrets() } }

    private func reloadForSecrets() {
        guard let loaded = loadedSecrets.withLock({ $0 }), loaded != currentSecrets else { return }
        let installs = active.installCount
        let report = loadNow(again: false)
        // The running rules get the new values even if the files are refused.
        if active.installCount == installs, installs > 0 { source.installCommitted() }
        logger.notice(
            "The secrets have changed, and the rules were compiled again.",
            metadata: ["rules.generation": "\(installer.generation)", "rules.errors": "\(report.errors.count)"])
    }

    /// Stops reporting, on all nodes, the objects that this node has removed and other nodes still have. Blocks.
    package func acceptRemovals() throws(MetaFailure) {
        try follower.sync { () throws(MetaFailure) in try source.acceptRemovals() }
    }

    package var summary: RuleLoadSummary { status.summary(generation: installer.generation) }

    /// Whether the node needs valid files to be ready, and has had none since it started. [ADR-0036]
    var awaitsValidFiles: Bool { options.requiresValid && status.hasOnlyFailed }

    /// The active rules, with counters that include every message acknowledged before the call.
    package var ruleStatuses: [RuleStatus] {
        active.settle()
        return installer.annotated(active.ruleStatuses)
    }

    /// Committed rules that this node cannot run, with the reasons.
    package var missingRules: [(id: String, reason: String)] { installer.missingRules }
}

/// How a node's files and the stored rules become the active rules. All calls but ``state`` run on the follower's queue.
protocol RuleSource: Sendable {
    var store: any RuleStore { get }
    /// All objects with their owners, including those in this node's files.
    var state: MetaState { get }
    func follow()
    func load(again: Bool) -> RuleLoadReport
    /// Activates what has just been committed to ``store``.
    func installCommitted()
    func acceptRemovals() throws(MetaFailure)
}
