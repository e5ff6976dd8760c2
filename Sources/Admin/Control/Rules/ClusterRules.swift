import Broker
import Buffers
import ConfigSchema
import Glibc
import Logging
import Membership
import Mesh
import Problems
import RowQueue
import RuleSets
import Synchronization

/// The rules of a cluster member: it submits its files to the Raft log, and runs whatever is committed there. [ADR-0010]
final class ClusterRules: RuleSource {
    private struct State {
        var installed: (rules: RuleGeneration, hasStateDefaults: Bool)?
        /// The objects in this node's files, as last read without errors.
        var own: [RuleObject] = []
        /// The hash of those files.
        var ownHash: UInt64?
        var isRetryScheduled = false
        /// The members' committed bundles, indexed.
        var submitted: [RuleBundle: SubmittedRuleFiles] = [:]
        /// What the node stored while it had no cluster, until that is imported.
        var standalone: MetaState?
    }

    /// The hash submitted by a node that no longer reads files; it matches no files.
    private static let withdrawnOffer: UInt64 = 1
    /// Of a submission that other changes overtake. Further attempts come after a pause, with an alarm.
    private static let maxAttempts = 8

    private let meta: MetaStore
    private let installer: RuleInstaller
    private let status: RuleLoadStatus
    private let record: RuleFileRecord
    private let follower: StateFollower
    private let alarms: AlarmTable
    private let logger: Logger
    private let current: Mutex<State>
    /// A new replicant has a minute to join before its rule files raise an alarm.
    private let joinDeadline: Int64
    private var options: RuleDeployment.Options { installer.compiler.options }

    init(
        _ store: MetaStore, local: LocalRuleStore, _ installer: RuleInstaller, _ status: RuleLoadStatus,
        _ record: RuleFileRecord, _ follower: StateFollower, alarms: AlarmTable, logger: Logger
    ) {
        meta = store
        self.installer = installer
        self.status = status
        self.record = record
        self.follower = follower
        self.alarms = alarms
        self.logger = logger
        joinDeadline = follower.runtime.now + 60_000
        current = Mutex(State(standalone: local.state.rules.bundles.isEmpty ? nil : local.state))
    }

    var store: any RuleStore { meta }
    var state: MetaState { meta.state }

    func follow() { follower.follow(.rules) { [weak self] in self?.take($0) } }

    func load(again: Bool) -> RuleLoadReport {
        awaitImport()
        let before = installer.active.installCount
        var report = submitFiles(again: again)
        // The same rules are compiled again, because the files that they refer to may have changed.
        if installer.active.installCount == before { report.changes = install(meta.state, again: true) }
        return report
    }

    func installCommitted() { install(meta.state) }

    private func take(_ cluster: MetaState) {
        guard !meta.machine.isMoving else { return }
        importStandaloneRules(into: cluster)
        let isRetryScheduled = current.withLock { $0.isRetryScheduled }
        // A node that has just joined submits its files first, so that its rules keep running.
        if awaitsSubmission(in: cluster), submitFiles(again: false, installsFirst: false).isActive { return }
        // A failed load commits nothing, so this does not loop.
        if status.hasHadValidFiles, !isRetryScheduled, compareFiles(cluster).needsResubmission {
            if !submitFiles(again: false).isActive { reviewDrift() }
            return
        }
        install(meta.state)
        reviewDrift()
    }

    /// Whether the cluster has none of this node's files, or has files under its name that this installation lacks.
    private func awaitsSubmission(in cluster: MetaState) -> Bool {
        let (own, hash) = current.withLock { ($0.own, $0.ownHash) }
        let offer = cluster.offers[options.nodeName]
        guard let hash, offer != hash, cluster.isMember(options.nodeName), !status.hasFailed else { return false }
        if own.isEmpty { return cluster.rules.bundles[options.nodeName] != nil }
        return offer.map { !record.hasHad($0) } ?? true
    }

    /// Activates the committed rules. Objects that cannot run here raise an alarm; the others run.
    /// - Parameter again: whether to compile them even if they are active.
    @discardableResult
    private func install(_ cluster: MetaState, again: Bool = false) -> ActiveRules.Changes {
        // While the node leaves or joins a cluster, the active rules keep running.
        guard cluster.clusterID != 0, !meta.machine.isMoving else { return ActiveRules.Changes() }
        let committed = cluster.rules
        let wanted = (rules: committed, hasStateDefaults: cluster.hasStateDefaults)
        let isSame = current.withLock { $0.installed }.map { $0 == wanted } ?? false
        guard !isSame || again, committed.number > 0 || installer.active.installCount > 0 else {
            return ActiveRules.Changes()
        }
        current.withLock { $0.installed = wanted }
        do throws(SinkFailure) {
            return try installer.install(installer.compile(cluster), as: committed, in: cluster.clusterID) { _ in true }
        } catch {
            installer.report(error)
            return ActiveRules.Changes()
        }
    }

    // MARK: This node's files

    private func submitFiles(again: Bool, installsFirst: Bool = true) -> RuleLoadReport {
        // The committed rules run first, since they need no quorum.
        if installsFirst { install(meta.state) }
        guard options.readsFiles else { return withdrawCopies() }
        var (sources, _, report) = installer.compiler.examineFiles(in: meta.state)
        report.generation = installer.generation
        guard !report.isRefused else {
            status.fail(report)
            return report
        }
        do throws(MetaFailure) { try submit(sources, again: again) } catch { return refused(error, report) }
        report.heldBack = describeHeldBack()
        status.note(heldBack: report.heldBack)
        report.changes = install(meta.state)
        succeed(&report)
        reviewDrift()
        return report
    }

    private func submit(_ sources: [SourceFile], again: Bool) throws(MetaFailure) {
        let objects = SubmittedRuleFiles.index(sources)
        let hash = SubmittedRuleFiles.hash(sources)
        current.withLock { state in
            state.own = objects
            state.ownHash = hash
        }
        status.noteValidFiles()
        let before = meta.state
        // The cluster forgets a core node's offer when its data directory is replaced.
        let offer = before.offers[options.nodeName]
        record.note(sources, submitted: offer, isOwn: before.members[options.nodeName]?.role == .core)
        func releaseCopies() throws(MetaFailure) {
            for release in OrphanedRules.releasing(to: options.nodeName, from: before.rules.objects, in: meta.state) {
                _ = try meta.commit(release)
            }
        }
        for attempt in 1... {
            let generation = meta.state.rules.number
            do throws(MetaFailure) {
                try releaseCopies()
                try submit(sources, objects, hash: hash, to: meta.state, again: again)
                try releaseCopies()
                break
            } catch {
                guard case .conflict = error, attempt < Self.maxAttempts,
                    meta.state.rules.number != generation
                else { throw error }
            }
        }
        let after = meta.state
        record.note(accepted: objects.filter(after.isActive), heldBack: objects.filter { !after.isActive($0) })
        let earlier = before.rules.bundles[options.nodeName]?.objects.filter(before.isActive) ?? []
        installer.warn(ofRemoved: earlier.map(\.id).filter { after.rules.objects[$0] == nil }, from: sources)
    }

    /// Objects that differ from another owner's active version are held back. Committed files that this installation
    /// never had stay active. [ADR-0063]
    private func submit(
        _ sources: [SourceFile], _ objects: [RuleObject], hash: UInt64, to cluster: MetaState, again: Bool
    ) throws(MetaFailure) {
        let comparison = compareFiles(cluster)
        let offer = cluster.offers[options.nodeName].flatMap { $0 == Self.withdrawnOffer ? nil : $0 }
        let occasion: RuleFileComparison.Occasion =
            again ? .reloadCommand : offer == hash ? .resubmission : .filesChanged
        let hasNothing = sources.isEmpty && cluster.rules.bundles[options.nodeName] == nil
        guard !hasNothing, occasion != .resubmission || comparison.needsResubmission else { return }
        // The committed files differ from the offered ones after a rollback.
        let known = [offer, comparison.previous?.hash].compactMap { $0 }
        let areNew = known.first.map { !record.hasHad($0) } ?? !record.hasSeenChange
        var submission = comparison.submission(
            of: objects, on: occasion, areNew: areNew, unfamiliar: record.unfamiliar(among: objects))
        guard known.isEmpty || !known.allSatisfy(record.hasHad) else {
            return try commit(sources, submission, hash: hash)
        }
        submission.notes.removed = []
        if let orphans = OrphanedRules.preserving(of: options.nodeName, before: submission.objects, in: cluster) {
            _ = try meta.commit(orphans)
            logger.warning(
                "This node lacks rule files that the cluster has from it. Their rules stay active; sluice rules export --to FOLDER writes the files back.",
                metadata: ["rules.files": "\(Set(orphans.objects.map(\.file)).sorted().joined(separator: ","))"])
        }
        // A new node may still be catching up, and so may not know what it would replace.
        try commit(sources, submission, hash: hash, expected: cluster.rules.number)
    }

    /// For a node that has changed to `rules.source: cluster`: the objects that it owns stay active, and its copies of
    /// other objects stop counting.
    private func withdrawCopies() -> RuleLoadReport {
        var report = RuleLoadReport(generation: installer.generation)
        let cluster = meta.state
        if let bundle = cluster.rules.bundles[options.nodeName], compareFiles(cluster).current != nil {
            let owned = bundle.objects.filter { cluster.rules.objects[$0.id]?.owner == options.nodeName }
            let sources = owned.isEmpty ? [] : SubmittedRuleFiles.sources(of: bundle, in: cluster)
            do throws(MetaFailure) { try commit(sources, .init(objects: owned), hash: Self.withdrawnOffer) } catch {
                return refused(error, report)
            }
        }
        succeed(&report)
        return report
    }

    /// Replaces this node's bundle. Blocks.
    private func commit(
        _ sources: [SourceFile], _ submission: RuleFileComparison.Submission, hash: UInt64, expected: UInt64? = nil
    ) throws(MetaFailure) {
        let files = submission.notes.added(to: sources.map { RuleFileContent(path: $0.name, bytes: $0.bytes) })
        _ = try meta.applyRules(
            owner: options.nodeName, files: files, objects: submission.objects, offer: hash, expected: expected,
            time: follower.runtime.unixSeconds, by: options.nodeName, note: "rule files")
    }

    private func succeed(_ report: inout RuleLoadReport) {
        report.isActive = true
        report.generation = installer.generation
        current.withLock { $0.isRetryScheduled = false }
        status.succeed()
    }

    /// Raises the alarm and retries. A conflict is retried too: it means that this node had not seen the newest rules.
    private func refused(_ failure: MetaFailure, _ report: RuleLoadReport) -> RuleLoadReport {
        var report = report
        report.refusal = failure
        let awaitsJoin = failure == .notJoined && follower.runtime.now < joinDeadline
        status.fail(inCluster: failure, generation: report.generation, raisesAlarm: !awaitsJoin)
        guard setRetryScheduled(true) else { return report }
        follower.schedule(after: .seconds(2)) { [weak self] in
            guard let self, setRetryScheduled(false), case let report = submitFiles(again: false), report.isActive
            else { return }
            logger.notice(
                "The cluster has accepted this node's rule files.",
                metadata: ["rules.generation": "\(report.generation)"])
        }
        return report
    }

    /// - Returns: whether the value changed.
    private func setRetryScheduled(_ value: Bool) -> Bool {
        current.withLock { state in
            defer { state.isRetryScheduled = value }
            return state.isRetryScheduled != value
        }
    }

    /// So that no client is accepted, and no other cluster is joined, before the rules that were applied without a cluster run.
    private func awaitImport() {
        guard current.withLock({ $0.standalone != nil }) else { return }
        do throws(ControlError) { try follower.requireCluster() } catch {
            logger.warning(
                "The rules that were applied without a cluster are not active yet.", metadata: ["error": "\(error)"])
        }
        importStandaloneRules(into: meta.state)
    }

    /// A standalone node that gets a `cluster` section brings its applied and API-made rules into the cluster that it founds.
    private func importStandaloneRules(into cluster: MetaState) {
        guard let local = current.withLock({ $0.standalone }), cluster.isMember(options.nodeName) else { return }
        let path = LocalRuleStore.path(in: options.sinks.dataDirectory)
        current.withLock { $0.standalone = nil }
        // A seed is meant only for a new cluster.
        let isSeed = local.rules.by == RuleCommit.seedAuthor
        do {
            for (owner, bundle) in local.rules.bundles where cluster.rules.bundles[owner] != bundle {
                guard cluster.members.count == 1, cluster.rules.bundles[owner] == nil else {
                    // Without its objects, the cluster may have been founded while the seed could not be committed.
                    if isSeed, cluster.rules.bundles[owner] != nil { continue }
                    throw ControlError(.conflict, "the cluster has other members or applied rules of its own")
                }
                let objects = bundle.objects.filter { local.rules.objects[$0.id]?.owner == owner }
                _ = try meta.commit(
                    RuleCommit(
                        owner: owner, files: local.files(of: owner), objects: objects, expected: nil, takesOver: true,
                        by: isSeed ? RuleCommit.seedAuthor : options.nodeName))
            }
            guard rename(path, LocalRuleStore.importedPath(in: options.sinks.dataDirectory)) == 0 else {
                throw ControlError(.failed, String(cString: strerror(errno)))
            }
            try WholeFile.syncFolder(of: path)
        } catch {
            logger.warning(
                "The rules that were applied without a cluster could not be imported. Export them by starting without the cluster section, or delete the file.",
                metadata: ["rules.file": "\(path)", "error": "\(error)"])
        }
    }

    // MARK: Drift

    func acceptRemovals() throws(MetaFailure) {
        let cluster = meta.state
        let comparison = compareFiles(cluster)
        guard let bundle = cluster.rules.bundles[options.nodeName], let files = comparison.current,
            !files.notes.removed.isEmpty
        else { return }
        defer { reviewDrift() }
        var submission = comparison.submission(of: files.objects.values.sorted { $0.id < $1.id }, on: .resubmission)
        submission.notes.removed = []
        try commit(SubmittedRuleFiles.sources(of: bundle, in: cluster), submission, hash: files.hash)
    }

    /// Indexes only the bundles that have changed since the last call.
    private func compareFiles(_ cluster: MetaState) -> RuleFileComparison {
        let cached = current.withLock { $0.submitted }
        var byBundle: [RuleBundle: SubmittedRuleFiles] = [:]
        var byNode: [String: SubmittedRuleFiles] = [:]
        for (owner, bundle) in cluster.rules.bundles where owner == options.nodeName || cluster.isMember(owner) {
            let files = byBundle[bundle] ?? cached[bundle] ?? SubmittedRuleFiles(bundle, in: cluster)
            byBundle[bundle] = files
            byNode[owner] = files
        }
        current.withLock { $0.submitted = byBundle }
        return RuleFileComparison(node: options.nodeName, cluster: cluster, submitted: byNode)
    }

    private func reviewDrift() {
        let (own, isRetryScheduled) = current.withLock { ($0.own, $0.isRetryScheduled) }
        guard options.readsFiles, !isRetryScheduled else { return }
        let drift = compareFiles(meta.state).drift(of: own)
        if let first = drift.first {
            first.raise(in: alarms, among: drift.map(\.object.id))
        } else {
            alarms.deactivate(Alarms.rules.drift.id)
        }
    }

    /// Nil if the cluster has accepted all objects of this node's files.
    private func describeHeldBack() -> String? {
        let comparison = compareFiles(meta.state)
        let heldBack = comparison.heldBack
        guard let first = heldBack.first.map(comparison.difference) else { return nil }
        logger.warning(
            "Objects in the rule files were held back because they differ from the active version.",
            metadata: ["rules.held_back": "\(heldBack.map(\.id).joined(separator: ","))"])
        return "\(first.reason). Next: \(first.nextStep)"
    }
}
