import Broker
import ConfigSchema
import Membership
import Mesh
import Problems
import RowQueue
import RuleFiles
import RuleSets
import Storage
import Synchronization

/// The rules of a node without a cluster: its files, plus the applied and API-made objects in its data directory.
///
/// The files are not part of the store, so the cluster's size limits do not apply to them. If a file and the store define
/// the same object, the stored one runs. A node that starts with invalid files runs the last valid ones.
final class StandaloneRules: RuleSource {
    private struct Files {
        /// As last activated.
        var sources: [SourceFile] = []
        /// Computed when it is first needed.
        var merged: MetaState?
    }

    let store: any RuleStore
    private let installer: RuleInstaller
    private let status: RuleLoadStatus
    private let record: RuleFileRecord
    private let lastValid: LastValidRules
    private let alarms: AlarmTable
    private let files = Mutex(Files())
    private var nodeName: String { installer.compiler.options.nodeName }

    init(
        _ store: LocalRuleStore, _ installer: RuleInstaller, _ status: RuleLoadStatus, _ record: RuleFileRecord,
        _ lastValid: LastValidRules, alarms: AlarmTable
    ) {
        self.store = store
        self.installer = installer
        self.status = status
        self.record = record
        self.lastValid = lastValid
        self.alarms = alarms
    }

    var state: MetaState {
        files.withLock { files in
            let cached = files.merged?.rules.number == store.state.rules.number ? files.merged : nil
            let merged = cached ?? merging(files.sources).state
            files.merged = merged
            return merged
        }
    }

    func follow() {}
    func acceptRemovals() {}

    func load(again: Bool) -> RuleLoadReport {
        var (sources, loaded, report) = installer.compiler.examineFiles(in: store.state)
        let hadRules = Set(installer.definitions.rules.map { "rule:\($0.id)" })
        let isStart = installer.generation == 0
        let stored = isStart ? lastValid.read() : nil
        // Without the last valid files, a node that refused the others could not start, nor be told to accept them.
        let acceptsOthers = again || isStart && stored == nil
        if !report.isRefused, let folder = record.lostFolder(given: sources, acceptsOthers: acceptsOthers) {
            report.problems.append(Self.problem(lostFolder: folder))
            report.isRefused = true
        }
        if !report.isRefused {
            do throws(SinkFailure) {
                (report.changes, report.heldBack) = try install(sources, loaded, filesMayFail: false)
                report.isActive = true
            } catch { report.sinkFailure = "an action could not be started: \(error.reason)" }
        }
        if !report.isActive, isStart { installLastValid(stored, after: &report) }
        report.generation = installer.generation
        guard report.isActive else {
            status.fail(report)
            return report
        }
        installer.warn(
            ofRemoved: report.changes.removed.map { "rule:\($0)" }.filter(hadRules.contains)
                + removed(since: stored, in: sources), from: sources)
        record.note(sources)
        lastValid.store(sources)
        status.noteValidFiles()
        status.succeed()
        return report
    }

    /// The ids of the objects that were removed while the node was stopped.
    private func removed(since stored: [SourceFile]?, in sources: [SourceFile]) -> [String] {
        guard let stored, SubmittedRuleFiles.hash(stored) != SubmittedRuleFiles.hash(sources) else { return [] }
        let active = state.rules.objects
        return SubmittedRuleFiles.index(stored).map(\.id).filter { active[$0] == nil }
    }

    /// They run whole or not at all: without one of its rules, the node would acknowledge messages and drop their rows.
    private func installLastValid(_ stored: [SourceFile]?, after report: inout RuleLoadReport) {
        var options = installer.compiler.loadOptions(in: store.state)
        options.storedFiles = Set((stored ?? []).map(\.name))
        // While the files wait for secrets, the stored rules run.
        for sources in [stored, report.awaitsSecrets ? [] : nil].compactMap({ $0 }) {
            let loaded = RuleFileLoader.load(sources, options)
            guard !loaded.problems.hasErrors else { continue }
            do throws(SinkFailure) { _ = try install(sources, loaded, filesMayFail: false) } catch {
                report.sinkFailure = report.sinkFailure ?? "an action could not be started: \(error.reason)"
            }
            return
        }
    }

    private static func problem(lostFolder path: String) -> ConfigProblem {
        ConfigProblem(
            .unreadableFile, "the folder that had the rule files is missing, or another one is in its place",
            hint:
                "mount it, or run sluice rules export --to \(path); to replace all rules, put at least one rule file there and run sluice ctl rules reload",
            in: SourceFile(name: path, bytes: []), at: SourcePosition(line: 1, column: 1))
    }

    func installCommitted() {
        files.withLock { $0.merged = nil }
        do throws(SinkFailure) { _ = try install(files.withLock { $0.sources }, nil, filesMayFail: true) } catch {
            installer.report(error)
        }
    }

    /// - Parameter loaded: the files, if they have been compiled already.
    private func install(
        _ sources: [SourceFile], _ loaded: LoadedRules?, filesMayFail: Bool
    ) throws(SinkFailure) -> (ActiveRules.Changes, heldBack: String?) {
        let names = Set(sources.map(\.name))
        let rules: CommittedRules
        var merged: (state: MetaState, heldBack: [RuleObject])?
        if let loaded, store.state.rules.bundles.isEmpty {
            rules = CommittedRules(loaded: loaded, files: [:], incomplete: IncompleteRules())
        } else {
            let all = merging(sources)
            merged = all
            rules = installer.compile(all.state)
        }
        let changes = try installer.install(rules, as: nil) { filesMayFail || !names.contains($0.origin.file) }
        files.withLock { $0 = Files(sources: sources, merged: merged?.state) }
        return (changes, report(heldBack: merged?.heldBack ?? []))
    }

    /// The stored state with the files added as this node's bundle, so that it reads like a cluster's.
    private func merging(_ sources: [SourceFile]) -> (state: MetaState, heldBack: [RuleObject]) {
        var state = store.state
        state.members[nodeName] = ClusterMember(
            name: nodeName, id: 1, role: .core, address: "", joined: 0, version: "", featureLevel: ClusterFeatures.level
        )
        let objects = SubmittedRuleFiles.index(sources)
        let heldBack = objects.filter { object in
            state.rules.objects[object.id].map { $0.object.hash != object.hash } ?? false
        }
        state.include(
            sources.map { RuleFileContent(path: $0.name, bytes: $0.bytes) }, objects: objects, of: nodeName)
        return (state, heldBack)
    }

    private func report(heldBack: [RuleObject]) -> String? {
        guard let object = heldBack.first, let active = store.state.rules.objects[object.id] else {
            status.note(heldBack: nil)
            alarms.deactivate(Alarms.rules.drift.id)
            return nil
        }
        let drift = RuleDrift(
            node: nodeName, object: object, activeHash: active.object.hash,
            kind: active.owner == RuleOwner.api ? .ownedByAPI : .ownedByCluster)
        drift.raise(in: alarms, among: heldBack.map(\.id))
        let text = "\(drift.reason). Next: \(drift.nextStep)"
        status.note(heldBack: text)
        return text
    }
}

extension LocalRuleStore {
    static func path(in dataDirectory: String) -> String { dataDirectory + "/" + fileName }

    /// Where the file is moved once a cluster has taken its place.
    static func importedPath(in dataDirectory: String) -> String { path(in: dataDirectory) + ".imported" }

    static func open(in dataDirectory: String, files: any FileOperations) throws(ControlError) -> LocalRuleStore {
        let path = path(in: dataDirectory)
        do {
            return try LocalRuleStore(path: path, snapshot: files.readFile(path))
        } catch {
            throw ControlError(
                .failed,
                "cannot read \(path): \(error)\nNext: restore it from a backup, or remove it to start without the applied rules"
            )
        }
    }
}
