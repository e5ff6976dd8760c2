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
/// The files are never stored, so the cluster's size limits do not apply to them. If a file and the store define the
/// same object, the stored one runs.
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
    private let alarms: AlarmTable
    private let files = Mutex(Files())
    private var nodeName: String { installer.compiler.options.nodeName }

    init(_ store: LocalRuleStore, _ installer: RuleInstaller, _ status: RuleLoadStatus, alarms: AlarmTable) {
        self.store = store
        self.installer = installer
        self.status = status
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
        if !report.isRefused {
            do throws(SinkFailure) {
                (report.changes, report.heldBack) = try install(sources, loaded, filesMayFail: false)
                report.isActive = true
            } catch { report.sinkFailure = "an action could not be started: \(error.reason)" }
        }
        report.generation = installer.generation
        if report.isActive { status.succeed() } else { status.fail(report) }
        return report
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
