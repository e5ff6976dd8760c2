package import Cluster
package import ConfigSchema
import Dispatch
import Glibc
package import Logging
import RuleFiles
package import Sinks
import Synchronization

/// Owns the rules and sinks of a node: reads the files, checks and tests them, puts them in force as a whole or not at
/// all, and keeps what a reload did not change.
package final class RuleManager: Sendable {
    package struct Options: Sendable {
        package var paths: [String]
        /// Whether a path that does not exist is a mistake.
        package var requiresPaths: Bool
        package var testsOnLoad: RuleFileSettings.TestsOnLoad
        package var nodeName: String
        /// What relative paths of file sinks are below.
        package var dataDirectory: String
        /// Whether the node has a log that rows can wait in.
        package var storesRows = true
        package var deadLetters = DeadLetterSettings()
        /// How long a sink that a reload removed may go on delivering.
        package var removalDrain = Duration.seconds(30)
        /// Whether this node's files count, or only what the cluster has.
        package var readsFiles = true
        /// Whether a node that starts with wrong files is not ready until they are right.
        package var requiresValid = false

        package init(
            paths: [String], requiresPaths: Bool, testsOnLoad: RuleFileSettings.TestsOnLoad, nodeName: String,
            dataDirectory: String
        ) {
            self.paths = paths
            self.requiresPaths = requiresPaths
            self.testsOnLoad = testsOnLoad
            self.nodeName = nodeName
            self.dataDirectory = dataDirectory
        }
    }

    /// What a load came to.
    package struct Report: Sendable {
        package var isInForce: Bool
        /// The files are wrong, or a test that counts has failed.
        var isRefused = false
        /// Why the cluster did not take the files; nil when it did, or when there is none.
        package var refusal: MetaFailure?
        /// Why some objects were not applied although the others were, with the next step.
        package var heldBack: String?
        package var problems: [ConfigProblem]
        /// What the inline tests expected and did not get; errors where the configuration demands that they pass.
        package var failedTests: [ConfigProblem]
        /// Why a sink did not start; the files are refused then.
        package var sinkFailure: String?
        package var generation: Int
        /// Ids, by what happened to them.
        package var added: [String] = []
        package var changed: [String] = []
        package var removed: [String] = []
        package var files: [String] = []

        /// All that speaks against the files, a line each.
        package var errors: [String] {
            (problems + failedTests).filter { $0.severity == .error }.map(\.headline)
                + [sinkFailure].compactMap { $0 }
        }
    }

    struct RunningSink {
        var worker: SinkWorker
        var content: String
        var watch: SinkAlarms.Watch
    }

    struct State {
        /// As it is shown: of the loads of a node without a cluster, else the cluster's.
        var generation = 0
        /// How often rules were put in force.
        var installs = 0
        /// By rule, the generation that gave it its text.
        var ruleGenerations: [String: Int] = [:]
        /// What of the cluster is in force.
        var committed: RuleGeneration?
        /// What of that does not run on this node as it is written; as the alarm says it.
        var incomplete = IncompleteRules()
        /// What the files held to which that refers.
        var referencedFiles: [String: [UInt8]] = [:]
        /// This node's files as last read without errors.
        var own: [RuleObject] = []
        /// Whether there were files without errors, if only none at all, as in a new cluster.
        var hasAcceptedFiles = false
        var isOfferPending = false
        /// As in the last report of files that the cluster took.
        var heldBack: String?
        /// The members' committed bundles, indexed.
        var submitted: [RuleBundle: SubmittedRuleFiles] = [:]
        var sinks: [String: RunningSink] = [:]
        /// Sinks that nobody uses any more and that may still have something to deliver.
        var retired: [(id: String, sink: RunningSink)] = []
        var rules: [InstalledRule] = []
        var files: [String] = []
        var lastFailure: String?
        /// When a load last went well, in seconds since 1970; 0 before the first.
        var lastSuccess = 0

        /// A load went well, whether or not it changed anything.
        mutating func noteSuccess() {
            lastFailure = nil
            lastSuccess = Int(time(nil))
        }
    }

    let node: BrokerNode
    package let runtime: SinkRuntime
    let sinkAlarms: SinkAlarms
    let options: Options
    let environment: Environment
    let logger: Logger
    /// What the cluster agrees on; nil for a node that has no part in one.
    package let store: MetaStore?
    /// One load at a time, whoever wants it.
    let loads = DispatchQueue(label: "rule-loads")
    /// Never held while a message is worked on, nor while other nodes are asked.
    let state = Guarded(State())

    package init(
        node: BrokerNode, options: Options, environment: Environment, store: MetaStore? = nil, logger: Logger
    ) {
        self.store = store
        self.node = node
        self.options = options
        self.environment = environment
        self.logger = logger
        runtime = SinkRuntime(
            records: node.records, deadLetters: DeadLetterOutlets.makeQueue(for: node, options.deadLetters),
            publish: DeadLetterOutlets.makePublisher(for: node), logger: logger)
        sinkAlarms = SinkAlarms(node.alarms)
    }

    // MARK: Loading

    /// Reads the rule files and puts them in force if all is right with them: on this node, or in the cluster. Blocks: files,
    /// tests, threads of sinks, other nodes.
    ///
    /// - Parameter again: whether files that the cluster has had already are handed in once more.
    package func load(again: Bool = false) -> Report {
        loads.sync {
            if let store { return load(through: store, again: again, isReload: true) }
            var (_, loaded, report) = examineFiles()
            let failure = state.withLock { state -> String? in
                state.lastFailure = report.isRefused ? report.errors.first ?? "" : install(loaded, &state, &report)
                if state.lastFailure == nil { state.noteSuccess() }
                return state.lastFailure
            }
            raiseAlarm(report, failure)
            return report
        }
    }

    /// Reads the rule files and runs their tests; nothing changes yet.
    func examineFiles() -> (sources: [SourceFile], loaded: LoadedRules, report: Report) {
        let (sources, missing) = RuleFileFinder.sources(options.paths, missingIsError: options.requiresPaths)
        let loaded = RuleFileLoader.load(sources, loadOptions)
        var report = Report(
            isInForce: false, problems: missing + loaded.problems, failedTests: [],
            generation: state.withLock { $0.generation }, files: loaded.files)
        report.isRefused = report.problems.hasErrors
        if !report.isRefused {
            report.failedTests = failedTests(sources, report.problems)
            report.isRefused = !report.failedTests.isEmpty && options.testsOnLoad == .require
        }
        return (sources, loaded, report)
    }

    /// - Returns: why a sink could not be started; nil when all is in force.
    private func install(_ loaded: LoadedRules, _ state: inout State, _ report: inout Report) -> String? {
        do throws(SinkFailure) {
            try install(loaded, &state, &report, failures: nil)
            for id in report.added + report.changed { state.ruleGenerations[id] = report.generation }
            return nil
        } catch {
            report.sinkFailure = "a sink could not be started: \(error.reason)"
            return error.reason
        }
    }

    /// Files that were refused are an alarm until files are accepted. A start without other rules ends with them.
    func raiseAlarm(_ report: Report, _ failure: String?) {
        guard let failure else {
            node.alarms.deactivate(Self.rulesAlarm)
            return
        }
        guard report.generation > 0 || state.withLock({ $0.hasAcceptedFiles }) else { return }
        let problems = report.errors
        node.alarms.activate(
            Self.rulesAlarm,
            details: ["problems": .list(Array(problems.prefix(10))), "generation": .integer(report.generation)],
            message: "the rule files were refused, the rules before stay in force: \(failure)")
    }

    package static let rulesAlarm = "rules_not_loaded"

    /// A file that is gone speaks against no rules, as long as others run with what it held.
    var loadOptions: RuleFileLoader.LoadOptions {
        let held = state.withLock { $0.referencedFiles }
        var environment = environment
        environment.readFile = { [readFile = environment.readFile] in readFile($0) ?? held[$0] }
        var load = RuleFileLoader.LoadOptions(
            environment: environment, nodeName: options.nodeName, dataDirectory: options.dataDirectory)
        for (id, action) in store?.state.rules.objects ?? [:]
        where id.hasPrefix("action:") && action.owner != options.nodeName {
            let owner = action.owner.isEmpty ? "the cluster" : action.owner
            load.actionsElsewhere[String(id.dropFirst(7))] = "\(owner) (\(action.object.origin))"
        }
        return load
    }

    /// What speaks against the inline tests; they have ten seconds in all.
    /// - Parameter known: what the files have been found to have, secrets among it.
    func failedTests(_ sources: [SourceFile], _ known: [ConfigProblem]) -> [ConfigProblem] {
        guard options.testsOnLoad != .off else { return [] }
        let results = RuleTestRunner.run(sources, nodeName: options.nodeName, deadline: .now + .seconds(10))
        let failures = results.flatMap { test in
            test.failures.map { failure in
                var problem = failure
                problem.severity = options.testsOnLoad == .require ? .error : .warning
                problem.message = "the test \"\(test.name)\" of rule \(test.rule) fails: \(failure.message)"
                return problem
            }
        }
        return failures.withoutSecretLines(known)
    }

    // MARK: Stop

    /// Delivers what the sinks have, until the deadline; when the node's shards have ended. What is on disk stays there for the next start.
    /// - Returns: by sink, how many records could not be delivered and are lost.
    package func drain(until deadline: ContinuousClock.Instant) -> [(name: String, lost: Int)] {
        let (retired, running) = state.withLock { ($0.retired.map(\.sink.worker), $0.sinks.values.map(\.worker)) }
        // Those that run may wait for those whose place they took. Nobody would take what a removed one leaves.
        for worker in retired { worker.shortenDrain(to: deadline) }
        return SinkRuntime.drain(running, until: deadline, keepsStored: true)
            + SinkRuntime.drain(retired, until: deadline)
    }

    /// Says which rows on disk are for sinks that are not there: their rule file may be wrong for the moment, so they wait for a week. To be
    /// called when the node has started.
    package func reportUnclaimedRows() {
        let running = Set(state.withLock { $0.sinks.values.map(\.worker.id) })
        let week = 7 * 86_400
        for (sink, count, since) in node.records.unclaimed(except: running) {
            let metadata: Logger.Metadata = ["sink.name": "\(sink)", "sink.records": "\(count)"]
            if Int(time(nil)) - since > week {
                node.records.discard(of: sink)
                logger.error(
                    "Rows on disk were for a sink that is not there any more; they are deleted.", metadata: metadata)
            } else {
                logger.warning(
                    "Rows on disk are for a sink that is not there. They are delivered when there is one of that name again, and deleted after a week.",
                    metadata: metadata)
            }
        }
    }

    // MARK: Figures

    /// What is in force, why the last load failed if it did, and when one last went well: in seconds since 1970, or 0.
    /// `isPartial` means that the load failed only for objects that were held back.
    package var summary: (generation: Int, files: [String], lastFailure: String?, isPartial: Bool, lastSuccess: Int) {
        state.withLock { state in
            let isPartial = state.lastFailure == nil && state.heldBack != nil
            return (state.generation, state.files, state.lastFailure ?? state.heldBack, isPartial, state.lastSuccess)
        }
    }

    /// Whether the node has to have right files to be ready, and has had none since its start. Files that go wrong
    /// later do not count, nor do those that wait for the cluster. Without a cluster no node starts so. [ADR-0014]
    package var awaitsValidFiles: Bool {
        guard options.requiresValid, store != nil else { return false }
        return state.withLock { !$0.hasAcceptedFiles && $0.lastFailure != nil }
    }

    /// Records that sinks have and have not delivered yet.
    package struct Undelivered: Sendable {
        /// A stop would lose those that take too long.
        package var inMemory = 0
        /// They are delivered when the node has started again.
        package var onDisk = 0

        package init() {}
    }

    package var undelivered: Undelivered {
        node.settleRules()
        let (running, retired) = state.withLock { ($0.sinks.values.map(\.worker), $0.retired.map(\.sink.worker)) }
        var sum = Undelivered()
        func count(_ worker: SinkWorker) -> Int {
            let counters = worker.status().counters
            return counters.queuing + counters.inflight
        }
        for worker in running {
            if worker.isStored { sum.onDisk += count(worker) } else { sum.inMemory += count(worker) }
        }
        // Nobody takes what removed ones leave, wherever it is.
        for worker in retired where worker.status().state != .stopped { sum.inMemory += count(worker) }
        return sum
    }

    /// Every sink that runs, and behind them those that were removed and still have something to deliver.
    package var sinkStatuses: [SinkStatus] {
        node.settleRules()
        let (running, retired) = state.withLock { ($0.sinks.values.map(\.worker), $0.retired.map(\.sink.worker)) }
        func statuses(_ workers: [SinkWorker]) -> [SinkStatus] {
            workers.map { $0.status() }.sorted { ($0.type, $0.name) < ($1.type, $1.name) }
        }
        return statuses(running) + statuses(retired).filter { $0.state != .stopped }
    }

    /// Every rule in force, in the order of the files, with what it has counted of all messages that were acknowledged before the call.
    package var ruleStatuses: [RuleStatus] {
        node.settleRules()
        let (generations, incomplete) = state.withLock { ($0.ruleGenerations, $0.incomplete) }
        return node.rulesInForce.rules.map {
            RuleStatus($0, generation: generations[$0.id] ?? 0, problems: incomplete.reasons(for: $0))
        }
    }

    /// Rules of the cluster that this node cannot run, with the reasons.
    package var missingRules: [(id: String, reason: String)] {
        let failures = state.withLock { $0.incomplete.failures }
        return failures.sorted { $0.key < $1.key }.filter { $0.key.hasPrefix("rule:") }
            .map { (String($0.key.dropFirst(5)), $0.value) }
    }
}
