import Buffers
package import Dispatcher
package import RowQueue
package import RuleEngine
package import RuleState
import Synchronization
import Topics

/// A rule in force: compiled, with its actions resolved. Immutable but for the list of its counters.
package final class InstalledRule: Sendable {
    package let id: String
    let compiled: CompiledRule
    let actions: [InstalledAction]
    let maxHops: UInt8
    /// How missing values and payloads enter JSON that the rule itself makes.
    let undefinedAs: JSON.UndefinedEncoding
    let payloadEncoding: PayloadEncoding
    /// Whether a message that it listens to needs no subscriber.
    let consumes: Bool
    let isTopicArchive: Bool
    /// What its messages fail with; see ``RuleSettings/loadFailure``.
    package let loadError: EvaluationError?
    /// What holds rows back, with all that it remembers; nil when all pass.
    package let gate: RowGate?
    /// Set for a rule whose rows come from its state. Its filters are part of that.
    package let state: StateChannel?
    /// Whether it has state, and selects the column `timestamp` as it is.
    let resultsHaveMessageTime: Bool
    let probe: InputProbe?
    /// Where events go that the statement raises on.
    let deadLetter: InstalledDeadLetter?
    /// By action: where events go whose row it makes nothing of.
    let actionLetters: [InstalledDeadLetter?]
    /// By action.
    let actionKeys: [ActionKey]
    /// For the events that no `on_error` takes.
    package let letters: RuleLetterBudget
    /// Where it is written: `rules/alert.yaml:3`.
    let origin: String
    let name: String
    let description: String
    package let sql: String
    /// As in ``RuleSettings/writtenSQL``.
    let writtenSQL: String?
    package let isEnabled: Bool
    /// What the rule's text, actions and sinks hash to: equal for a rule that a reload leaves as it is.
    package let contentHash: String
    /// Equal on all nodes.
    let sqlHash: UInt64
    /// Tells a trace whether the SQL has changed since its record.
    let sqlVersion: String
    /// Whether all its actions are archives.
    let onlyArchives: Bool
    /// Whether it stands for an entry of `archive`, which traces leave out.
    let isArchiveEntry: Bool
    /// One for each shard that runs the rule.
    private let counters = Mutex<[RuleCounters]>([])

    package init(
        _ definition: RuleSettings, actions: [InstalledAction], gate: RowGate?, state: StateChannel?,
        deadLetter: InstalledDeadLetter?,
        actionLetters: [InstalledDeadLetter?], actionKeys: [ActionKey], letters: RuleLetterBudget, contentHash: String
    ) {
        id = definition.id
        compiled = definition.compiled
        self.actions = actions
        maxHops = UInt8(clamping: definition.maximumHops)
        undefinedAs = definition.undefinedAs
        payloadEncoding = definition.payloadEncoding
        consumes = definition.consumes
        isTopicArchive = definition.isTopicArchive
        loadError = definition.loadFailure.map { .rejected(name: "rule_unavailable", reason: $0) }
        self.gate = gate
        self.state = state
        var outputs = state == nil ? nil : StatementOrigins(definition.compiled).overRow
        resultsHaveMessageTime = outputs?.trace(path: ["timestamp"]).kind == .path(["timestamp"])
        probe = InputProbe(definition.compiled)
        self.deadLetter = deadLetter
        self.actionLetters = actionLetters
        self.actionKeys = actionKeys
        self.letters = letters
        origin = definition.origin
        name = definition.name
        description = definition.description
        sql = definition.sql
        writtenSQL = definition.writtenSQL
        isEnabled = definition.isEnabled
        self.contentHash = contentHash
        sqlHash = stableHash(text: definition.writtenSQL ?? definition.sql)
        sqlVersion = String(sqlHash >> 32, radix: 16)
        onlyArchives = state == nil && !actions.isEmpty && actions.allSatisfy { $0.archiveKey != 0 }
        isArchiveEntry = onlyArchives && definition.id.hasSuffix(ShortForm.archive.suffix)
    }

    /// Whether each of its rows is selected from one event, although its filters may have stored state.
    var selectsRows: Bool { state?.rule.kind ?? .filter == .filter }

    /// The topic filters of FROM.
    var filters: [String] {
        compiled.topics.compactMap { if case .filter(let filter) = $0 { filter } else { nil } }
    }

    /// The sinks that it uses.
    package var workers: [SinkHandle] {
        let used = actions.compactMap { action -> SinkHandle? in
            if case .sink(let worker, _, _) = action.unguarded { worker } else { nil }
        }
        return used + (actionLetters + [deadLetter]).compactMap { $0?.worker }
    }

    /// Those that get a row with the event itself. A stateful rule's actions follow its queue, which holds no publisher up.
    var directWorkers: [SinkHandle] { state == nil ? workers : deadLetter.map { [$0.worker] } ?? [] }

    /// Whether its QoS 1 and 2 messages are refused, because the queue of an action or its own dead letters are full.
    var isFull: Bool { workers.contains(where: \.isFull) || fullQueues.contains(rule: id) }
    var fullQueues: FullQueues { letters.store.fullQueues }

    /// Whether it writes its events to an archive.
    var archives: Bool { directWorkers.contains { $0.archiveKey != 0 } }

    /// Whether its dead letters belong in the shared log: unless all its rows stay on this node.
    var replicatesLetters: Bool {
        state != nil
            || actions.contains { if case .sink(let sink, _, _) = $0.unguarded { sink.mayReplicate } else { true } }
    }

    func listens(to event: EventName) -> Bool { compiled.topics.contains(.event(event)) }

    func takes(topic: Bytes) -> Bool {
        filters.contains { withBytes($0) { TopicSyntax.matches(filter: $0, topic: topic) } }
    }

    func makeCounters() -> RuleCounters {
        let made = RuleCounters(self)
        counters.withLock { $0.append(made) }
        return made
    }

    /// Whether its rows depend on earlier messages.
    var remembers: Bool {
        guard let filters = gate?.settings else { return state != nil }
        return state != nil || filters.onChange != nil || filters.suppress != nil || filters.throttle != nil
    }

    /// Whether it can hold rows back.
    var hasFilters: Bool { gate != nil || state?.rule.settings.filters.isOpen == false }

    /// All failures so far, and those among them that are rejections by its state.
    var failures: (all: Int, rejected: Int) {
        counters.withLock { $0.reduce((0, 0)) { ($0.0 + $1.failures.current, $0.1 + $1.rejected.current) } }
    }

    var totals: RuleTotals { counters.withLock { $0.reduce(into: RuleTotals()) { $0.add($1) } } }
}

/// An action of a rule in force.
package enum InstalledAction: Sendable {
    /// A sink that buffers and delivers on its own.
    case sink(SinkHandle, use: RuleUse, name: String)
    case republish(InstalledRepublish, name: String)
    /// One without a worker, because the node could not start a thread: its rows fail.
    case missing(name: String)
    /// One with `enable: false`: it skips all rows.
    case disabled(name: String)
    /// One that gets the rows that the condition holds for.
    indirect case guarded(RowCondition, InstalledAction)

    var condition: RowCondition? {
        if case .guarded(let condition, _) = self { condition } else { nil }
    }

    package static let republishName = "republish"

    /// See ``SinkDefinition/archiveKey``.
    var archiveKey: UInt64 { if case .sink(let worker, _, _) = unguarded { worker.archiveKey } else { 0 } }

    /// What traces call it.
    var traceName: String {
        switch unguarded {
        case .republish: Self.republishName
        case .sink(let worker, _, _): worker.id
        case .missing, .disabled, .guarded: name
        }
    }

    /// Itself without its condition.
    var unguarded: InstalledAction {
        if case .guarded(_, let action) = self { action } else { self }
    }

    /// `http:alerts`, or `rule~1` for one that is written in the rule.
    var name: String {
        switch self {
        case .sink(_, _, let name), .republish(_, let name), .missing(let name), .disabled(let name): name
        case .guarded(_, let action): action.name
        }
    }
}

/// The action that an `on_error` names.
package struct InstalledDeadLetter: Sendable {
    let worker: SinkHandle
    let use: RuleUse
    let name: String

    package init(worker: SinkHandle, use: RuleUse, name: String) {
        self.worker = worker
        self.use = use
        self.name = name
    }
}
