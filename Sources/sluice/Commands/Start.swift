import Access
import ArgumentParser
import Broker
import ConfigSchema
import Foundation
import Logging
import Management
import ServiceLifecycle
import Synchronization
import UnixSignals

/// `sluice start`: runs a node in the foreground until SIGTERM or SIGINT.
struct Start: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run a node in the foreground.",
        discussion: "SIGHUP reads the rule files and certificates again; SIGTERM drains and ends with 0.")

    @Option(name: .shortAndLong, help: "The configuration file; without one the defaults and SLUICE_ variables count.")
    var config: String?

    func run() async throws {
        CrashReport.configure()
        CrashReport.forbidCoreFiles()
        signal(SIGPIPE, SIG_IGN)
        // Until the service that reloads listens for it: the default would end the program.
        signal(SIGHUP, SIG_IGN)
        // Until the services listen for them: no client has been let in, and what is on disk is right at any moment.
        for ending in [SIGTERM, SIGINT] { signal(ending) { _ in _exit(0) } }
        NameServers.askSooner()
        let file = config.map { URL(fileURLWithPath: $0).path }
        let configuration = try Configuration.enter(config)
        LogSettings.Level.current = configuration.log.level
        LoggingSystem.bootstrap { LineLogHandler(label: $0, format: configuration.log.format) }
        LogOutput.isNode.store(true, ordering: .relaxed)
        defer {
            LogOutput.standardOutput.flush()
            LogOutput.standardError.flush()
        }
        let logger = Logger(label: "sluice")
        let node = try RunningNode(configuration, file: file, logger: logger)
        try await node.run()
    }
}

/// A node with all that belongs to it, from start to drain.
struct RunningNode {
    private let configuration: BrokerConfiguration
    /// Held for as long as the node runs.
    private let directory: DataDirectory
    private let node: BrokerNode
    private let rules: RuleManager
    private let access: AccessManager
    private let admin: AdminServer
    private let evacuation: Evacuation
    /// By the keys that say where they listen.
    private let textServers: [(keys: String, address: BindAddress, server: TextServer)]
    private let watcher: RuleWatcher?
    /// Nil for a node on its own.
    private let cluster: RunningCluster?
    private let logger: Logger
    private let settings: SettingsManager
    private var hasRuleFiles = false

    /// - Parameter file: an absolute path; nil without a configuration file.
    init(_ configuration: BrokerConfiguration, file: String?, logger: Logger) throws {
        self.configuration = configuration
        self.logger = logger
        OpenFiles.check(OpenFiles.raiseLimit(logger), configuration.listeners, logger)
        directory = try DataDirectory(configuration.node.dataDirectory)
        let environment = ProcessInfo.processInfo.environment
        let options = NodeOptions(configuration, version: sluiceVersion, environment: environment)
        let access: AccessControl
        do throws(AccessFailure) {
            access = try AccessControl(
                configuration.access, dataDirectory: configuration.node.dataDirectory, logger: logger)
        } catch { throw Failure("access control is not right, nothing was started: \(error)") }
        let node = BrokerNode(options, access: access, logger: logger)
        self.node = node
        let cluster =
            configuration.isClustered ? try RunningCluster(configuration, for: node, logger: logger) : nil
        self.cluster = cluster
        let rules = RuleManager(
            node: node, options: Self.ruleOptions(configuration), environment: .process(), store: cluster?.node.store,
            logger: logger)
        self.rules = rules
        let accessManager = AccessManager(
            node: node, access: access, store: cluster?.node.store, memberID: { cluster?.node.identity.id ?? 0 },
            logger: logger)
        self.access = accessManager
        cluster?.node.guardData { accessManager.holdings(joining: $0) }
        let settings = SettingsManager(
            configuration, node: node, store: cluster?.node.store, memberID: { cluster?.node.identity.id ?? 0 },
            load: { BrokerConfiguration.load(file: file, environment: .process(), shared: $0) }, logger: logger)
        self.settings = settings
        // Before the listeners open: a node that is drained lets nobody in.
        let evacuation = Evacuation(
            node, cluster: cluster?.node, dataDirectory: configuration.node.dataDirectory,
            hasLeft: cluster?.discovery?.isEnabled == false, undelivered: { rules.undelivered.inMemory }, logger: logger
        )
        self.evacuation = evacuation
        admin = AdminServer(
            path: AdminServer.path(dataDirectory: configuration.node.dataDirectory), node: node, rules: rules,
            access: accessManager, cluster: cluster?.node, discovery: cluster?.discovery, evacuation: evacuation,
            settings: settings, logger: logger)
        textServers = Self.textServers(
            configuration, HealthPages(node, rules, evacuation), PrometheusPages(node, rules, cluster?.node), logger)
        watcher =
            configuration.rules.source == .files
            ? RuleWatcher(paths: configuration.rules.paths, logger: logger) {
                Self.reload(rules, logger, because: "a rule file changed")
            } : nil
        hasRuleFiles = try start(options)
    }

    /// Sessions and messages of a time with another `durability` are not deleted, and come back with it.
    private func lookForOldStore(_ options: NodeOptions) {
        let store = configuration.node.dataDirectory + "/store"
        guard options.storage == nil, FileManager.default.fileExists(atPath: store) else { return }
        logger.warning(
            "Nothing is stored, but there is a store of an earlier start: its sessions and messages come back when durability is on again. Delete it if they must not.",
            metadata: ["storage.directory": "\(store)"])
    }

    /// Rules, users and bans of a cluster are its own, whatever is changed here meanwhile.
    private func lookForOldCluster() {
        let folder = configuration.node.dataDirectory + "/cluster"
        guard cluster == nil, FileManager.default.fileExists(atPath: folder) else { return }
        logger.warning(
            "This node had a part in a cluster and runs without one now. Users, access rules, bans and settings that are changed meanwhile are lost when it takes part again: then the cluster's are in force. Delete the folder if it is to begin anew with its own.",
            metadata: ["cluster.folder": "\(folder)"])
    }

    /// Puts the rules in force, lets clients in, then listens to the operator. A step that fails ends what runs already.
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
            rules.reportUnclaimedRows()
            evacuation.start()
            // Before other nodes are waited for: who has just started this one may have something to say.
            try startAdmin()
            running.append(admin.stop)
            try letClientsIn()
            for (keys, address, server) in textServers {
                running.append(server.stop)
                do { try server.start(address) } catch {
                    throw Failure("HTTP requests can't be waited for at \(address): \(error); change \(keys)")
                }
            }
            try watcher?.start()
            return !report.files.isEmpty
        } catch {
            for end in running.reversed() { end() }
            throw error
        }
    }

    private func loadRules() throws -> RuleManager.Report {
        let report = rules.load()
        Problems.print(report.problems + report.failedTests)
        if let failure = report.sinkFailure { Problems.print(line: failure) }
        guard Self.mayStart(report) else {
            throw Failure("the rules are not right; nothing was started")
        }
        if let refusal = report.refusal { Problems.print(line: "the rule files wait for the cluster: \(refusal)") }
        return report
    }

    private func letClientsIn() throws {
        cluster?.discover()
        cluster?.awaitMembers(for: node, logger: logger)
        // From here on there is something to bring to an end; the service that does so asks whether it was wanted before it listened.
        EarlyEnd.isWanted.store(false, ordering: .relaxed)
        for ending in [SIGTERM, SIGINT] { signal(ending) { _ in EarlyEnd.isWanted.store(true, ordering: .relaxed) } }
        do { try node.accept() } catch { throw Failure("\(error)") }
    }

    private func startAdmin() throws {
        do { try admin.start() } catch {
            let path = AdminServer.path(dataDirectory: configuration.node.dataDirectory)
            throw Failure("the admin socket \(path) can't be made: \(error)")
        }
    }

    /// Two that are to listen at one address are one.
    private static func textServers(
        _ configuration: BrokerConfiguration, _ health: HealthPages, _ prometheus: PrometheusPages, _ logger: Logger
    ) -> [(keys: String, address: BindAddress, server: TextServer)] {
        let (first, second) = (configuration.healthListen, configuration.prometheusListen)
        if let first, let second, first == second || first.overlaps(second) && first.isEverywhere && second.isEverywhere
        {
            let address = first.isIPv6 ? first : second
            return [("health.listen and prometheus.listen", address, TextServer([health, prometheus], logger: logger))]
        }
        return [
            first.map { ("health.listen", $0, TextServer([health], logger: logger)) },
            second.map { ("prometheus.listen", $0, TextServer([prometheus], logger: logger)) },
        ].compactMap { $0 }
    }

    private static func ruleOptions(_ configuration: BrokerConfiguration) -> RuleManager.Options {
        var options = RuleManager.Options(
            paths: configuration.rules.paths, requiresPaths: !configuration.rules.pathsAreDefault,
            testsOnLoad: configuration.rules.testsOnLoad, nodeName: configuration.node.name,
            dataDirectory: URL(fileURLWithPath: configuration.node.dataDirectory).path)
        options.readsFiles = configuration.rules.source == .files
        options.requiresValid = configuration.rules.requiresValid
        options.deadLetters = configuration.rules.deadLetters
        options.storesRows = configuration.durability != .none
        return options
    }

    /// Files that are wrong are the end of the start, unless a cluster has rules that can run. Files that the cluster has not
    /// taken yet are offered again. [ADR-0014]
    private static func mayStart(_ report: RuleManager.Report) -> Bool {
        report.isInForce || report.refusal != nil || report.generation > 0
    }

    /// Ends what runs already of a start that fails.
    private func giveUp() {
        cluster?.stop()
        node.stop { _ = rules.drain(until: .now) }
    }

    private func announce() {
        for listener in node.listeners { say("Listener \(listener.id) on \(listener.address) started.") }
        if !hasRuleFiles {
            say("No rule files in \(configuration.rules.paths.joined(separator: ", ")).")
        } else {
            say("Rules:")
            for rule in rules.ruleStatuses { say("  \(rule.id)  (\(rule.origin))") }
        }
        if configuration.durability == .none {
            say("Nothing is stored: sessions, retained and delayed messages end with the process (durability: none).")
        }
        if let cluster { say("Node \(configuration.node.name) waits for other nodes at \(cluster.address).") }
        say("Sluice \(sluiceVersion) is running now!")
        if let listener = node.listeners.first(where: { $0.id.hasPrefix("tcp:") }),
            let port = listener.address.split(separator: ":").last
        {
            say(
                "Next: mosquitto_sub -p \(port) -t 'demo/#' -v     and     mosquitto_pub -p \(port) -t demo/hello -m hello"
            )
        }
    }

    /// A line on standard output, which nobody has to read for the node to go on.
    private func say(_ line: String) { LogOutput.standardOutput.write(Array((line + "\n").utf8)) }

    private static func reloadAccess(_ node: BrokerNode, _ logger: Logger) {
        for problem in node.reloadAccess() {
            logger.error(
                "A file of access control was refused; what was read before stays in force.",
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
            "The configuration file has changed; that takes effect when the node starts again.",
            metadata: ["config.keys": "\(keys.joined(separator: ","))"])
    }

    static func reload(_ rules: RuleManager, _ logger: Logger, because reason: String) {
        let report = rules.load()
        Problems.print(report.isInForce ? report.failedTests : report.problems + report.failedTests)
        guard report.isInForce else {
            if let failure = report.sinkFailure { Problems.print(line: failure) }
            if let refusal = report.refusal { Problems.print(line: "\(refusal)") }
            logger.error(
                "The rule files were refused; the rules before stay in force.",
                metadata: ["rules.generation": "\(report.generation)", "reason": "\(reason)"])
            return
        }
        logger.notice(
            "Rules are in force.",
            metadata: [
                "rules.generation": "\(report.generation)", "rules.added": "\(report.added.joined(separator: ","))",
                "rules.changed": "\(report.changed.joined(separator: ","))",
                "rules.removed": "\(report.removed.joined(separator: ","))", "reason": "\(reason)",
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
                                Self.reload(rules, logger, because: "SIGHUP")
                                Self.reloadAccess(node, logger)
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
        for (_, _, server) in textServers { server.stop() }
        watcher?.stop()
        evacuation.stop()
        // Commands of the operator are waited for.
        cluster?.node.endWaiting()
        admin.stop()
        if cluster != nil { node.closeClients() }
        cluster?.stop()
        access.stop()
        node.stop {
            let deadline = ContinuousClock.now + configuration.drainTimeout
            for (name, lost) in rules.drain(until: deadline) where lost > 0 {
                logger.error(
                    "Records were lost at shutdown.", metadata: ["sink.name": "\(name)", "sink.lost": "\(lost)"])
            }
        }
        logger.notice("The node has stopped.")
    }
}

/// A signal that came when clients had been let in and the service group did not listen yet.
private enum EarlyEnd {
    static let isWanted = Atomic(false)
}

/// Stands for the node in the service group: its threads run on their own, it waits for the end and ends them.
private struct NodeService: Service {
    let announce: @Sendable () -> Void
    let stop: @Sendable () -> Void
    /// For a second signal.
    let hurry: @Sendable () -> Void

    func run() async throws {
        // Here the group traps SIGTERM already: who has read that the node runs may end it.
        announce()
        if EarlyEnd.isWanted.load(ordering: .relaxed) { kill(getpid(), SIGTERM) }
        try await gracefulShutdown()
        let second = Task {
            for await _ in await UnixSignalsSequence(trapping: .sigterm, .sigint) { hurry() }
        }
        defer { second.cancel() }
        await withCheckedContinuation { continuation in
            // Blocks for as long as the drain takes, so not on a thread of the concurrency pool.
            Thread.detachNewThread {
                stop()
                continuation.resume()
            }
        }
    }
}

private struct HangUpService: Service {
    let signals: UnixSignalsSequence
    let reload: @Sendable () -> Void

    func run() async throws {
        for await _ in signals.cancelOnGracefulShutdown() {
            await withCheckedContinuation { continuation in
                Thread.detachNewThread {
                    reload()
                    continuation.resume()
                }
            }
        }
    }
}

extension Logger.Level {
    init(_ level: LogSettings.Level) {
        switch level {
        case .debug: self = .debug
        case .info: self = .info
        case .notice: self = .notice
        case .warning: self = .warning
        case .error: self = .error
        }
    }
}
