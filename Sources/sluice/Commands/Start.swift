import ArgumentParser
import Buffers
import FoundationEssentials
import Glibc
import Logging
import NodeConfig
import Synchronization

/// `sluice start`: runs a node in the foreground until SIGTERM or SIGINT.
struct Start: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "start", abstract: "Run a node in the foreground.",
        discussion: "SIGHUP reloads the rule files and certificates; SIGTERM drains the node and exits with 0.")

    @Option(name: .shortAndLong, help: Configuration.help, completion: .file())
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
        Allocator.returnLargeBuffers()
        let file = Configuration.locate(config).map { URL(fileURLWithPath: $0).path }
        let configuration = try Configuration.enter(config)
        LogSettings.Level.current = configuration.log.level
        LoggingSystem.bootstrap { LineLogHandler(label: $0, format: configuration.log.format) }
        LogOutput.isNode.store(true, ordering: .relaxed)
        // At exit, since a failed start is reported after this function has returned.
        atexit {
            LogOutput.standardOutput.flush()
            LogOutput.standardError.flush()
        }
        let logger = Logger(label: "sluice")
        if let zone = TimeZoneDatabase.missingLocalZone {
            logger.warning(
                "The time zone in TZ was not found, so local times are UTC. Check its name, or install tzdata.",
                metadata: ["zone": "\(zone)", "folder": "\(TimeZoneDatabase.folder)"])
        }
        let node = try RunningNode(configuration, file: file, logger: logger)
        try await node.run()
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
