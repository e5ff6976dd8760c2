import Access
import Broker
import Cluster
import ConfigSchema
import Control
import FoundationEssentials
import Glibc
import Logging
import Management
import NodeConfig
import RowQueue
import Replication
import ServiceLifecycle
import Synchronization
import UnixSignals

/// A node with all that belongs to it, from start to drain.
struct RunningNode {
    private let configuration: BrokerConfiguration
    /// Held for as long as the node runs.
    private let directory: DataDirectory
    private let node: BrokerNode
    private let rules: RuleDeployment
    private let access: AccessDeployment
    private let plane: ControlPlane
    private let server: ManagementServer
    private let evacuation: Evacuation
    private let watcher: RuleWatcher?
    /// Nil for a node on its own.
    private let cluster: RunningCluster?
    private let logger: Logger
    private let settings: SettingsDeployment
    /// Blocks until the cluster's settings, users and rules are active here.
    private let applyClusterState: @Sendable () -> Void
    private var hasRuleFiles = false

    /// - Parameter file: an absolute path; nil without a configuration file.
    init(_ configuration: BrokerConfiguration, file: String?, logger: Logger) throws {
        self.configuration = configuration
        self.logger = logger
        OpenFiles.check(OpenFiles.raiseLimit(logger), configuration.listeners, logger)
        directory = try DataDirectory(configuration.node.dataDirectory)
        guard
            configuration.isClustered || !SessionLogFiles(dataDirectory: configuration.node.dataDirectory).isReplicated
        else {
            throw Failure(
                "\(configuration.node.dataDirectory) belongs to one of several cores, but the configuration has no cluster."
                    + " Next: restore the cluster settings; to run this node alone, start it and run: sluice ctl cluster leave"
            )
        }
        let environment = ProcessInfo.processInfo.environment
        let options = NodeOptions(configuration, version: sluiceVersion, environment: environment)
        let access: AccessControl
        do throws(AccessFailure) {
            let administrator = try configuration.api.firstAdministrator.map { name, password throws(AccessFailure) in
                try Account.firstAdministrator(name, password: password.revealed)
            }
            access = try AccessControl(
                configuration.access, administrator: administrator, dataDirectory: configuration.node.dataDirectory,
                logger: logger)
        } catch { throw Failure("the access control configuration is invalid; nothing was started: \(error)") }
        let node = BrokerNode(options, access: access, logger: logger)
        self.node = node
        let cluster =
            configuration.isClustered ? try RunningCluster(configuration, for: node, logger: logger) : nil
        self.cluster = cluster
        let rules = try RuleDeployment(
            node: node, options: Self.ruleOptions(configuration), environment: .process(), store: cluster?.node.store,
            logger: logger)
        self.rules = rules
        let deployment = AccessDeployment(
            node: node, access: access, store: cluster?.node.store, memberID: { cluster?.node.identity.id ?? 0 },
            logger: logger)
        self.access = deployment
        cluster?.node.guardData { deployment.holdings(joining: $0) }
        let settings = SettingsDeployment(
            configuration, node: node, store: cluster?.node.store, memberID: { cluster?.node.identity.id ?? 0 },
            load: { BrokerConfiguration.load(file: file, environment: .process(), shared: $0) }, logger: logger)
        self.settings = settings
        applyClusterState = {
            settings.applyClusterState()
            deployment.applyClusterState()
            rules.applyClusterState()
        }
        cluster?.node.applyOnJoin(applyClusterState)
        // Before the listeners open: a node that is drained lets nobody in.
        let evacuation = Evacuation(
            node, cluster: cluster?.node, dataDirectory: configuration.node.dataDirectory,
            hasLeft: cluster?.discovery?.isEnabled == false, closesListeners: configuration.cluster.closesListeners,
            undelivered: { rules.active.undelivered.inMemory },
            logger: logger
        )
        self.evacuation = evacuation
        let plane = try ControlPlane(
            configuration, node: node, rules: rules, access: deployment, settings: settings, evacuation: evacuation,
            cluster: cluster?.node, discovery: cluster?.discovery, logger: logger)
        self.plane = plane
        server = ManagementServer(plane, configuration, logger: logger)
        watcher =
            configuration.rules.source == .files
            ? RuleWatcher(paths: configuration.rules.paths, logger: logger) {
                Self.reload(plane, logger, because: "a rule file changed")
            } : nil
        hasRuleFiles = try start(options)
    }

    /// Sessions and messages of a time with another `durability` are not deleted, and come back with it.
    private func lookForOldStore(_ options: NodeOptions) {
        let store = configuration.node.dataDirectory + "/store"
        guard options.storage == nil, FileManager.default.fileExists(atPath: store) else { return }
        logger.warning(
            "Durability is off, but a store from a previous run exists. Its sessions and messages return when durability is turned on again; delete the store to prevent that.",
            metadata: ["storage.directory": "\(store)"])
    }

    /// Rules, users and bans of a cluster are its own, whatever is changed here meanwhile.
    private func lookForOldCluster() {
        let folder = configuration.node.dataDirectory + "/cluster"
        guard cluster == nil, FileManager.default.fileExists(atPath: folder) else { return }
        logger.warning(
            "This node was a cluster member and now runs standalone. Changes to users, access rules, bans and settings will be replaced by the cluster's when it rejoins. To start over with the node's own, delete the folder.",
            metadata: ["cluster.folder": "\(folder)"])
    }

    /// Activates the rules, lets clients in, then listens to the operator. A step that fails ends what runs already.
    /// - Returns: whether there are rule files.
    private func start(_ options: NodeOptions) throws -> Bool {
        lookForOldStore(options)
        lookForOldCluster()
        rules.followCluster()
        try cluster?.open()
        access.followCluster()
        settings.followCluster()
        var running: [() -> Void] = [giveUp]
        do {
            watcher?.prepare()
            let report = try loadRules()
            do { try node.start(options, accepts: false) } catch { throw Failure("\(error)") }
            evacuation.start()
            // Before other nodes are waited for: who has just started this one may have something to say.
            try plane.start()
            running += [
                { [plane] in plane.stopArchives(handingOverUntil: nil) }, plane.stop, server.stopSocket,
                server.stopListeners,
            ]
            try server.startSocket()
            try letClientsIn()
            try server.startListeners()
            try watcher?.start()
            return !report.files.isEmpty
        } catch {
            for end in running.reversed() { end() }
            throw error
        }
    }

    private func loadRules() throws -> RuleLoadReport {
        let report = rules.load()
        Problems.print(report.problems + report.failedTests)
        if let failure = report.sinkFailure { Problems.print(line: failure) }
        guard Self.mayStart(report) else {
            throw Failure("the rules are invalid; nothing was started")
        }
        if let refusal = report.refusal {
            Problems.print(line: "the rule files are waiting for the cluster: \(refusal)")
        }
        return report
    }

    private func letClientsIn() throws {
        cluster?.discover()
        cluster?.awaitMembers(for: node, logger: logger)
        // The node has started with the state on its disk. Clients must not meet rules or bans that the cluster has replaced.
        if cluster?.node.isCurrent == true { applyClusterState() }
        node.logIdentityWarnings()
        // A node that is joining or was removed may never get a leader.
        node.awaitSessions(milliseconds: cluster == nil ? 60_000 : 3000)
        cluster?.awaitCatchUp(of: node)
        // From here on there is something to bring to an end; the service that does so asks whether it was wanted before it listened.
        EarlyEnd.isWanted.store(false, ordering: .relaxed)
        for ending in [SIGTERM, SIGINT] { signal(ending) { _ in EarlyEnd.isWanted.store(true, ordering: .relaxed) } }
        do { try node.accept() } catch { throw Failure("\(error)") }
    }

    private static func ruleOptions(_ configuration: BrokerConfiguration) -> RuleDeployment.Options {
        var options = RuleDeployment.Options(
            paths: configuration.rules.paths, requiresPaths: !configuration.rules.pathsAreDefault,
            testsOnLoad: configuration.rules.testsOnLoad, nodeName: configuration.node.name,
            dataDirectory: URL(fileURLWithPath: configuration.node.dataDirectory).path)
        options.readsFiles = configuration.rules.source == .files
        options.requiresValid = configuration.rules.requiresValid
        options.sinks.deadLetters = configuration.rules.deadLetters
        options.sinks.storesRows = configuration.durability != .none
        return options
    }

    /// Files that are wrong are the end of the start, unless a cluster has rules that can run. Files that the cluster has not
    /// taken yet are offered again. [ADR-0014]
    private static func mayStart(_ report: RuleLoadReport) -> Bool {
        report.isActive || report.refusal != nil || report.generation > 0
    }

    /// Ends what runs already of a start that fails.
    private func giveUp() {
        cluster?.stop()
        node.stop { _ = rules.active.drain(until: .now) }
    }

    private func announce() {
        for listener in node.listeners { say("Listener \(listener.id) on \(listener.address) started.") }
        for url in server.urls { say("REST API on \(url)/api/v5 started.") }
        if !server.urls.isEmpty, !plane.authenticator.hasAccounts {
            say("No account exists yet. Create one: sluice ctl admins add NAME, or sluice ctl api-keys add NAME")
        }
        announceDashboard()
        if !hasRuleFiles {
            say("No rule files in \(configuration.rules.paths.joined(separator: ", ")).")
        } else {
            say("Rules:")
            let shown = ShortForm.naming(among: rules.ruleStatuses.map(\.id))
            for rule in rules.ruleStatuses { say("  \(shown(rule.id))  (\(rule.origin))") }
        }
        if configuration.durability == .none {
            say("Nothing is stored: a restart discards sessions, retained and delayed messages (durability: none).")
        }
        if node.conditions.all.contains(.discovering) {
            say("The node accepts no clients until it has joined its cluster; sluice ctl cluster status shows why.")
        }
        if let cluster { say("Node \(configuration.node.name) is waiting for other nodes at \(cluster.address).") }
        say("Sluice \(sluiceVersion) is running now!")
        if let listener = node.listeners.first(where: { $0.id.hasPrefix("tcp:") }),
            let address = BindAddress(listener.address)
        {
            let needsLogin = listener.login?.state != .open
            say("Next: \(FirstCommands(address, needsLogin: needsLogin))")
        }
    }

    private func announceDashboard() {
        for url in server.dashboardURLs { say("Dashboard on \(url) started.") }
        guard !server.urls.isEmpty, let token = plane.authenticator.issueSetupToken() else { return }
        let base = server.dashboardURLs.first ?? "/"
        say("To create the first administrator, open this single-use link: \(base)#/setup?token=\(token)")
    }

    /// A line on standard output, which nobody has to read for the node to go on.
    private func say(_ line: String) { LogOutput.standardOutput.write(Array((line + "\n").utf8)) }

    private static func reloadAccess(_ plane: ControlPlane, _ logger: Logger) {
        for problem in plane.reloadCredentials() {
            logger.error(
                "An access control file was refused; the previous content stays active.",
                metadata: ["error": "\(problem)"])
        }
    }

    private func sayWhatWaits() {
        let keys: [String]
        switch settings.pending {
        case .keys(let changed): keys = changed
        case .broken(let reason):
            return logger.error(
                "The configuration file has errors: the node would not start with it.", metadata: ["error": "\(reason)"]
            )
        }
        guard !keys.isEmpty else { return }
        logger.warning(
            "The configuration file has changed; restart the node to apply it.",
            metadata: ["config.keys": "\(keys.joined(separator: ","))"])
    }

    static func reload(_ plane: ControlPlane, _ logger: Logger, because reason: String) {
        let report = plane.reloadRules(because: reason)
        Problems.print(report.isActive ? report.failedTests : report.problems + report.failedTests)
        guard report.isActive else {
            if let failure = report.sinkFailure { Problems.print(line: failure) }
            if let refusal = report.refusal { Problems.print(line: "\(refusal)") }
            logger.error(
                "The rule files were refused; the previous rules stay active.",
                metadata: ["rules.generation": "\(report.generation)", "reason": "\(reason)"])
            return
        }
        logger.notice(
            "Rules are active.",
            metadata: [
                "rules.generation": "\(report.generation)",
                "rules.added": "\(report.changes.added.joined(separator: ","))",
                "rules.changed": "\(report.changes.changed.joined(separator: ","))",
                "rules.removed": "\(report.changes.removed.joined(separator: ","))", "reason": "\(reason)",
            ])
    }

    /// Serves until a signal says stop, then drains: clients first, sinks after them.
    func run() async throws {
        // Before the node says that it runs: who has read that may have it reload.
        let hangUps = await UnixSignalsSequence(trapping: .sighup)
        let group = ServiceGroup(
            configuration: ServiceGroupConfiguration(
                services: [
                    .init(
                        service: NodeService(announce: { announce() }, stop: { stop() }, hurry: { evacuation.stop() })),
                    .init(
                        service: HangUpService(
                            signals: hangUps,
                            reload: {
                                Self.reload(plane, logger, because: "SIGHUP")
                                Self.reloadAccess(plane, logger)
                                settings.reload()
                                sayWhatWaits()
                                node.reloadCertificates()
                                cluster?.certificate?.reload()
                            })),
                ], gracefulShutdownSignals: [.sigterm, .sigint], logger: logger))
        try await group.run()
    }

    private func stop() {
        evacuation.handOver(until: .now + configuration.drainTimeout)
        watcher?.stop()
        evacuation.stop()
        // Commands of the operator are waited for.
        cluster?.node.endWaiting()
        server.stopListeners()
        server.stopSocket()
        plane.stop()
        if cluster != nil || plane.uploadsArchives { node.closeClients() }
        // A node that does not wait for its clients still hands over the rows of its last second.
        plane.stopArchives(handingOverUntil: .now + max(configuration.drainTimeout, .seconds(5)))
        cluster?.node.leaveUntilNextStart()
        cluster?.stop()
        access.stop()
        node.stop {
            let deadline = ContinuousClock.now + configuration.drainTimeout
            for (name, lost) in rules.active.drain(until: deadline) where lost > 0 {
                logger.error(
                    "Rows were lost at shutdown.", metadata: ["sink.name": "\(name)", "sink.lost": "\(lost)"])
            }
        }
        logger.notice("The node has stopped.")
    }
}
