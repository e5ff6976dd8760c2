import Cluster
import ConfigSchema
import Dispatch
import Glibc
import RuleFiles
import Sinks

/// Rules by way of the cluster: this node's files are handed in, and what is committed is compiled and put in force.
extension RuleManager {
    package static let incompleteAlarm = "rules_incomplete"
    private static let retrySeconds = 2
    /// The offer of a node that no longer reads files; it matches no files.
    private static let withdrawnOffer: UInt64 = 1

    /// Puts in force whatever the cluster has committed, from now on.
    package func followCluster() {
        store?.machine.observe { [weak self] _, change in
            guard let self, !change.isDisjoint(with: [.rules, .members]) else { return }
            loads.async { self.take(change) }
        }
    }

    private func take(_ change: MetaChange) {
        guard let store, !store.machine.isMoving else { return }
        // As it is by now: a cluster that is joined tells of all that it has ever had.
        let cluster = store.state
        guard cluster.clusterID != 0 else { return }
        // A node that has just joined hands its files in before its rules would go.
        let isNew =
            options.readsFiles && cluster.isMember(options.nodeName) && cluster.offers[options.nodeName] == nil
            && state.withLock { !$0.own.isEmpty && $0.lastFailure == nil }
        if isNew, load(through: store, again: false, installsFirst: false).isInForce { return }
        // A failed load commits nothing, so this does not loop.
        if state.withLock({ $0.hasAcceptedFiles && !$0.isOfferPending }), compareFiles(cluster).needsResubmission {
            // The load installs the newest rules, even if it refuses the files.
            if !load(through: store, again: false).isInForce { reviewDrift(store.state) }
            return
        }
        if change.contains(.rules) { install(cluster) }
        reviewDrift(cluster)
    }

    // MARK: This node's files

    /// On the queue of loads.
    /// - Parameter isReload: somebody wants what files say by now.
    func load(through store: MetaStore, again: Bool, installsFirst: Bool = true, isReload: Bool = false) -> Report {
        let before = state.withLock { $0.installs }
        var report = handIn(store, again: again, installsFirst: installsFirst)
        guard isReload, state.withLock({ $0.installs }) == before else { return report }
        // The same rules, which may ask for files that are others by now, or were not there when they were put in force.
        let anew = install(store.state, again: true)
        report.added = anew.added
        report.changed = anew.changed
        report.removed = anew.removed
        return report
    }

    private func handIn(_ store: MetaStore, again: Bool, installsFirst: Bool) -> Report {
        var report = Report(isInForce: false, problems: [], failedTests: [], generation: 0)
        // What was committed last runs first: it needs nobody's consent.
        if installsFirst { install(store.state) }
        report.generation = state.withLock { $0.generation }
        guard options.readsFiles else { return withdrawCopies(store, report) }
        let (sources, _, examined) = examineFiles()
        report = examined
        if report.isRefused {
            let failure = report.errors.first ?? ""
            state.withLock { $0.lastFailure = failure }
            raiseAlarm(report, failure)
            return report
        }
        return offer(sources, store, again, report)
    }

    /// Submits the files. Objects that differ from another owner's active version are held back.
    private func offer(_ sources: [SourceFile], _ store: MetaStore, _ again: Bool, _ before: Report) -> Report {
        var report = before
        let objects = SubmittedRuleFiles.index(sources)
        state.withLock { state in
            state.own = objects
            state.hasAcceptedFiles = true
        }
        let cluster = store.state
        let comparison = compareFiles(cluster)
        let hash = SubmittedRuleFiles.hash(sources)
        let isKnown = cluster.offers[options.nodeName] == hash
        let occasion: RuleFileComparison.Occasion = again ? .reloadCommand : isKnown ? .resubmission : .filesChanged
        let hasNothing = sources.isEmpty && cluster.rules.bundles[options.nodeName] == nil
        if !hasNothing, occasion != .resubmission || comparison.needsResubmission {
            do throws(MetaFailure) {
                try submit(sources, comparison.submission(of: objects, on: occasion), hash: hash, to: store)
            } catch { return refused(error, report) }
        }
        let heldBack = describeHeldBack(store.state)
        state.withLock { state in
            state.noteSuccess()
            state.isOfferPending = false
            state.heldBack = heldBack
        }
        let installed = install(store.state)
        report.isInForce = true
        report.heldBack = heldBack
        report.generation = installed.generation
        report.added = installed.added
        report.changed = installed.changed
        report.removed = installed.removed
        raiseAlarm(report, nil)
        reviewDrift(store.state)
        return report
    }

    /// Nil if the cluster has taken all objects of this node's files.
    private func describeHeldBack(_ cluster: MetaState) -> String? {
        let comparison = compareFiles(cluster)
        let heldBack = comparison.heldBack
        guard let first = heldBack.first.map(comparison.difference) else { return nil }
        logger.warning(
            "Objects in the rule files were held back because they differ from the active version.",
            metadata: ["rules.held_back": "\(heldBack.map(\.id).joined(separator: ","))"])
        return "\(first.reason). Next: \(first.nextStep)"
    }

    /// For a node that has changed to `rules.source: cluster`: the objects that it owns stay active, and its copies of
    /// other objects stop counting.
    private func withdrawCopies(_ store: MetaStore, _ before: Report) -> Report {
        var report = before
        let cluster = store.state
        if let bundle = cluster.rules.bundles[options.nodeName], compareFiles(cluster).current != nil {
            let owned = bundle.objects.filter { cluster.rules.objects[$0.id]?.owner == options.nodeName }
            let sources = owned.isEmpty ? [] : SubmittedRuleFiles.sources(of: bundle, in: cluster)
            do throws(MetaFailure) {
                try submit(sources, .init(objects: owned), hash: Self.withdrawnOffer, to: store)
            } catch { return refused(error, report) }
        }
        report.isInForce = true
        state.withLock { state in
            state.noteSuccess()
            state.isOfferPending = false
        }
        raiseAlarm(report, nil)
        return report
    }

    /// Replaces this node's bundle. Blocks.
    func submit(
        _ sources: [SourceFile], _ submission: RuleFileComparison.Submission, hash: UInt64, to store: MetaStore
    ) throws(MetaFailure) {
        var files = sources.map { RuleFileContent(path: $0.name, bytes: $0.bytes) }
        // The notes must not cause a refusal of files that are within the limit.
        if let notes = submission.notes.file, files.count < MetaLimits.files { files.append(notes) }
        _ = try store.applyRules(
            owner: options.nodeName, files: files, objects: submission.objects, offer: hash, time: Self.now,
            by: options.nodeName, note: "rule files")
    }

    /// Raises the alarm and retries. A conflict is retried too: it means that this node had not seen the newest rules.
    private func refused(_ failure: MetaFailure, _ before: Report) -> Report {
        var report = before
        report.refusal = failure
        let isFirst = state.withLock { state -> Bool in
            state.lastFailure = failure.description
            defer { state.isOfferPending = true }
            return !state.isOfferPending
        }
        node.alarms.activate(
            Self.rulesAlarm, details: ["generation": .integer(report.generation)],
            message:
                "the cluster has not taken this node's rule files; what was committed before stays in force: \(failure)"
        )
        if isFirst { retryLater() }
        return report
    }

    private func retryLater() {
        loads.asyncAfter(deadline: .now() + .seconds(Self.retrySeconds)) { [weak self] in
            guard let self, let store, state.withLock({ $0.isOfferPending }) else { return }
            state.withLock { $0.isOfferPending = false }
            let report = load(through: store, again: false)
            if report.isInForce {
                logger.notice(
                    "The cluster has taken this node's rule files.",
                    metadata: ["rules.generation": "\(report.generation)"])
            }
        }
    }

    private static var now: UInt64 { UInt64(max(0, time(nil))) }

    // MARK: What is committed

    /// Compiles the cluster's rules and puts them in force. What cannot run here is an alarm; the rest runs. On the queue of loads.
    /// - Parameter again: also those that are in force.
    @discardableResult
    func install(_ cluster: MetaState, again: Bool = false) -> Report {
        // One without a cluster, or in parts, is one that is being left or joined: what runs goes on.
        guard cluster.clusterID != 0, store?.machine.isMoving != true else {
            return Report(
                isInForce: true, problems: [], failedTests: [], generation: state.withLock { $0.generation })
        }
        let committed = cluster.rules
        var report = Report(
            isInForce: true, problems: [], failedTests: [], generation: Int(committed.number))
        let isSame = state.withLock { state in
            state.committed?.objects == committed.objects && state.committed?.bundles == committed.bundles
                && state.committed?.number == committed.number
        }
        guard !isSame || again, committed.number > 0 || state.withLock({ $0.installs > 0 }) else {
            state.withLock { $0.generation = Int(committed.number) }
            return report
        }
        var rules = readCommitted(cluster)
        state.withLock { state in
            do throws(SinkFailure) {
                try install(rules.loaded, &state, &report, generation: Int(committed.number)) { id, failure in
                    rules.incomplete.failures[id] = failure.reason
                }
            } catch {
                // Only a console sink can fail here.
                rules.incomplete.failures["console"] = error.reason
            }
            state.committed = committed
            state.referencedFiles = rules.files
            state.ruleGenerations = [:]
            for (id, owned) in committed.objects where id.hasPrefix("rule:") {
                state.ruleGenerations[String(id.dropFirst(5))] = Int(owned.generation)
            }
        }
        report.problems = rules.loaded.problems
        tell(rules.incomplete)
        return report
    }

    private func tell(_ incomplete: IncompleteRules) {
        let isNews = state.withLock { state in
            defer { state.incomplete = incomplete }
            return state.incomplete != incomplete
        }
        guard isNews else { return }
        let groups = [("cannot run", incomplete.failures), ("go on with what files held before", incomplete.outdated)]
            .filter { !$0.1.isEmpty }
            .map { (what: $0.0, lines: $0.1.sorted { $0.key < $1.key }.map { "\($0.key): \($0.value)" }) }
        guard !groups.isEmpty else {
            node.alarms.deactivate(Self.incompleteAlarm)
            return
        }
        let sentences = groups.map { what, lines in
            "\(lines.count) of the cluster's rules, actions or connectors \(what) on \(options.nodeName): \(lines[0])"
        }
        node.alarms.activate(
            Self.incompleteAlarm,
            details: [
                "node": .text(options.nodeName), "objects": .list(Array(groups.flatMap(\.lines).prefix(10))),
            ],
            message: sentences.joined(separator: "; ")
                + ". Next: put it right there; then, for a file, sluice ctl rules reload, for a variable a restart")
        for (what, lines) in groups {
            logger.error(
                "Some of the cluster's rules \(what) on this node.",
                metadata: ["rules.broken": "\(lines.joined(separator: "; "))"])
        }
    }
}
