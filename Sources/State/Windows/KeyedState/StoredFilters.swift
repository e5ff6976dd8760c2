import RuleEngine

internal import Buffers

/// `sample`, `on_change`, `suppress` and `throttle` for the results of a ``StateOperator``. They decide as a ``RowGate``
/// does, on the rule's clock.
final class StoredFilters {
    enum RowKind {
        case ordinary
        /// An alarm's `firing` that was held back earlier. It is not sampled again.
        case retry
        /// Only `suppress` and `throttle` apply.
        case reminder
        /// The end of an alarm whose `firing` has passed. It passes too, and only `on_change` remembers it.
        case end
    }

    /// Each checkpoint has it, since the digests are stored.
    var seed: DigestSeed
    /// When the filter that has suppressed or throttled the last row may let it pass.
    private(set) var retryTime: Int64 = 0
    private let settings: StateSettings
    private let samplesRows: Bool
    /// Whether a deadband reads text as a number.
    private let readsNumbers: Bool
    private let digests: GateDigests
    private let context: EvaluationContext
    private let templates: TemplateContext
    private let changes: FilterTable?
    private let windows: FilterTable?
    private let tokens: FilterTable?
    private let deadbands: [RowGateSettings.Deadband]
    /// What `on_change` remembers once the row has passed.
    private let sent = OutputBuffer()

    init(_ rule: StatefulRule, _ context: EvaluationContext) {
        let settings = rule.settings
        let filters = settings.filters
        func table(_ role: KeyStore.Role, _ limit: Int, setting: Int64) -> FilterTable {
            FilterTable(
                KeyStore(role, seed: RandomSource(seed: context.random.next())), setting: setting,
                maxKeys: limit == .max ? settings.maxKeys : limit,
                maxBytes: settings.maxBytes)
        }
        self.settings = settings
        self.context = context
        // Otherwise whole matches have been sampled before they were queued.
        samplesRows = rule.kind != .filter
        readsNumbers = filters.version >= .v2
        seed = DigestSeed(&context.random)
        digests = GateDigests(filters)
        templates = TemplateContext(arena: context.arena, ruleID: rule.compiled.id)
        templates.missing = context.missingKeys
        deadbands = filters.onChange?.deadbands ?? []
        changes = filters.onChange.map { filter in
            let fields = Int64(truncatingIfNeeded: filter.fields.reduce(0) { ExpressionHasher.mix($0, $1) })
            return filter.deadbands.isEmpty
                ? table(.changes, filter.maximumKeys, setting: 0)
                : table(.deadbands, filter.maximumKeys, setting: fields)
        }
        windows = filters.suppress.map { table(.suppressions, $0.maximumKeys, setting: $0.window) }
        tokens = filters.throttle.map { table(.tokens, $0.maximumKeys, setting: $0.per &* 31 &+ Int64($0.count)) }
    }

    var tables: [FilterTable] { [changes, windows, tokens].compactMap { $0 } }
    var stores: [KeyStore] { tables.map(\.keys) }

    /// - Parameter defaultKey: for a filter without a key.
    func admit(_ row: Value, as kind: RowKind, defaultKey: Bytes, at time: Int64) throws(EvaluationError) -> GateVerdict
    {
        if kind == .ordinary, samplesRows, !settings.filters.takesSample(&context.random) { return .sampled }
        templates.eventMilliseconds = time
        let keys = try digests.keys(row: row, defaultKey: defaultKey, seed: seed, context: templates)
        let changes = kind == .reminder ? nil : changes
        if let changes, try !hasChanged(row, keys, from: changes.value(of: keys.change, at: time)), kind != .end {
            changes.extend(keys.change, at: time, until: time + settings.statusTTL)
            return .unchanged
        }
        if kind != .end, case let verdict = limitRate(keys, at: time), verdict != .passes { return verdict }
        changes?.set(sent.bytes, of: keys.change, until: time + settings.statusTTL)
        return .passes
    }

    /// - Parameter key: as reports show it.
    /// - Returns: whether a filter had it.
    func forget(_ key: String) -> Bool {
        // A template's key is plain text. The default key is a text, another value or several.
        let plain = Array(key.utf8)
        let digests = plain.withUnsafeBytes { text in
            var candidates: [[Value]] = [[.string(text)]]
            if let value = try? JSON.decode(text, in: context.arena) {
                candidates += value.kind == .array ? [[value], Array(value.elements)] : [[value]]
            }
            let encoded = candidates.map { values in
                OutputBuffer.encode { for value in values { ValueCodec.append(value, to: $0) } }
            }
            return ([plain] + encoded).map { $0.withUnsafeBytes(seed.digest) }
        }
        return tables.flatMap { digests.map($0.remove) }.contains(true)
    }

    /// Sets ``sent``. With deadbands, a missing field keeps the value that last passed.
    private func hasChanged(_ row: Value, _ keys: GateKeys, from last: Bytes?) throws(EvaluationError) -> Bool {
        sent.removeAll()
        guard !deadbands.isEmpty else {
            sent.append(littleEndian: keys.values)
            return last.map { compareBytes($0, sent.bytes) != 0 } ?? true
        }
        var reader = StoredReader(last ?? Bytes(start: nil, count: 0))
        var hasChanged = false
        for (written, band) in zip(try digests.values(of: row, context: templates), deadbands) {
            let old = reader.isAtEnd ? .undefined : try ValueCodec.read(&reader, in: context.arena)
            let value = readsNumbers && band.amount > 0 ? try number(written, after: old) : written
            if value.isText, band.amount > 0, !readsNumbers, NumberText.isNumber(value.bytes) {
                context.unusable.note(value, wanted: .number)
            }
            if !value.isMissing, band.isExceeded(by: value, from: old) { hasChanged = true }
            ValueCodec.append(value.isMissing ? old : value, to: sent)
        }
        return hasChanged
    }

    /// One deadband may be given for several fields, of which some hold words. Such a field stays as it is until it has
    /// had a number.
    private func number(_ value: Value, after last: Value) throws(EvaluationError) -> Value {
        if let number = try Coercion.numeric(value, context.arena) { return number }
        guard !value.isMissing, last.isNumber || deadbands.count(where: { $0.amount > 0 }) == 1 else { return value }
        return context.unusable.note(value, wanted: .number)
    }

    private func limitRate(_ keys: GateKeys, at time: Int64) -> GateVerdict {
        if let end = windows?.deadline(of: keys.window, at: time) {
            retryTime = end
            return .suppressed
        }
        if let tokens, let throttle = settings.filters.throttle {
            let known = tokens.value(of: keys.token, at: time)?.loadUnaligned(as: Int64.self)
            guard let due = throttle.nextDue(after: known, now: time * 1_000_000) else {
                retryTime = time + throttle.per / Int64(max(1, throttle.count)) / 1_000_000
                return .throttled
            }
            withUnsafeBytes(of: due) { tokens.set($0, of: keys.token, until: due / 1_000_000 + 1) }
        }
        if let windows, let suppress = settings.filters.suppress {
            withUnsafeBytes(of: 0 as Int64) {
                windows.set($0, of: keys.window, until: time + suppress.window / 1_000_000)
            }
        }
        return .passes
    }
}
