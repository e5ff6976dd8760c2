import RuleEngine

internal import Buffers

/// A rule's time, in milliseconds since 1970.
struct StateClock {
    /// In the year 2200, so that nanoseconds and deadlines cannot overflow.
    static let maxTime: Int64 = 7_258_118_400_000

    /// The greatest time that has been read; 0 before the first record.
    var now: Int64 = 0
    /// The sum of the outages. Alarms run on ``running``.
    var outage: Int64 = 0
    /// Windows that end here or earlier take no more inputs.
    var closedThrough: Int64 = 0
    /// When the rule began to take inputs; 0 while it is closed.
    var startedAt: Int64 = 0
    /// The end of the last long outage. Like the next two, it is in no checkpoint.
    var resumedAt: Int64 = 0
    /// What ``running`` was before the clock last moved.
    var previousRunning: Int64 = 0
    /// The greatest `window.time`.
    var latestEvent: Int64 = 0

    var running: Int64 { now - outage }
}

/// What a ``StateOperator`` shares with its stages.
final class OperatorContext {
    /// The size of the changes and results at which a checkpoint has to be taken.
    static let checkpointBytes = 1 << 20

    let settings: StateSettings
    let evaluation: EvaluationContext
    let filters: StoredFilters?
    let payloads: RowPayloads?
    let devices: DeviceKeys?
    /// With those of the filters.
    private(set) var stores: [KeyStore]
    var clock = StateClock()
    var counters = StateCounters()
    /// The memory that a stage derives from its keys. It counts towards the bound.
    var derivedBytes = 0
    /// For a key's next state.
    let scratch = OutputBuffer()
    /// ``StateResult``s.
    let results = OutputBuffer()
    /// What the last statement has selected.
    let rows = RowList()
    let notes: StateNotes
    /// Set while keys end before their time.
    var ending = StateNote.Ending.none
    private lazy var notedSource = OutputBuffer()
    /// See ``StateOperator/windowFilter``.
    var windowFilter: ((Range<Int64>) -> Bool)?

    init(_ rule: StatefulRule, _ evaluation: EvaluationContext) {
        settings = rule.settings
        self.evaluation = evaluation
        payloads = rule.compiled.rowPayloads
        devices = rule.devices
        filters = settings.filters.isOpen ? nil : StoredFilters(rule, evaluation)
        stores = filters?.stores ?? []
        // A copy, like the one for the store of traces, so that tracing does not change what the rule draws.
        notes = StateNotes(evaluation.random)
    }

    var arena: Arena { evaluation.arena }

    var needsCheckpoint: Bool {
        var bytes = results.count + notes.buffer.count
        for store in stores { bytes += store.changedBytes }
        return bytes >= Self.checkpointBytes
    }

    func makeStore(_ role: KeyStore.Role) -> KeyStore {
        assert(!stores.contains { $0.role == role }, "A role has one store.")
        let store = KeyStore(role, seed: RandomSource(seed: evaluation.random.next()))
        stores.append(store)
        return store
    }

    func makeTraceStore() -> KeyStore {
        let store = KeyStore(.traces, seed: evaluation.random)
        stores.append(store)
        return store
    }

    // MARK: Bounds

    /// Filters have bounds of their own.
    private var usedBytes: Int {
        stores.reduce(derivedBytes) { $1.role.isFilter || $1.role == .traces ? $0 : $0 + $1.bytes }
    }

    func hasRoom(for bytes: Int) -> Bool { bytes <= 0 || usedBytes + bytes <= settings.maxBytes }

    func requireRoom(for bytes: Int) throws(EvaluationError) {
        guard hasRoom(for: bytes) else {
            throw StateRejection.limit.error("the rule's keys use \(usedBytes) bytes; raise state.max_bytes")
        }
    }

    func requireRoom(forKeyIn keys: KeyStore) throws(EvaluationError) {
        guard keys.count < settings.maxKeys else {
            throw StateRejection.limit.error("the rule has \(keys.count) keys; raise state.max_keys")
        }
    }

    /// Makes ``scratch`` a key's state, within the bounds.
    func store(_ key: Bytes, at slot: Int?, in keys: KeyStore, deadline: Int64) throws(EvaluationError) {
        if slot == nil { try requireRoom(forKeyIn: keys) }
        try requireRoom(for: scratch.count - (slot.map { keys.state(of: $0).count } ?? -key.count - KeyStore.overhead))
        keys.set(key, at: slot, state: scratch.bytes, deadline: deadline)
    }

    // MARK: Results

    /// Puts what a statement selects into ``rows``.
    /// - Returns: false if it selects nothing.
    func evaluate(_ statement: CompiledRule, _ event: any EventColumns, at time: Int64) throws(EvaluationError) -> Bool
    {
        rows.removeAll()
        evaluation.nowNanoseconds = time * 1_000_000
        defer { arena.forgetPayloads() }
        switch statement.evaluate(event, in: evaluation, rows: rows) {
        case .passed: return true
        case .noResult: return false
        case .failed(let error): throw error
        }
    }

    /// Declares a row's payloads while `body` reads it. The state that they lie in may change afterwards.
    @inline(__always)
    func reading<Result>(_ row: Value, of source: Bytes, _ body: () throws(EvaluationError) -> Result)
        throws(EvaluationError) -> Result
    {
        payloads?.declare(in: row, topic: InputSource(source).topic, arena)
        defer { arena.forgetPayloads() }
        return try body()
    }

    /// Adds a result, unless a filter holds the row back.
    /// - Parameter filterKey: the key for the filters that have none, if it differs from the result's.
    @discardableResult
    func emit(
        _ row: Value, as kind: StoredFilters.RowKind = .ordinary, at time: Int64, key: Bytes,
        filterKey: Bytes? = nil, source: Bytes, note: StateNote?
    ) throws(EvaluationError) -> GateVerdict {
        let verdict = try reading(row, of: source) { () throws(EvaluationError) in
            try filters?.admit(row, as: kind, defaultKey: filterKey ?? key, at: time)
        }
        if let verdict, verdict != .passes {
            if kind != .retry { countHeld(verdict, note: note) }
            return verdict
        }
        counters.results += 1
        StateResult.append(at: time, source: adding(note, to: source), key: key, error: nil, to: results) {
            ValueCodec.append(row, to: results)
        }
        return .passes
    }

    func countHeld(_ verdict: GateVerdict, note: StateNote?) {
        counters.held[verdict, default: 0] += 1
        if let note { notes.add(note.changed(to: .heldBack, cause: verdict.option)) }
    }

    /// - Parameter row: the note of the row that has failed; nil if the source's message has.
    func reject(
        _ error: EvaluationError, at time: Int64, key: Bytes, source: Bytes, values: Bytes, row: StateNote? = nil
    ) {
        let note = (row ?? note(.rejected, source: source))?.changed(to: .rejected, cause: error.name)
        let source = adding(note, to: source)
        counters.rejected[StateRejection(rawValue: error.name)?.rawValue ?? StateCounters.failed, default: 0] += 1
        StateResult.append(at: time, source: source, key: key, error: error, to: results) { results.append(values) }
    }

    // MARK: Traces

    func note(_ kind: StateNote.Kind, about subject: StateTrace, _ label: StateNote.Label = .none) -> StateNote {
        var note = StateNote(kind, about: subject, at: clock.now)
        (note.position, note.label) = (Int64(counters.inputs), label)
        return note
    }

    /// Nil unless the source's message is archived.
    @inline(__always)
    func note(_ kind: StateNote.Kind, source: Bytes, _ label: StateNote.Label = .none) -> StateNote? {
        guard let message = InputSource.trace(in: source) else { return nil }
        return note(kind, about: message, label)
    }

    /// Valid until the next call.
    @inline(__always)
    private func adding(_ note: StateNote?, to source: Bytes) -> Bytes {
        guard let note else { return source }
        notedSource.removeAll()
        InputSource.append(source, with: note, to: notedSource)
        return notedSource.bytes
    }

    // MARK: Reports

    /// What reports call a function of the statement, which may hold a secret.
    func name(of function: StateFunction, number: Int, at span: Range<Int>, in statement: CompiledRule) -> String {
        settings.writtenSQL == nil ? statement.text(span) : "\(function.rawValue) \(number + 1)"
    }
}
