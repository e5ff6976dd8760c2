package import Cluster
package import ConfigSchema
import Glibc
import RuleFiles

/// What `sluice rules apply`, `diff`, `export`, `history` and `rollback` do.
extension RuleManager {
    /// What a change would do, or has done.
    package struct Difference: Sendable, Equatable {
        package var added: [String] = []
        package var changed: [String] = []
        package var removed: [String] = []

        package var isEmpty: Bool { added.isEmpty && changed.isEmpty && removed.isEmpty }

        fileprivate init(from before: [String: UInt64], to after: [String: UInt64]) {
            added = after.keys.filter { before[$0] == nil }.sorted()
            changed = after.filter { before[$0.key].map { [hash = $0.value] in $0 != hash } ?? false }.map(\.key)
                .sorted()
            removed = before.keys.filter { after[$0] == nil }.sorted()
        }
    }

    package struct Applied: Sendable {
        package var generation: UInt64
        package var difference: Difference
        /// What the cluster gives up and a node's files have still: it runs as it stands there.
        package var returned: [OwnedRuleObject] = []
        package var problems: [ConfigProblem]
    }

    package enum ApplyFailure: Error, Sendable {
        /// The files are wrong; nothing was changed.
        case files([ConfigProblem], failedTests: [ConfigProblem])
        case cluster(MetaFailure)
    }

    package struct ApplyOptions: Sendable {
        /// Whether the files are all that the cluster owns from now on.
        package var prunes = false
        package var isTrial = false
        /// Whether rules that belong to a node's files become the cluster's.
        package var takesOver = false
        package var by = "sluice rules apply"

        package init() {}
    }

    /// Checks and tests files and makes them the cluster's own, in place of those of the same names and of those of which they define all
    /// again. Returns when it is committed and in force on this node. Blocks.
    package func apply(
        _ files: [RuleFileContent], _ options: ApplyOptions
    ) throws(ApplyFailure) -> Applied {
        let store = try required()
        let defined = RuleIndex.definitions(files.map(source))
        let change = UInt64.random(in: .min ... .max)
        var losses = 0
        var claimedAt: ContinuousClock.Instant?
        defer { if claimedAt != nil { store.precedence.release(change) } }
        while true {
            if claimedAt == nil { store.precedence.giveWay() }
            let (cluster, began) = (store.state, ContinuousClock.now)
            do throws(ApplyFailure) {
                return try apply(files, defining: defined, options, to: cluster, store)
            } catch {
                // Somebody else was faster: the same files, on top of that.
                guard case .cluster(.conflict) = error, store.state.rules.number != cluster.rules.number,
                    claimedAt.map({ .now < $0 + Self.longestRace }) ?? true
                else { throw error }
            }
            losses += 1
            let took = began.duration(to: .now)
            guard claimedAt != nil || losses >= Self.patience.losses || took >= Self.patience.time else { continue }
            claimedAt = claimedAt ?? .now
            store.precedence.claim(change, for: took * 2)
        }
    }

    /// Large files take longer to check than small ones to commit. After so many lost tries, or one so long, the others wait for a change.
    private static let patience = (losses: 3, time: Duration.seconds(1))
    /// How long it is tried again from then on.
    private static let longestRace = Duration.seconds(10)

    private func source(_ file: RuleFileContent) -> SourceFile { SourceFile(name: file.path, bytes: file.bytes) }

    private func apply(
        _ files: [RuleFileContent], defining defined: Set<String>, _ options: ApplyOptions, to cluster: MetaState,
        _ store: MetaStore
    ) throws(ApplyFailure) -> Applied {
        let given = Set(files.map(\.path))
        let kept = contents(cluster, owner: "").filter { old in
            guard !options.prunes, !given.contains(old.path) else { return false }
            let definitions = RuleIndex.definitions([source(old)])
            return definitions.isEmpty || !definitions.isSubset(of: defined)
        }
        let all = (kept + files).sorted { $0.path < $1.path }
        let sources = all.map(source)
        // What the cluster has already may hold a secret itself.
        var loadOptions = loadOptions
        loadOptions.acceptsLiteralSecrets = true
        let found = RuleFileLoader.load(sources, loadOptions).problems
        var problems =
            found.filter { given.contains($0.file) }.refusingLiteralSecrets()
            + found.filter { !given.contains($0.file) }
        for index in problems.indices where !kept.isEmpty && problems[index].code == .conflict {
            let hint = problems[index].hint.map { "\($0); " } ?? ""
            problems[index].hint = hint + "--prune removes what was applied earlier and is not in these files"
        }
        // Files that ask for a variable or a file that this node lacks are no reason against others; a name that is taken is, wherever it
        // is found.
        let unreadable = Set(problems.filter { [.notSet, .unreadableFile].contains($0.code) }.map(\.file))
            .subtracting(given)
        let hasErrors = problems.filter { $0.code == .conflict || !unreadable.contains($0.file) }.hasErrors
        let failed = hasErrors ? [] : failedTests(sources, problems)
        guard !hasErrors, failed.isEmpty || self.options.testsOnLoad != .require else {
            throw .files(problems, failedTests: failed)
        }
        // Files that were applied earlier bring nothing back that has been removed since.
        let objects = SubmittedRuleFiles.index(sources).filter { entry in
            guard !given.contains(entry.file) else { return true }
            guard let known = cluster.rules.objects[entry.id] else { return false }
            // What the cluster owns may say something else by the variables and defaults of the new files.
            return known.owner.isEmpty || known.object.hash == entry.hash
        }
        let before = cluster.rules.objects.mapValues(\.object.hash)
        // The cluster's own rules decide; tried out on a copy.
        var trial = cluster
        var staged: [RuleBundle.File] = []
        for file in all {
            let blob = BlobID(of: file.bytes)
            trial.blobs[blob] = file.bytes
            staged.append(RuleBundle.File(path: file.path, blob: blob))
        }
        let (answer, _) = trial.apply(
            .applyRules(
                RuleChange(
                    owner: "", manifest: .inline(RuleBundle(files: staged, objects: objects)), offer: 0,
                    expected: cluster.rules.number, takesOver: options.takesOver, time: 0, by: options.by, note: "")))
        if let failure = MetaFailure.of(answer) { throw .cluster(failure) }
        // Files of nodes that have left are nobody's any more.
        let orphans =
            options.prunes ? trial.rules.bundles.keys.filter { !$0.isEmpty && !trial.isMember($0) }.sorted() : []
        for owner in orphans {
            let nothing = RuleChange(
                owner: owner, manifest: .inline(RuleBundle(files: [], objects: [])), offer: 0, expected: nil,
                takesOver: false, time: 0, by: options.by, note: "")
            let (answer, _) = trial.apply(.applyRules(nothing))
            if let failure = MetaFailure.of(answer) { throw .cluster(failure) }
        }
        let difference = Difference(from: before, to: trial.rules.objects.mapValues(\.object.hash))
        let returned = trial.rules.objects.filter {
            !$0.value.owner.isEmpty && cluster.rules.objects[$0.key]?.owner.isEmpty == true
        }.sorted { $0.key < $1.key }.map(\.value)
        guard !options.isTrial else {
            return Applied(
                generation: cluster.rules.number, difference: difference, returned: returned, problems: problems)
        }
        do throws(MetaFailure) {
            var (_, generation) = try store.applyRules(
                owner: "", files: all, objects: objects, offer: 0, expected: cluster.rules.number,
                takesOver: options.takesOver, time: UInt64(max(0, time(nil))), by: options.by)
            // One of them may have come back meanwhile.
            for owner in orphans where !store.state.isMember(owner) {
                (_, generation) = try store.applyRules(
                    owner: owner, files: [], objects: [], offer: 0, time: UInt64(max(0, time(nil))), by: options.by)
            }
            loads.sync { _ = install(store.state) }
            return Applied(generation: generation, difference: difference, returned: returned, problems: problems)
        } catch { throw .cluster(error) }
    }

    private func required() throws(ApplyFailure) -> MetaStore {
        guard let store else {
            throw .cluster(
                .refused(
                    reason: "this node runs without replicated rules",
                    next:
                        "change its rule files, then sluice ctl rules reload; or write `cluster: {}` into its configuration and start it again"
                ))
        }
        return store
    }

    private func contents(_ cluster: MetaState, owner: String) -> [RuleFileContent] {
        (cluster.rules.bundles[owner]?.files ?? []).map {
            RuleFileContent(path: $0.path, bytes: cluster.bytes(of: $0) ?? [])
        }
    }

    /// All rule files in force, by owner: empty for those that the cluster owns. In this order they mean the same in one file: those without
    /// `version: 1` are in front.
    package func exported() throws(ApplyFailure) -> [(owner: String, file: RuleFileContent)] {
        let cluster = try required().state
        let files = cluster.rules.bundles.sorted { $0.key < $1.key }.flatMap { owner, bundle in
            // Several nodes may have the same files: whose they are is in force.
            let accepted = cluster.rules.accepted(of: owner)
            let files = Set(bundle.objects.filter { accepted.contains($0.id) }.map(\.file))
            return contents(cluster, owner: owner).filter { files.contains($0.path) }.map { (owner: owner, file: $0) }
        }
        let versioned = files.map { SourceFile(name: $0.file.path, bytes: $0.file.bytes).saysVersion }
        return zip(files, versioned).filter { !$1 }.map(\.0) + zip(files, versioned).filter { $1 }.map(\.0)
    }

    /// The generations that there are to go back to, the newest first, the one in force at the front.
    package func history() throws(ApplyFailure) -> [(generation: RuleGeneration, difference: Difference)] {
        let cluster = try required().state
        guard cluster.rules.number > 0 else { return [] }
        let all = cluster.history + [cluster.rules]
        return all.indices.reversed().map { index in
            let before = index > 0 ? all[index - 1].objects.mapValues(\.object.hash) : [:]
            return (all[index], Difference(from: before, to: all[index].objects.mapValues(\.object.hash)))
        }
    }

    /// Makes an earlier generation the newest. Blocks.
    package func rollBack(to number: UInt64, by: String) throws(ApplyFailure) -> Applied {
        let store = try required()
        let before = store.state.rules
        do throws(MetaFailure) {
            let (_, generation) = try store.change(
                .rollbackRules(to: number, expected: before.number, time: UInt64(max(0, time(nil))), by: by))
            loads.sync { _ = install(store.state) }
            return Applied(
                generation: generation,
                difference: Difference(
                    from: before.objects.mapValues(\.object.hash),
                    to: store.state.rules.objects.mapValues(\.object.hash)), problems: [])
        } catch { throw .cluster(error) }
    }
}
