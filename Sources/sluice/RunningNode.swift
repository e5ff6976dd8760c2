import Access
import Broker
import Buffers
import ConfigSchema
import Control
import FoundationEssentials
import Glibc
import History
import Logging
import Management
import Mesh
import Migrations
import NodeConfig
import Replication
import ServiceLifecycle
import Synchronization
import UnixSignals

/// A node with all that belongs to it, from start to drain.
struct RunningNode {
    private let configuration: BrokerConfiguration
    /// Held for as long as the node runs.
    private let directory: DataDirectory
    private let assembly: NodeAssembly
    private let server: ManagementServer
    private let watcher: RuleWatcher?
    /// Nil without `cluster.tls`.
    private let linkCertificate: LinkCertificate?
    private let logger: Logger
    private let hasConfigurationFile: Bool
    private var hasRuleFiles = false

    private var node: BrokerNode { assembly.node }
    private var cluster: RunningCluster? { assembly.cluster }
    private var rules: RuleDeployment { assembly.rules }
    private var settings: SettingsDeployment { assembly.settings }
    private var plane: ControlPlane { assembly.plane }

    /// - Parameter file: an absolute path; nil without a configuration file.
    init(_ configuration: BrokerConfiguration, file: String?, logger: Logger) throws {
        self.configuration = configuration
        self.logger = logger
        hasConfigurationFile = file != nil
        OpenFiles.check(OpenFiles.raiseLimit(logger), configuration.listeners, logger)
        directory = try DataDirectory(configuration.node.dataDirectory)
        if let owner = directory.owner {
            logger.warning(
                "The node runs as root in another user's data directory, and gives that user its new files when it stops. If it is killed instead, run the repair command before that user starts a node.",
                metadata: ["repair": "\(owner.repair)"])
        }
        guard
            configuration.isClustered || !SessionLogFiles(dataDirectory: configuration.node.dataDirectory).isReplicated
        else {
            throw Failure(
                "\(configuration.node.dataDirectory) belongs to one of several cores, but the configuration has no cluster."
                    + " Next: restore the cluster settings; to run this node alone, start it and run: sluice ctl cluster leave"
            )
        }
        try RaftMigration.run(dataDirectory: configuration.node.dataDirectory)
        let environment = ProcessInfo.processInfo.environment
        var options = NodeOptions(configuration, version: sluiceVersion, environment: environment)
        options.importSources = { [name = options.name, settings = options.mqtt] in
            SessionMigration.sources(in: $0, node: name, settings: settings, logger: logger)
        }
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
        var cluster: RunningCluster?
        var linkCertificate: LinkCertificate?
        if configuration.isClustered {
            let credentials = try RunningCluster.Credentials(configuration, logger: logger)
            let made = try RunningCluster(configuration, for: node, credentials: credentials, logger: logger) {
                try TCPMesh($0, logger: logger)
            }
            cluster = made
            linkCertificate = try configuration.cluster.tls.map {
                try LinkCertificate($0, shown: credentials.certificate, made.mesh, node.certificateAlarms, logger)
            }
        }
        self.linkCertificate = linkCertificate
        var ruleOptions = RuleDeployment.Options(configuration)
        ruleOptions.directoryAge = DataDirectoryAge(isNew: directory.isNew, createdAt: directory.createdAt)
        assembly = try NodeAssembly(
            configuration, file: file, environment: .process(), node: node, access: access, cluster: cluster,
            ruleOptions: ruleOptions, history: NodeHistory.self, terminate: { kill(getpid(), SIGTERM) }, logger: logger)
        let plane = assembly.plane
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
        try assembly.followCluster()
        var running: [() -> Void] = [giveUp]
        do {
            watcher?.prepare()
            let report = try loadRules()
            do { try node.start(options, accepts: false) } catch { throw Failure("\(error)") }
            // Before other nodes are waited for: who has just started this one may have something to say.
            try assembly.startControl()
            running += [
                { [plane] in plane.history.stopArchives(handingOverUntil: nil) }, plane.stop, server.stopSocket,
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
        if !report.isActive, report.refusal == nil {
            logger.error("The rule files were refused; the node starts with its last valid rules, if it has any.")
        }
        if let refusal = report.refusal {
            Problems.print(line: "the rule files are waiting for the cluster: \(refusal)")
        }
        return report
    }

    private func letClientsIn() throws {
        assembly.awaitService()
        // From here on there is something to bring to an end; the service that does so asks whether it was wanted before it listened.
        EarlyEnd.isWanted.store(false, ordering: .relaxed)
        for ending in [SIGTERM, SIGINT] { signal(ending) { _ in EarlyEnd.isWanted.store(true, ordering: .relaxed) } }
        do { try node.accept() } catch { throw Failure("\(error)") }
    }

    /// Invalid files end the start, unless earlier rules run or only secrets are missing. Files that the cluster has not
    /// accepted yet are submitted again. [ADR-0036] [ADR-0063]
    private static func mayStart(_ report: RuleLoadReport) -> Bool {
        report.isActive || report.refusal != nil || report.generation > 0 || report.awaitsSecrets
    }

    /// Ends what runs already of a start that fails.
    private func giveUp() {
        cluster?.stop()
        node.stop { _ = rules.drain(until: .now) }
    }

    private func announce() {
        if QuickBuild.isCurrent { say("This is \(QuickBuild.caveat). For an optimised binary, run: make build") }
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
            for rule in rules.ruleStatuses {
                say("  \(shown(rule.id))  (\(rule.origin.hasPrefix("<api ") ? "API" : rule.origin))")
            }
        }
        if configuration.durability == .none {
            say("Nothing is stored: a restart discards sessions, retained and delayed messages (durability: none).")
        }
        if node.conditions.all.contains(.discovering) {
            say("The node accepts no clients until it has joined its cluster; sluice ctl cluster status shows why.")
        }
        if let cluster { say("Node \(configuration.node.name) is waiting for other nodes at \(cluster.address).") }
        say("Sluice \(sluiceVersion) is running now!")
        let chain = node.access?.authorizationChain
        FirstCommands.lines(for: node.listeners, configured: configuration.listeners, chain: chain).forEach(say)
    }

    private func announceDashboard() {
        if server.urls.isEmpty, !hasConfigurationFile {
            say("There is no dashboard. sluice init writes a configuration that has one, and a login for clients.")
        }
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
        Problems.print(report.problems + report.failedTests)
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
                        service: NodeService(
                            announce: { announce() }, stop: { stop() }, hurry: { assembly.evacuation.stop() })),
                    .init(
                        service: HangUpService(
                            signals: hangUps,
                            reload: {
                                Self.reload(plane, logger, because: "SIGHUP")
                                Self.reloadAccess(plane, logger)
                                settings.reload()
                                sayWhatWaits()
                                node.reloadCertificates()
                                linkCertificate?.reload()
                            })),
                    .init(service: MemoryReturnService { node.backlogBytes }),
                ], gracefulShutdownSignals: [.sigterm, .sigint], logger: logger))
        try await group.run()
    }

    private func stop() {
        assembly.stop {
            watcher?.stop()
            server.stopListeners()
            server.stopSocket()
        }
        node.stop {
            let deadline = ContinuousClock.now + configuration.drainTimeout
            for (name, lost) in rules.drain(until: deadline) where lost > 0 {
                logger.error(
                    "Rows were lost at shutdown.", metadata: ["sink.name": "\(name)", "sink.lost": "\(lost)"])
            }
        }
        directory.owner?.returnFiles()
        logger.notice("The node has stopped.")
    }
}
