import ConfigSchema
import Membership
import Mesh
import RuleFiles
import RuleTools
import Synchronization

/// Turns rule files into definitions, with this node's environment and the stored secrets.
final class RuleCompiler: Sendable {
    let options: RuleDeployment.Options
    private let environment: Environment
    /// The content of the files that the active rules refer to.
    private let referencedFiles = Mutex<[String: [UInt8]]>([:])

    init(options: RuleDeployment.Options, environment: Environment) {
        self.options = options
        self.environment = environment
    }

    func secrets(in state: MetaState) -> SecretSource { SecretResolver(local: options.secrets).source(in: state) }

    func remember(referencedFiles files: [String: [UInt8]]) { referencedFiles.withLock { $0 = files } }

    /// A referenced file that has been deleted does not invalidate rules while the active ones still have its content.
    func loadOptions(in state: MetaState) -> RuleFileLoader.LoadOptions {
        let remembered = referencedFiles.withLock { $0 }
        var environment = environment
        environment.readFile = { [readFile = environment.readFile] in readFile($0) ?? remembered[$0] }
        var load = RuleFileLoader.LoadOptions(
            environment: environment, nodeName: options.nodeName, dataDirectory: options.sinks.dataDirectory)
        load.secrets = secrets(in: state)
        load.hasStateDefaults = state.hasStateDefaults
        for (id, action) in state.rules.objects where id.hasPrefix("action:") && action.owner != options.nodeName {
            load.actionsElsewhere[String(id.dropFirst(7))] =
                action.owner == RuleOwner.api
                ? "the API" : "\(action.owner.isEmpty ? "the cluster" : action.owner) (\(action.object.origin))"
        }
        return load
    }

    /// Reads this node's rule files and runs their tests, without changing anything.
    func examineFiles(in state: MetaState) -> (sources: [SourceFile], loaded: LoadedRules, report: RuleLoadReport) {
        let (sources, missing) = RuleFileFinder.sources(options.paths, missingIsError: options.requiresPaths)
        var load = loadOptions(in: state)
        load.topicsElsewhere = PayloadObjects.claims(against: sources, of: options.nodeName, in: state)
        let loaded = RuleFileLoader.load(sources, load)
        var report = RuleLoadReport(problems: missing + loaded.problems, files: loaded.files)
        report.isRefused = report.problems.hasErrors
        if !report.isRefused {
            report.failedTests = failedTests(sources, report.problems)
            report.isRefused = !report.failedTests.isEmpty && options.testsOnLoad == .require
        }
        return (sources, loaded, report)
    }

    /// The inline tests have ten seconds in all.
    /// - Parameter known: the files' problems, which tell the lines that hold secrets.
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

    /// An object that has been running keeps its secrets if their files are gone or have become invalid.
    /// - Parameters:
    ///   - known: the objects that could not run before.
    ///   - secrets: in place of the stored ones.
    func compileCommitted(_ state: MetaState, known: [String: String], secrets: SecretSource? = nil) -> CommittedRules {
        // The API's objects come last, because they may use the actions of the others.
        let bundles = state.rules.bundles.sorted {
            ($0.key == RuleOwner.api ? 1 : 0, $0.key) < ($1.key == RuleOwner.api ? 1 : 0, $1.key)
        }
        let sets = bundles.map { owner, bundle in
            RuleFileSet(
                sources: SubmittedRuleFiles.sources(of: bundle, in: state), accepted: state.rules.accepted(of: owner),
                isFromAPI: owner == RuleOwner.api)
        }
        let (old, readFile) = (referencedFiles.withLock { $0 }, environment.readFile)
        let current = compile(sets, in: state, secrets, readFile)
        var best = current
        let fallbacks: [@Sendable (String) -> [UInt8]?] = [{ readFile($0) ?? old[$0] }, { old[$0] ?? readFile($0) }]
        for readFile in fallbacks where !old.isEmpty {
            guard best.incomplete.failures.keys.contains(where: { known[$0] == nil }) else { break }
            let rules = compile(sets, in: state, secrets, readFile)
            if rules.incomplete.failures.count < best.incomplete.failures.count { best = rules }
        }
        best.incomplete.outdated = current.incomplete.failures.filter { best.incomplete.failures[$0.key] == nil }
        return best
    }

    private func compile(
        _ sets: [RuleFileSet], in state: MetaState, _ secrets: SecretSource?,
        _ readFile: @escaping @Sendable (String) -> [UInt8]?
    ) -> CommittedRules {
        let read = ReadFiles()
        var options = loadOptions(in: state)
        if let secrets { options.secrets = secrets }
        // The node that committed them has checked this.
        options.acceptsLiteralSecrets = true
        options.environment.readFile = { path in
            let bytes = readFile(path)
            read.byPath.withLock { $0[path] = bytes }
            return bytes
        }
        let loaded = RuleFileLoader.load(sets, options)
        // An object that only depends on a broken one has no problem of its own.
        let failures = loaded.broken.compactMapValues { $0.first?.headline }
        return CommittedRules(
            loaded: loaded, files: read.byPath.withLock { $0 }, incomplete: IncompleteRules(failures: failures))
    }

    private final class ReadFiles: Sendable {
        let byPath = Mutex<[String: [UInt8]]>([:])
    }
}

extension MetaState {
    /// A lone node has the new defaults from its start, although its member entry may be that of the previous release.
    /// Once the cluster has the level, a member that restarts below it changes nothing.
    var hasStateDefaults: Bool {
        let level = ClusterFeatures.stateDefaults
        return members.count == 1 || featureLevel >= level || members.values.allSatisfy { $0.featureLevel >= level }
    }
}
