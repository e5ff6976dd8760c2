import Broker
import Dispatcher
import RowQueue
import RuleEngine
import RuleFiles
import RuleState
import Windows

/// Connects rule definitions to running sinks.
struct RuleBuilder {
    private let loaded: LoadedRules
    private let sinks: [String: SinkHandle]
    /// By the same keys.
    private let sinkDefinitions: [String: SinkDefinition]
    private let disabled: Set<String>
    private let generation: Int
    /// By the id of an inline action, the hash of its destination.
    private let inlineDestinations: [String: UInt64]
    private let letterStore: RuleLetterStore
    private let payloads: PayloadCatalog
    private let channel: (StatefulRule) -> StateChannel

    init(
        _ loaded: LoadedRules, plan: SinkPlan, sinks: [String: SinkHandle], generation: Int,
        letters: RuleLetterStore,
        channel: @escaping (StatefulRule) -> StateChannel
    ) {
        self.channel = channel
        self.loaded = loaded
        self.sinks = sinks
        sinkDefinitions = plan.definitions
        disabled = Set(plan.entries.filter { !$0.identity.isEnabled }.map(\.key))
        self.generation = generation
        let inline = plan.entries.filter { $0.key.contains("~") }
        inlineDestinations = Dictionary(inline.map { ($0.key, $0.identity.destination) }) { first, _ in first }
        letterStore = letters
        payloads = loaded.definition.payloads
    }

    /// Unchanged rules are the same objects as in `previous`, with their counters.
    func rules(replacing previous: [InstalledRule], _ changes: inout ActiveRules.Changes) -> [InstalledRule] {
        let unavailable = previous.filter { $0.loadError != nil }
        let previous = previous.filter { $0.loadError == nil }
        let byID = Dictionary(previous.map { ($0.id, $0) }) { first, _ in first }
        let handles = Set(sinks.values.map { ObjectIdentifier($0) })
        let rules = loaded.definition.rules.map { definition in
            let (running, content) = (byID[definition.id], contentHash(definition))
            if let running, running.contentHash == content,
                running.workers.allSatisfy({ handles.contains(ObjectIdentifier($0)) })
            {
                return running
            }
            if running == nil { changes.added.append(definition.id) } else { changes.changed.append(definition.id) }
            return makeRule(definition, running, content: content)
        }
        let kept = Set(rules.map(\.id))
        changes.removed = previous.map(\.id).filter { !kept.contains($0) }
        return rules
            + loaded.unavailable.rules.compactMap { rule in
                makeRule(unavailable: rule, letters: unavailable.first { $0.id == rule.id }?.letters)
            }
    }

    /// A rule that fails on each message of the topics, and so keeps it as a dead letter. [ADR-0065]
    private func makeRule(unavailable rule: UnavailableRule, letters: RuleLetterBudget?) -> InstalledRule? {
        func compile(_ topics: [String]) -> (sql: String, rule: CompiledRule)? {
            let sql = "SELECT 1 div (qos - qos) AS n FROM " + topics.map { "\"\($0)\"" }.joined(separator: ", ")
            return CompiledRule.compile(sql: sql, id: rule.id).rule.map { (sql, $0) }
        }
        guard !rule.topics.isEmpty, let (sql, compiled) = compile(rule.topics) ?? compile(["#"]) else { return nil }
        var settings = RuleSettings(id: rule.id, compiled: compiled, sql: sql, payloadEncoding: .auto)
        settings.consumes = rule.consumes
        settings.loadFailure = "the rule could not run on this node: \(loaded.cause(of: "rule:\(rule.id)"))"
        return InstalledRule(
            settings, actions: [.missing(name: rule.id)], gate: nil, state: nil, deadLetter: nil, actionLetters: [nil],
            actionKeys: [ActionKey(name: rule.id, inlineType: "", destination: 0)],
            letters: letters ?? RuleLetterBudget(letterStore), contentHash: "")
    }

    /// Changes with the rule, with each sink that it uses, and with the formats that it may republish in.
    private func contentHash(_ definition: RuleDefinition) -> String {
        var ids = definition.actions.compactMap { use in if case .action(let id) = use.kind { id } else { nil } }
        for handling in definition.actions.map(\.onError) + [definition.onError] {
            if case .deadLetter(let id) = handling { ids.append(id) }
        }
        let formats = definition.republishedFormats(in: payloads).map(\.contentHash)
        // The cluster's feature level decides whether it has stored state, and how that is keyed.
        let state = definition.state.map { $0.separatesTopics ? "topics" : "stored" } ?? ""
        return ids.reduce(definition.content.hash + state + formats.joined()) {
            $0 + (disabled.contains($1) ? "off" : sinks[$1].map { "\($0.queue.action.content)" } ?? "")
        }
    }

    private func makeRule(_ definition: RuleDefinition, _ running: InstalledRule?, content: String) -> InstalledRule {
        func sink(_ worker: SinkHandle, _ place: Int, _ name: String, hasErrorAction: Bool) -> InstalledAction {
            let use = worker.use(
                ruleID: definition.id, undefinedAs: definition.undefinedAs,
                payloadEncoding: definition.payloadEncoding,
                jsonTextOutputs: CompiledRule.jsonTextOutputs(ofSQL: definition.compiled.source),
                fieldLists: FieldListOutputs(ofSQL: definition.compiled.source), place: place,
                generation: generation, hasErrorAction: hasErrorAction)
            return .sink(worker, use: use, name: name)
        }
        var actions: [InstalledAction] = []
        var letters: [InstalledDeadLetter?] = []
        var keys: [ActionKey] = []
        for (place, item) in definition.actions.enumerated() {
            let action: InstalledAction
            let letter = deadLetter(item.onError, definition, place: -2 - place)
            switch item.kind {
            case .republish(let arguments):
                let republish = InstalledRepublish(arguments, ruleID: definition.id, payloads: payloads)
                action = .republish(republish, name: item.name)
            case .action(let id):
                guard !disabled.contains(id) else {
                    actions.append(.disabled(name: item.name))
                    letters.append(nil)
                    keys.append(key(of: item))
                    continue
                }
                action =
                    sinks[id].map { sink($0, place, item.name, hasErrorAction: letter != nil) }
                    ?? .missing(name: item.name)
            case .console:
                guard let console = sinks[item.name] else { continue }
                action = sink(console, place, item.name, hasErrorAction: letter != nil)
            }
            actions.append(item.when.map { .guarded($0, action) } ?? action)
            letters.append(letter)
            keys.append(key(of: item))
        }
        return InstalledRule(
            settings(of: definition), actions: actions, gate: gate(definition, running),
            state: definition.state.map(channel),
            deadLetter: deadLetter(definition.onError, definition, place: -1), actionLetters: letters,
            actionKeys: keys, letters: RuleLetterBudget(letterStore), contentHash: content)
    }

    private func settings(of rule: RuleDefinition) -> RuleSettings {
        var settings = RuleSettings(
            id: rule.id, compiled: rule.compiled.selecting(RowPaths(readBy: rule, sinks: sinkDefinitions)),
            sql: rule.sql, payloadEncoding: rule.payloadEncoding)
        settings.name = rule.name
        settings.description = rule.description
        settings.origin = rule.origin.description
        settings.writtenSQL = rule.writtenSQL
        settings.isEnabled = rule.isEnabled
        settings.maximumHops = rule.maximumHops
        settings.undefinedAs = rule.undefinedAs
        settings.consumes = rule.consumes
        settings.isTopicArchive = rule.isTopicArchive
        return settings
    }

    private func key(of action: RuleActionUse) -> ActionKey {
        switch action.kind {
        case .republish(let arguments):
            return ActionKey(
                name: action.name, inlineType: InstalledAction.republishName,
                destination: stableHash(text: arguments.topic))
        case .console: return ActionKey(name: action.name, inlineType: "console", destination: 0)
        case .action(let id):
            guard let destination = inlineDestinations[id] else {
                return ActionKey(name: id, inlineType: "", destination: 0)
            }
            return ActionKey(name: action.name, inlineType: String(id.prefix { $0 != ":" }), destination: destination)
        }
    }

    /// A rule keeps its per-key state as long as its SQL and options stay the same.
    private func gate(_ definition: RuleDefinition, _ running: InstalledRule?) -> RowGate? {
        guard let settings = definition.gate else { return nil }
        if let running, let gate = running.gate, gate.settings == settings, running.sql == definition.sql {
            return gate
        }
        return RowGate(settings)
    }

    private func deadLetter(_ handling: RuleErrorHandling, _ definition: RuleDefinition, place: Int)
        -> InstalledDeadLetter?
    {
        guard case .deadLetter(let id) = handling, let sink = sinks[id] else { return nil }
        // It is counted apart from the rule's other uses of the same sink.
        let encoding = definition.payloadEncoding.forErrors
        let use = sink.use(
            ruleID: definition.id, undefinedAs: definition.undefinedAs, payloadEncoding: encoding, place: place,
            generation: generation)
        return InstalledDeadLetter(worker: sink, use: use, name: id)
    }
}
