import RuleEngine
import RuleFiles
import Sinks

/// Puts checked rules in force, with the sinks that they use.
extension RuleManager {
    /// - Parameters:
    ///   - generation: as the cluster counts; nil counts on.
    ///   - failures: told of sinks that could not be started; without it the first one is thrown, and nothing has changed.
    func install(
        _ loaded: LoadedRules, _ state: inout State, _ report: inout Report, generation: Int? = nil,
        failures: ((String, SinkFailure) -> Void)? = nil
    ) throws(SinkFailure) {
        let sinks = try startSinks(loaded.definition, state, failures)
        let runningRules = Dictionary(state.rules.map { ($0.id, $0) }) { first, _ in first }
        let disabled = Set(loaded.definition.actions.lazy.filter { !$0.isEnabled }.map(\.id))
        var rules: [InstalledRule] = []
        for definition in loaded.definition.rules {
            let content = contentHash(definition, sinks, disabled)
            let running = runningRules[definition.id]
            if let running {
                if running.contentHash == content {
                    rules.append(running)
                    continue
                }
                report.changed.append(definition.id)
            } else {
                report.added.append(definition.id)
            }
            rules.append(
                makeRule(definition, sinks, disabled, running, content: content, generation: state.installs + 1))
        }
        let kept = Set(rules.map(\.id))
        report.removed = state.rules.map(\.id).filter { !kept.contains($0) }
        let gone = state.sinks.filter { id, sink in sinks[id]?.worker !== sink.worker }
        let started = sinks.filter { id, sink in state.sinks[id]?.worker !== sink.worker }
        let deadline = ContinuousClock.now + options.removalDrain
        let returned = bequeath(gone, state.retired, to: started, until: deadline)
        node.install(RuleSnapshot(rules: rules))
        state.sinks = sinks
        state.rules = rules
        state.files = loaded.files
        state.installs += 1
        state.generation = generation ?? state.generation + 1
        report.generation = state.generation
        report.isInForce = true
        for sink in gone.values { sink.watch.end() }
        state.retired =
            state.retired.filter { $0.sink.worker.status().state != .stopped } + gone.map { (id: $0, sink: $1) }
        // Also those that an earlier change has removed.
        let displaced = state.retired.filter { $0.sink.worker.lacksSuccessor && sinks[$0.id] != nil }.map(\.sink.worker)
        if !displaced.isEmpty { node.whenInstalled { for worker in displaced { worker.giveUpName() } } }
        let wanted = gone.filter {
            $0.value.worker.lacksSuccessor && sinks[$0.key] == nil && Self.wants($0.key, loaded)
        }
        retire(gone.values.map(\.worker) + returned, keeping: wanted.values.map(\.worker), until: deadline)
    }

    /// Whether the rules have that sink, though it may not be able to run on this node.
    private static func wants(_ id: String, _ loaded: LoadedRules) -> Bool {
        let rule = id.lastIndex(of: "~").map { "rule" + id[..<$0].drop { $0 != ":" } }
        return loaded.broken[id] != nil || rule.flatMap { loaded.broken[$0] } != nil
            || loaded.definition.actions.contains { $0.id == id && $0.isEnabled }
    }

    /// Has sinks that were started take the place of those that end, and of those that were removed a moment ago: a file may have been moved
    /// away and back.
    /// - Returns: those of the latter that somebody follows now.
    private func bequeath(
        _ gone: [String: RunningSink], _ retired: [(id: String, sink: RunningSink)], to started: [String: RunningSink],
        until deadline: ContinuousClock.Instant
    ) -> [SinkWorker] {
        let pairs = Self.successors(of: gone, among: started)
        for (old, new) in pairs { new.worker.succeed(old.worker, until: deadline) }
        let taken = Set(pairs.map { ObjectIdentifier($0.new.worker) })
        let free = started.filter { !taken.contains(ObjectIdentifier($0.value.worker)) }
        let orphans = retired.filter { $0.sink.worker.lacksSuccessor }.map { ($0.id, $0.sink) }
        return Self.successors(of: Dictionary(orphans) { $1 }, among: free).compactMap { old, new in
            new.worker.succeed(old.worker, until: deadline) ? old.worker : nil
        }
    }

    /// Which of the sinks that were started takes the place of one that ends: the one of its name, whatever has changed in it. Sinks that
    /// stand in a rule are named by their place, so one that does the same in another place of the rule comes first.
    private static func successors(
        of gone: [String: RunningSink], among started: [String: RunningSink]
    ) -> [(old: RunningSink, new: RunningSink)] {
        func rule(_ id: String) -> Substring? { id.lastIndex(of: "~").map { id[..<$0] } }
        var free = started
        var pairs: [(old: RunningSink, new: RunningSink)] = []
        var left: [String: RunningSink] = [:]
        for (id, old) in gone.sorted(by: { $0.key < $1.key }) {
            let same = free.first { rule(id) != nil && rule($0.key) == rule(id) && $0.value.content == old.content }
            if let same {
                pairs.append((old, same.value))
                free[same.key] = nil
            } else {
                left[id] = old
            }
        }
        for (id, old) in left {
            guard let new = free.removeValue(forKey: id) else { continue }
            pairs.append((old, new))
            left[id] = nil
        }
        // Those of a rule that has another name now.
        for (_, old) in left.sorted(by: { $0.key < $1.key }) {
            guard let same = free.first(where: { $0.value.content == old.content }) else { continue }
            pairs.append((old, same.value))
            free[same.key] = nil
        }
        return pairs
    }

    /// The sinks of a definition: those that run and have not changed, the others started. All or none.
    private func startSinks(
        _ definition: RuleSetDefinition, _ state: State, _ failures: ((String, SinkFailure) -> Void)?
    ) throws(SinkFailure) -> [String: RunningSink] {
        var sinks: [String: RunningSink] = [:]
        var started: [RunningSink] = []
        do throws(SinkFailure) {
            for action in definition.actions where action.isEnabled {
                if let running = state.sinks[action.id], running.content == action.content.hash {
                    sinks[action.id] = running
                    continue
                }
                do throws(SinkFailure) {
                    let sink = try start(
                        try action.sinkDefinition(
                            dataDirectory: options.dataDirectory, stores: options.storesRows),
                        content: action.content.hash)
                    started.append(sink)
                    sinks[action.id] = sink
                } catch {
                    guard let failures else { throw SinkFailure("\(action.id): \(error.reason)") }
                    failures(action.id, error)
                }
            }
            for rule in definition.rules {
                for use in rule.actions {
                    guard case .console = use.kind else { continue }
                    let running = state.sinks[use.name]
                    if let running {
                        sinks[use.name] = running
                        continue
                    }
                    let sink = try start(.console(use.name), content: "console")
                    started.append(sink)
                    sinks[use.name] = sink
                }
            }
        } catch {
            for sink in started {
                sink.watch.end()
                sink.worker.beginDrain(until: .now, keepsStored: true)
            }
            throw error
        }
        return sinks
    }

    private func start(_ definition: SinkDefinition, content: String) throws(SinkFailure) -> RunningSink {
        let watch = sinkAlarms.watch("\(definition.type):\(definition.name)")
        var definition = definition
        definition.stateObserver = { watch.changed(to: $0) }
        definition.troubleObserver = { watch.changed(to: $0) }
        do throws(SinkFailure) {
            return RunningSink(worker: try runtime.start(definition), content: content, watch: watch)
        } catch {
            watch.end()
            throw error
        }
    }

    /// Changes with the rule and with each sink that it uses.
    private func contentHash(
        _ definition: RuleDefinition, _ sinks: [String: RunningSink], _ disabled: Set<String>
    ) -> String {
        var ids = definition.actions.compactMap { use in if case .action(let id) = use.kind { id } else { nil } }
        for handling in definition.actions.map(\.onError) + [definition.onError] {
            if case .deadLetter(let id) = handling { ids.append(id) }
        }
        return ids.reduce(definition.content.hash) { $0 + (disabled.contains($1) ? "off" : sinks[$1]?.content ?? "") }
    }

    private func makeRule(
        _ definition: RuleDefinition, _ sinks: [String: RunningSink], _ disabled: Set<String>,
        _ running: InstalledRule?, content: String, generation: Int
    ) -> InstalledRule {
        func use(_ worker: SinkWorker, _ place: Int) -> RuleUse {
            worker.use(
                ruleID: definition.id, undefinedAs: definition.undefinedAs,
                payloadEncoding: definition.payloadEncoding, place: place, generation: generation)
        }
        var actions: [InstalledAction] = []
        var letters: [InstalledDeadLetter?] = []
        for (place, item) in definition.actions.enumerated() {
            let action: InstalledAction
            switch item.kind {
            case .republish(let arguments):
                action = .republish(RepublishAction(arguments, ruleID: definition.id), name: item.name)
            case .action(let id):
                guard !disabled.contains(id) else {
                    actions.append(.disabled(name: item.name))
                    letters.append(nil)
                    continue
                }
                action =
                    sinks[id].map { .sink($0.worker, use: use($0.worker, place), name: item.name) }
                    ?? .missing(name: item.name)
            case .console:
                guard let sink = sinks[item.name] else { continue }
                action = .sink(sink.worker, use: use(sink.worker, place), name: item.name)
            }
            actions.append(item.when.map { .guarded($0, action) } ?? action)
            letters.append(deadLetter(item.onError, definition, sinks, place: -2 - place, generation))
        }
        return InstalledRule(
            definition, actions: actions, gate: gate(definition, running),
            deadLetter: deadLetter(definition.onError, definition, sinks, place: -1, generation),
            actionLetters: letters, contentHash: content)
    }

    /// What the running rule remembers stays as long as its rows and its options mean the same.
    private func gate(_ definition: RuleDefinition, _ running: InstalledRule?) -> RowGate? {
        guard let settings = definition.gate else { return nil }
        if let running, let gate = running.gate, gate.settings == settings, running.sql == definition.sql {
            return gate
        }
        return RowGate(settings)
    }

    private func deadLetter(
        _ handling: RuleErrorHandling, _ definition: RuleDefinition, _ sinks: [String: RunningSink], place: Int,
        _ generation: Int
    ) -> InstalledDeadLetter? {
        guard case .deadLetter(let id) = handling, let sink = sinks[id] else { return nil }
        // An event that a rule raises on is often one whose payload is no text. Counted apart from what the rule's
        // actions do with the same sink.
        let encoding = definition.payloadEncoding == .utf8 ? .auto : definition.payloadEncoding
        let use = sink.worker.use(
            ruleID: definition.id, undefinedAs: definition.undefinedAs, payloadEncoding: encoding,
            place: place, generation: generation)
        return InstalledDeadLetter(worker: sink.worker, use: use, name: id)
    }

    /// Lets sinks that nobody uses any more deliver what they have, once no shard can hand over more.
    /// - Parameter keeping: those of them that nobody has removed: their rows wait on disk until they can run again.
    private func retire(_ workers: [SinkWorker], keeping: [SinkWorker], until deadline: ContinuousClock.Instant) {
        guard !workers.isEmpty else { return }
        node.whenInstalled { [logger] in
            for worker in workers {
                if !worker.status().isDraining {
                    logger.notice("A sink was removed and drains.", metadata: ["sink.name": "\(worker.id)"])
                }
                worker.beginDrain(until: deadline, keepsStored: keeping.contains { $0 === worker })
            }
        }
    }
}
