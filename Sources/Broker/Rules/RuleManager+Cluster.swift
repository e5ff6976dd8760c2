import Cluster
import ConfigSchema
import Dispatch
import Glibc
import RuleFiles
import Sinks

/// Rules by way of the cluster: this node's files are handed in, and what is committed is compiled and put in force.
extension RuleManager {
    package static let driftAlarm = "rules_drift"
    package static let incompleteAlarm = "rules_incomplete"
    private static let retrySeconds = 2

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
        // What spoke against this node's files may be gone. Without success nothing changes, so this ends.
        let wasRefused = options.readsFiles && change.contains(.rules) && state.withLock { $0.isInConflict }
        if wasRefused {
            // That has put in force what is newest, whatever became of the files.
            if !load(through: store, again: true).isInForce { reviewDrift(store.state) }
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
        guard options.readsFiles else {
            report.isInForce = true
            state.withLock { $0.noteSuccess() }
            return report
        }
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

    private func offer(_ sources: [SourceFile], _ store: MetaStore, _ again: Bool, _ before: Report) -> Report {
        var report = before
        let objects = RuleIndex.entries(sources).map {
            RuleObject(id: $0.id, hash: $0.hash, file: $0.file, line: UInt32($0.line))
        }
        state.withLock { state in
            state.own = objects
            state.hasAcceptedFiles = true
        }
        let cluster = store.state
        let offer = Self.hash(sources)
        let isKnown = cluster.offers[options.nodeName] == offer
        let hasNothing = sources.isEmpty && cluster.rules.bundles[options.nodeName] == nil
        if !hasNothing, again || !isKnown {
            do throws(MetaFailure) {
                _ = try store.applyRules(
                    owner: options.nodeName, files: sources.map { RuleFileContent(path: $0.name, bytes: $0.bytes) },
                    objects: objects, offer: offer, time: Self.now, by: options.nodeName, note: "rule files")
            } catch {
                report.refusal = error
                refused(error, report)
                return report
            }
        }
        state.withLock { state in
            state.noteSuccess()
            state.isOfferPending = false
            state.isInConflict = false
        }
        let installed = install(store.state)
        report.isInForce = true
        report.generation = installed.generation
        report.added = installed.added
        report.changed = installed.changed
        report.removed = installed.removed
        raiseAlarm(report, nil)
        reviewDrift(store.state)
        return report
    }

    /// A conflict stays until the cluster's rules or the files change; anything else is tried again.
    private func refused(_ failure: MetaFailure, _ report: Report) {
        if case .conflict(let reason, _) = failure {
            state.withLock { state in
                state.lastFailure = reason
                state.isInConflict = true
            }
            reviewDrift(store?.state ?? MetaState())
            return
        }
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

    /// Changes with each byte of the files and their names. Never 0.
    private static func hash(_ sources: [SourceFile]) -> UInt64 {
        let hash = sources.reduce(metaHash([])) {
            metaHash($1.bytes, metaHash("\($1.name)\u{0}\($1.bytes.count)\u{0}".utf8, $0))
        }
        return max(1, hash)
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

    /// An alarm as long as this node's files say something else than what is in force.
    func reviewDrift(_ cluster: MetaState) {
        let (own, isPending) = state.withLock { ($0.own, $0.isOfferPending) }
        guard !isPending else { return }
        let differing = own.filter { cluster.rules.objects[$0.id]?.object.hash != $0.hash }
        guard let first = differing.first else {
            node.alarms.deactivate(Self.driftAlarm)
            return
        }
        let present = cluster.rules.objects[first.id]
        let handInAgain = "change the file, or hand it in again with sluice ctl rules reload"
        let (whose, next) =
            switch present?.owner {
            case nil: ("nothing of that name", handInAgain)
            case "": ("the cluster's own text", "take it out of the file, or change it with sluice rules apply")
            case options.nodeName: ("an earlier version of it, of generation \(cluster.rules.number)", handInAgain)
            case let owner?: ("that of \(owner) (\(present?.object.origin ?? ""))", "let both files say the same")
            }
        node.alarms.activate(
            Self.driftAlarm,
            details: [
                "node": .text(options.nodeName), "file": .text(first.origin), "hash": .text(metaHex(first.hash)),
                "in_force": .text(present.map { metaHex($0.object.hash) } ?? "none"),
                "objects": .list(Array(differing.map(\.id).prefix(10))),
            ],
            message:
                "\(first.id) in \(first.origin) on \(options.nodeName) is not what is in force: \(whose). Next: \(next)"
        )
    }
}
