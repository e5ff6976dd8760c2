import AccessBackends
import Archive
package import ConfigSchema
import Mesh
import NodeConfig
import RowQueue
import RuleFiles
import Sinks

package enum DoctorOperations {
    package struct Request: ControlMessage {
        /// Whether to add the node's part of a support bundle.
        package var support: Bool

        package init(support: Bool) {
            self.support = support
        }
    }

    static let all: [any AnyControlOperation] = [facts, AccessDrift.fingerprints, DenialInquiry.lastAllowed]

    /// It names the host's files and their modes, so it is not a part of the REST API.
    package static let facts = ControlOperation<Request, DoctorFacts>.query("doctor.facts", .local) {
        plane, caller, request in
        try DoctorFacts(plane, caller, withSupport: request.support)
    }.with(peerTimeout: .seconds(5))
}

extension DoctorFacts {
    private static let maxArchiveFiles = 50_000

    fileprivate init(_ plane: ControlPlane, _ caller: Caller, withSupport: Bool) throws {
        let (active, control) = (plane.settings.active, plane.access.access)
        let (definitions, sinks) = (plane.rules.definitions, plane.rules.active.sinkStatuses)
        // A failure is reported as unknown disk use and unknown copies.
        let archiveFiles = try? plane.history.store.files().map(\.entry)
        let survey = InstallationSurvey(
            configuration: active, file: plane.configurationFile, rules: definitions, access: AccessSurvey(control),
            archiveFiles: archiveFiles, bufferedBytes: sinks.reduce(0) { $0 + $1.bufferedBytes },
            isInNode: true)
        let loaded = BrokerConfiguration.load(file: plane.configurationFile, environment: .process(), catalogue: .full)
        self.init(node: plane.nodeName, installation: survey.installation)
        diagnostics = Diagnostic.all(loaded, isInNode: true)
        // The alarm rules_not_loaded has the errors of the rule files.
        let paths = active.rules.source == .files ? active.rules.paths : []
        let skipped = RuleFileFinder.sources(paths).problems.filter { $0.code == .skippedFile }
        diagnostics += Diagnostic.all(ofRules: skipped + Self.unverifiedServers(definitions), isInNode: true)

        let (readiness, undelivered) = (plane.readiness, plane.rules.active.undelivered)
        let fileActions = definitions.actions.filter { $0.isEnabled && $0.sinkType.outputPath($0.configuration) != nil }
        activity = Activity(
            version: plane.version, isQuickBuild: QuickBuild.isCurrent, state: readiness.state.rawValue,
            problems: readiness.problems,
            changedKeys: loaded.configuration.map { active.report.changes(to: $0.report) } ?? [],
            accessSettings: AccessFingerprints.all(active, control, readsFiles: true),
            cookieRefusal: plane.cluster?.refusal.flatMap { $0.hasSuffix(MeshRefusal.cookie.explanation) ? $0 : nil },
            host: FileReading.bytes(ofFile: "/proc/sys/kernel/random/boot_id").map {
                String(decoding: $0, as: UTF8.self)
            },
            openFiles: HostStatus.current.openFiles, sources: try SourceOperations.list.body(plane, caller, Empty()),
            localRows: undelivered.inMemory + undelivered.onDisk,
            deadLetters: try? plane.rules.active.runtime.queues.deadLetters.countsBySink(includesRemoved: true),
            fileActions: fileActions.map(\.id),
            archiveFiles: archiveFiles.flatMap(Self.hashes))
        guard withSupport else { return }
        support = try SupportData.definitions(active, definitions).overlaid(by: SupportData.counters(plane, caller))
    }

    /// Reads the files of a node that does not answer, and writes nothing. The working directory is the configuration's
    /// folder. Blocks.
    /// - Parameter name: stands for the node's if the configuration cannot be loaded.
    package init(readingFilesOf name: String, configuration file: String?, environment: Environment, withSupport: Bool)
        throws(ControlError)
    {
        let loaded = BrokerConfiguration.load(file: file, environment: environment, catalogue: .full)
        self.init(node: loaded.configuration?.node.name ?? name, diagnostics: Diagnostic.all(loaded, isInNode: false))
        guard let configuration = loaded.configuration else { return }
        var definitions = RuleSetDefinition()
        if configuration.rules.source == .files {
            let examined = RuleCompiler(options: .init(configuration), environment: environment).examineFiles(
                in: .init())
            definitions = examined.loaded.definition
            diagnostics += Diagnostic.all(
                ofRules: examined.report.problems + examined.report.failedTests, isInNode: false)
        }
        let archiveFiles = try? ArchiveStore(dataDirectory: configuration.node.dataDirectory).files().map(\.entry)
        installation =
            InstallationSurvey(
                configuration: configuration, file: file, rules: definitions,
                access: AccessSurvey(configuration, environment: environment),
                archiveFiles: archiveFiles, bufferedBytes: 0, isInNode: false
            ).installation
        if withSupport { support = try SupportData.definitions(configuration, definitions) }
    }

    /// The loader's warnings about the active connectors, which include those of the API and of other nodes' files.
    private static func unverifiedServers(_ rules: RuleSetDefinition) -> [ConfigProblem] {
        var problems: [ConfigProblem] = []
        for connector in rules.connectors {
            _ = SinkRegistry.connector(named: connector.type)?.fields.read(connector.values.node, path: [], &problems)
        }
        return problems.filter { $0.code == .unverifiedPeer }
    }

    private static func hashes(_ files: [FileEntry]) -> ArchiveFileHashes? {
        guard files.count <= maxArchiveFiles else { return nil }
        func hash(_ file: FileEntry) -> UInt64 { stableHash(text: file.name.description) }
        let intact = files.filter { !$0.isDamaged }
        return ArchiveFileHashes(all: intact.map(hash), notUploaded: intact.filter { !$0.isUploaded }.map(hash))
    }
}
