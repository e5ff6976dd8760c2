import Buffers
import ConfigSchema
package import Membership
import Mesh
package import RowQueue
import RuleEngine
import RuleFiles
import Synchronization

/// Changes the stored rules: `rules apply`, `rules rollback` and the API's objects. Changes block until they are
/// committed and active on this node.
package final class RuleEditor: Sendable {
    package struct Difference: ControlMessage, Equatable {
        package var added: [String]
        package var changed: [String]
        package var removed: [String]

        init(from before: [String: OwnedRuleObject], to after: [String: OwnedRuleObject]) {
            added = after.keys.filter { before[$0] == nil }.sorted()
            changed = after.filter { id, new in before[id].map { $0.object.hash != new.object.hash } ?? false }.keys
                .sorted()
            removed = before.keys.filter { after[$0] == nil }.sorted()
        }
    }

    package struct Applied: Sendable {
        package var generation: UInt64
        package var difference: Difference
        /// Objects that the applied files give up and a node's files still define; they run as written there.
        package var returned: [OwnedRuleObject] = []
        package var warnings: [String] = []
        package var backlog: [BacklogChange] = []
    }

    package struct ApplyOptions: Sendable {
        /// Whether to remove the applied files that are not given.
        package var prunes = false
        package var isDryRun = false
        /// Whether to take objects from other owners.
        package var takesOver = false
        /// Whether the files come from a caller without access to the host.
        package var isRestricted = false
        package var by = "sluice rules apply"
    }

    /// Large files take longer to check than small ones take to commit. After so many lost races, or one so slow,
    /// other changes wait for this one.
    private static let precedenceAfter = (losses: 3, milliseconds: Int64(1000))
    /// Milliseconds for which it keeps retrying from then on.
    private static let maxRace: Int64 = 10_000

    private let source: any RuleSource
    private let installer: RuleInstaller
    private let compiler: RuleCompiler
    private let follower: StateFollower
    private let apiEdits: any TaskQueue
    private let cachedCatalog = Mutex<RuleCatalog?>(nil)

    init(_ source: any RuleSource, installer: RuleInstaller, follower: StateFollower) {
        self.source = source
        self.installer = installer
        compiler = installer.compiler
        self.follower = follower
        apiEdits = follower.runtime.makeQueue("rule-edits")
    }

    /// All objects with their owners and files.
    var state: MetaState { source.state }

    /// Every active object as it is written.
    var catalog: RuleCatalog {
        let state = source.state
        return cachedCatalog.withLock { cached in
            let catalog = RuleCatalog(state, reusing: cached)
            cached = catalog
            return catalog
        }
    }

    /// Checks and tests files, and stores them in place of the applied files with the same names or the same objects.
    package func apply(_ files: [RuleFileContent], _ options: ApplyOptions) throws(ControlError) -> Applied {
        try retrying { state throws(ControlError) in
            let plan = try RuleApplication(files, options, to: state, compiler)
            var applied = plan.result
            applied.backlog = installer.active.preview { installer.compile(plan.outcome).loaded }
            guard !options.isDryRun else { return applied }
            applied.generation = try commit(plan.commit)
            // A former member may have come back meanwhile.
            for removal in plan.orphanRemovals where !source.state.isMember(removal.owner) {
                applied.generation = try commit(removal)
            }
            return applied
        }
    }

    /// Changes the API's objects in one commit.
    /// - Parameter edit: called again if another change was committed first.
    func editAPIObjects(by: String, _ edit: (inout ObjectEditor) throws(ControlError) -> Void) throws(ControlError) {
        try follower.requireCluster()
        try apiEdits.sync {
            Result { () throws(ControlError) in
                try retrying { state throws(ControlError) in _ = try commit(apiCommit(to: state, by: by, edit)) }
            }
        }.get()
    }

    /// Checks a change of the API's objects, and commits nothing.
    /// - Returns: what it would do to queued rows.
    func planAPIEdit(_ edit: (inout ObjectEditor) throws(ControlError) -> Void) throws(ControlError) -> [BacklogChange]
    {
        var state = source.state
        let change = try apiCommit(to: state, by: "", edit)
        do throws(MetaFailure) { try state.apply(change) } catch { throw ControlError(error) }
        return installer.active.preview { installer.compile(state).loaded }
    }

    /// Only checks it.
    func checkAPIEdit(_ edit: (inout ObjectEditor) throws(ControlError) -> Void) throws(ControlError) {
        _ = try apiCommit(to: source.state, by: "", edit)
    }

    private func apiCommit(to state: MetaState, by: String, _ edit: (inout ObjectEditor) throws(ControlError) -> Void)
        throws(ControlError) -> RuleCommit
    {
        let before = APIRuleSet(RuleCatalog(state, reusing: cachedCatalog.withLock { $0 }))
        var editor = ObjectEditor(before)
        try edit(&editor)
        let objects = try editor.objects.check(against: before, apiOptions(in: state))
        return RuleCommit(
            owner: RuleOwner.api, files: editor.objects.files, objects: objects, expected: state.rules.number, by: by)
    }

    /// Objects of the API may use all active tables, schemas and payload declarations.
    private func apiOptions(in state: MetaState) -> RuleFileLoader.LoadOptions {
        var options = compiler.loadOptions(in: state)
        options.useResources(of: installer.definitions)
        return options
    }

    /// Compiles a draft as if it were the API's only object.
    func compile(drafts: [RuleObjectDocument]) throws(ControlError) -> RuleSetDefinition {
        try APIRuleSet.compile(drafts, apiOptions(in: source.state))
    }

    /// The same, with its problems, and with placeholders for secrets, since a preview shows what it renders.
    /// - Parameter actions: the ids of the existing actions that it may name.
    func load(draft: RuleObjectDocument, actions: Set<String>) -> LoadedRules {
        var options = apiOptions(in: source.state)
        options.secrets = .placeholders(except: [:])
        options.externalActions = actions.union(installer.definitions.sources.map { "source:\($0.id)" })
        return APIRuleSet.load([draft], options)
    }

    /// By secret, what refers to it.
    var secretUsers: [String: [String]] { SecretResolver.users(in: source.state) }

    /// - Throws: if the node has no cluster yet, or if the value would stop an object that runs on this node.
    func checkSecret(_ name: String, value: String) throws(ControlError) {
        try follower.requireCluster()
        let state = source.state
        guard case .stored(var values) = compiler.secrets(in: state), secretUsers[name] != nil else { return }
        values[name] = value
        let before = installer.compile(state).loaded.broken
        let after = compiler.compileCommitted(state, known: [:], secrets: .stored(values)).loaded.broken
        let errors = after.filter { before[$0.key] == nil }.sorted { $0.key < $1.key }.flatMap(\.value)
        guard let error = errors.first else { return }
        throw ControlError(
            .rejected, "nothing was changed, the value is invalid where it is used: \(APIRuleSet.line(error))")
    }

    /// The active rule files; the API's objects are one file, without secrets. Lower versions come first, since
    /// a version applies to the documents after it when all are concatenated.
    package func exported() -> [(owner: String, file: RuleFileContent)] {
        let state = source.state
        var files = state.rules.bundles.filter { $0.key != RuleOwner.api }.sorted { $0.key < $1.key }.flatMap {
            owner, bundle in
            // Several nodes may have the same file; only the owner's copy counts.
            let accepted = state.rules.accepted(of: owner)
            let paths = Set(bundle.objects.filter { accepted.contains($0.id) }.map(\.file))
            let files = state.files(of: owner)
            let data = AttachedData.parts(in: files.map(\.source), of: accepted.contains)
            return files.filter { paths.contains($0.path) || data.contains($0.path) }.map { (owner: owner, file: $0) }
        }
        if let file = APIRuleSet(catalog).exported { files.append((RuleOwner.api, file)) }
        return files.map { ($0, $0.file.source.ruleVersion) }.sorted { $0.1 < $1.1 }.map(\.0)
    }

    /// The stored generations, the active one first.
    package func history() -> [(generation: RuleGeneration, difference: Difference)] {
        let state = source.store.state
        guard state.rules.number > 0 else { return [] }
        let all = state.history + [state.rules]
        return all.indices.reversed().map {
            (all[$0], Difference(from: $0 > 0 ? all[$0 - 1].objects : [:], to: all[$0].objects))
        }
    }

    /// Makes an earlier generation the newest.
    package func rollBack(to number: UInt64, by: String) throws(ControlError) -> Applied {
        let before = source.store.state.rules
        let installs = installer.active.installCount
        let generation = try stored { store throws(MetaFailure) in
            try store.rollBack(to: number, expected: before.number, by: by)
        }
        return Applied(
            generation: generation, difference: Difference(from: before.objects, to: source.store.state.rules.objects),
            backlog: installer.active.backlogChanges(since: installs))
    }

    private func commit(_ commit: RuleCommit) throws(ControlError) -> UInt64 {
        try stored { store throws(MetaFailure) in try store.commit(commit) }
    }

    private func stored(_ change: (any RuleStore) throws(MetaFailure) -> UInt64) throws(ControlError) -> UInt64 {
        do throws(MetaFailure) {
            let generation = try change(source.store)
            follower.sync { source.installCommitted() }
            return generation
        } catch { throw ControlError(error) }
    }

    /// Repeats a change on the newest state for as long as it loses the race against other changes.
    private func retrying<Value>(_ change: (MetaState) throws(ControlError) -> Value) throws(ControlError) -> Value {
        let runtime = follower.runtime
        let (precedence, id) = (source.store.precedence, runtime.random())
        var losses = 0
        var claimedAt: Int64?
        defer { if claimedAt != nil { precedence.release(id) } }
        while true {
            if claimedAt == nil { precedence.giveWay() }
            let (state, began) = (source.state, runtime.now)
            do throws(ControlError) { return try change(state) } catch {
                guard error.kind == .conflict, source.store.state.rules.number != state.rules.number,
                    claimedAt.map({ runtime.now < $0 + Self.maxRace }) ?? true
                else { throw error }
            }
            losses += 1
            let took = runtime.now - began
            guard claimedAt != nil || losses >= Self.precedenceAfter.losses || took >= Self.precedenceAfter.milliseconds
            else {
                continue
            }
            claimedAt = claimedAt ?? runtime.now
            precedence.claim(id, for: .milliseconds(took * 2))
        }
    }
}
