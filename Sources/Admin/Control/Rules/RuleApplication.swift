import ConfigSchema
import Membership
import RuleFiles
import Sinks

/// What `sluice rules apply` would commit to a state, worked out on a copy of it.
struct RuleApplication {
    let commit: RuleCommit
    /// With `--prune`: the removal of the files of former members.
    let orphanRemovals: [RuleCommit]
    let result: RuleEditor.Applied
    /// The state after the commits.
    let outcome: MetaState

    /// - Throws: if the files are invalid, or conflict with another owner's objects.
    init(
        _ files: [RuleFileContent], _ options: RuleEditor.ApplyOptions, to state: MetaState, _ compiler: RuleCompiler
    ) throws(ControlError) {
        let given = Set(files.map(\.path))
        let defined = RuleIndex.definitions(files.map(\.source))
        let kept = state.files(of: RuleOwner.applied).filter { old in
            guard !options.prunes, !given.contains(old.path) else { return false }
            let definitions = RuleIndex.definitions([old.source])
            return definitions.isEmpty || !definitions.isSubset(of: defined)
        }
        let orphanedData = AttachedData.orphans(in: (kept + files).map(\.source))
        let all = (kept + files).filter { !orphanedData.contains($0.path) }.sorted { $0.path < $1.path }
        let sources = all.map(\.source)
        var loadOptions = compiler.loadOptions(in: state)
        loadOptions.isRestricted = options.isRestricted
        loadOptions.topicsElsewhere = PayloadObjects.claims(against: sources, in: state) {
            $0.owner != RuleOwner.applied && (!options.prunes || state.isMember($0.owner))
        }
        let (definition, problems) = try Self.check(sources, given: given, loadOptions, compiler)
        // Files that were applied earlier do not bring back objects that have been removed since.
        let objects = SubmittedRuleFiles.index(sources).filter { entry in
            guard !given.contains(entry.file) else { return true }
            guard let known = state.rules.objects[entry.id] else { return false }
            // The variables and defaults of the new files may change what an applied object says.
            return known.owner == RuleOwner.applied || known.object.hash == entry.hash
        }
        commit = RuleCommit(
            owner: RuleOwner.applied, files: all, objects: objects, expected: state.rules.number,
            takesOver: options.takesOver, by: options.by)
        let orphans = state.rules.bundles.keys.filter { options.prunes && RuleOwner.isNode($0) && !state.isMember($0) }
        orphanRemovals = orphans.sorted().map {
            RuleCommit(owner: $0, files: [], objects: [], expected: nil, by: options.by)
        }
        var trial = state
        do throws(MetaFailure) { for change in [commit] + orphanRemovals { try trial.apply(change) } } catch {
            throw ControlError(error)
        }
        outcome = trial
        let returned = trial.rules.objects.filter {
            $0.value.owner != RuleOwner.applied && state.rules.objects[$0.key]?.owner == RuleOwner.applied
        }
        result = RuleEditor.Applied(
            generation: state.rules.number, difference: .init(from: state.rules.objects, to: trial.rules.objects),
            returned: returned.sorted { $0.key < $1.key }.map(\.value),
            warnings: problems.map(\.headline) + Self.copyWarnings(definition, given: given, in: state))
    }

    /// About the archives in the given files that survive fewer lost cores than the cluster.
    private static func copyWarnings(_ definition: RuleSetDefinition, given: Set<String>, in state: MetaState)
        -> [String]
    {
        let archives = definition.actions.filter { $0.type == ArchiveSink.typeName && given.contains($0.origin.file) }
        return archives.compactMap { action in
            ArchiveSink.warning(aboutCopiesOf: action.configuration, voters: state.plannedVoters)
                .map { "\(action.origin): warning: \($0)" }
        }
    }

    /// - Returns: what the files define, and the problems that do not stop the change.
    private static func check(
        _ sources: [SourceFile], given: Set<String>, _ options: RuleFileLoader.LoadOptions, _ compiler: RuleCompiler
    ) throws(ControlError) -> (RuleSetDefinition, [ConfigProblem]) {
        var options = options
        // Files that were applied earlier may hold literal secrets.
        options.acceptsLiteralSecrets = true
        options.storedFiles = Set(sources.map(\.name)).subtracting(given)
        let loaded = RuleFileLoader.load(sources, options)
        let found = loaded.problems
        var problems =
            found.filter { given.contains($0.file) }.refusingLiteralSecrets()
            + found.filter { !given.contains($0.file) }
        for index in problems.indices where sources.count > given.count && problems[index].code == .conflict {
            let hint = problems[index].hint.map { "\($0); " } ?? ""
            problems[index].hint = hint + "--prune removes previously applied objects that are not in these files"
        }
        // An earlier file that needs a variable or file which this node lacks does not block other files. A duplicate name does.
        let unreadable = Set(
            problems.filter { [.notSet, .secretNotSet, .unreadableFile].contains($0.code) }.map(\.file)
        ).subtracting(
            given)
        let hasErrors = problems.filter {
            $0.code == .conflict || options.isRestricted || !unreadable.contains($0.file)
        }.hasErrors
        let failed = hasErrors ? [] : compiler.failedTests(sources, problems)
        guard !hasErrors, failed.isEmpty || compiler.options.testsOnLoad != .require else {
            throw ControlError(
                .rejected, "nothing was changed, the files are invalid:\n" + ProblemRenderer().render(problems + failed)
            )
        }
        return (loaded.definition, problems)
    }
}

extension RuleFileContent {
    var source: SourceFile { SourceFile(name: path, bytes: bytes) }
}
