package import Buffers
package import RuleEngine

/// A rule whose rows come from a ``StateOperator``. Immutable, and shared by the shards and the operator. [ADR-0040]
package final class StatefulRule: Sendable {
    /// Its last stage.
    package enum Kind: String, Sendable {
        case window, silent, sustained
        /// Only `lag` and the other analytic functions have state.
        case lag
        /// Only `on_change`, `suppress` and `throttle` have state.
        case filter
    }

    private static let format: UInt8 = 1

    package let compiled: CompiledRule
    package let settings: StateSettings
    package let kind: Kind
    /// Equal for the versions of a rule that can read each other's inputs and checkpoints.
    package let fingerprint: UInt64
    /// Nil unless its alarm is keyed by client and topic.
    let devices: DeviceKeys?
    /// Of the inputs of the window or alarm.
    let lastLayout: InputLayout
    /// Of the inputs that the shards write.
    private let layout: InputLayout

    /// - Parameter compiled: with ``CompileOptions/alarm`` for an alarm, and then without a window.
    package init(_ compiled: CompiledRule, _ settings: StateSettings) {
        let program = compiled.state
        assert((program?.alarm == nil) == (settings.alarm == nil), "An alarm is compiled with its keys.")
        self.compiled = compiled
        self.settings = settings
        devices = settings.allowsDeviceKeys ? DeviceKeys(settings.alarm, from: compiled.topics) : nil
        var parts: [String] = []
        if let shape = program?.window?.shape {
            kind = .window
            let width = shape.keyCount + shape.aggregates.count + [shape.hasTime, shape.hasTrigger, true].count { $0 }
            lastLayout = InputLayout(key: .values(shape.keyCount), row: .none, width: width, window: shape)
            parts = [shape.layout, settings.timeZone?.name, settings.revisionPeriod.map { _ in "revised" }].compactMap {
                $0
            }
        } else if let alarm = settings.alarm {
            kind = alarm.isSilence ? .silent : .sustained
            let key = alarm.key.map { Template.compile(key: $0, version: settings.filters.version) }
            lastLayout = InputLayout(key: .alarm(key), row: alarm.isSilence ? .silent : .sustained, width: 2)
            parts = [alarm.key ?? ""] + (compiled.options.alarm?.duration == nil ? [] : ["own durations"])
        } else {
            kind = program == nil ? .filter : .lag
            lastLayout = InputLayout(key: .topic, row: .plain, width: 1)
        }
        if let program, let shape = program.analytic?.shape {
            let key = settings.alarm != nil && shape.keyCount == 0 ? lastLayout.key : .values(shape.keyCount)
            layout = InputLayout(key: key, row: kind == .window ? .none : .plain, width: program.inputWidth)
            parts.append(shape.layout)
        } else {
            layout = lastLayout
        }
        let inputs = settings.writtenSQL.map { ExpressionHasher.mix(0, $0) } ?? compiled.fingerprint
        fingerprint = ExpressionHasher.mix(inputs, "\(kind.rawValue) \(parts.joined(separator: " "))")
    }

    /// Whether its alarm has no `key`, and tells the topics of one client apart.
    package var separatesTopics: Bool { devices != nil }

    /// The same rule with another compilation of its statement.
    package func with(_ compiled: CompiledRule) -> StatefulRule { StatefulRule(compiled, settings) }

    /// For a statement without a rule file; nil if it has no state.
    package convenience init?(_ compiled: CompiledRule) {
        guard compiled.hasWindow || compiled.hasAnalytics else { return nil }
        var settings = StateSettings()
        settings.filters.version = compiled.options.version
        settings.analyticTTL = StateSettings.defaultAnalyticTTL(of: compiled)
        self.init(compiled, settings)
    }

    /// The name of its `silent.table`, if that has the key. Such a key ends only when its row is removed.
    package func table(watching key: String) -> String? {
        guard let name = settings.alarm?.table, let table = compiled.options.resources.tables[name] else { return nil }
        return Array(key.utf8).withUnsafeBytes(table.contains) ? name : nil
    }

    // MARK: Edits

    /// Whether it takes over keys of an earlier version that has another fingerprint.
    package func inherits(from earlier: StatefulRule) -> Bool {
        inheritsAlarms(from: earlier) || inheritsCells(from: earlier)
    }

    func inheritsAlarms(from earlier: StatefulRule) -> Bool {
        guard let alarm = settings.alarm, kind == earlier.kind else { return false }
        return alarm.key ?? "${clientid}" == earlier.settings.alarm?.key ?? "${clientid}"
    }

    func inheritsCells(from earlier: StatefulRule) -> Bool {
        guard let shape = compiled.state?.analytic?.shape, let old = earlier.compiled.state?.analytic?.shape,
            shape.keyHash == old.keyHash
        else { return false }
        // Without PARTITION BY, the cells have the alarm's keys.
        let hasSameKeys =
            shape.keyCount > 0 || inheritsAlarms(from: earlier) || settings.alarm ?? earlier.settings.alarm == nil
        return hasSameKeys && shape.cells.contains { cell in old.cells.contains { $0.hash == cell.hash } }
    }

    // MARK: The stored definition

    package func append(to output: OutputBuffer) {
        output.append(Self.format)
        output.append(counted: compiled.sql)
        output.append(text: compiled.options.time)
        settings.append(to: output)
        guard let alarm = compiled.options.alarm else { return }
        for text in [alarm.when, alarm.clear, alarm.duration] { output.append(text: text) }
        output.append(flag: alarm.ignoresMissing)
        guard compiled.options.version >= .v2 else { return }
        output.append(text: alarm.condition)
        output.append(littleEndian: settings.alarm?.clearDelay ?? 0)
    }

    /// Nil if this version cannot read it. A table that is gone has no rows, and a field that is gone is undefined.
    package convenience init?(_ input: inout StoredReader, id: String, resources: RuleResources) {
        guard input.byte() == Self.format else { return nil }
        let sql = input.text()
        var options = CompileOptions(resources: resources)
        options.resources.isTolerated = { _ in true }
        options.resources.toleratesSchemaChanges = true
        options.time = input.optionalText()
        guard var settings = StateSettings(&input) else { return nil }
        options.version = settings.filters.version
        options.alarm = settings.alarm.map { CompileOptions.Alarm(isSilence: $0.isSilence) }
        if options.alarm != nil, !input.isAtEnd {
            options.alarm?.when = input.optionalText()
            options.alarm?.clear = input.optionalText()
            options.alarm?.duration = input.optionalText()
            options.alarm?.ignoresMissing = input.flag()
        }
        if options.alarm != nil, options.version >= .v2 {
            options.alarm?.condition = input.optionalText()
            settings.alarm?.clearDelay = input.integer()
        }
        guard !input.hasFailed, let compiled = CompiledRule.compile(sql: sql, id: id, options: options).rule else {
            return nil
        }
        self.init(compiled, settings)
    }

    // MARK: Inputs

    /// Whether `sample` takes a match. For the other kinds it applies to the results.
    package func takesMatch(_ random: inout RandomSource) -> Bool {
        kind != .filter || settings.filters.takesSample(&random)
    }

    /// Appends the ``StateInput`` records of an event; none if it throws. Wrong types raise here on the shard, where
    /// `on_error` still gets the whole message.
    /// - Parameter values: what ``compiled`` has selected.
    package func appendInputs(
        _ values: RowList, of event: any EventColumns, from source: InputSource, in context: EvaluationContext,
        templates: TemplateContext, to output: OutputBuffer
    ) throws(EvaluationError) {
        let mark = output.count
        assert(values.count % layout.width == 0, "The statement gives whole inputs.")
        do throws(EvaluationError) {
            for first in stride(from: 0, to: values.count, by: layout.width) {
                let start = output.count
                StateInput(.event, at: context.nowNanoseconds / 1_000_000).appendHead(to: output)
                var traceBytes = 0
                try output.appendCounted { () throws(EvaluationError) in
                    source.append(to: output)
                    let hasProperties = kind == .filter || kind == .lag && settings.needsProperties
                    if hasProperties {
                        let isRead =
                            settings.needsProperties || settings.needsMessage || source.message?.isAnswered == true
                        try ValueCodec.append(isRead ? event.value(of: .flags, in: context) : .undefined, to: output)
                        try ValueCodec.append(isRead ? event.value(of: .pubProps, in: context) : .undefined, to: output)
                        try source.appendMessage(
                            of: event, hasAllColumns: settings.needsMessage, in: context, to: output)
                    }
                    traceBytes = source.appendTrace(afterProperties: hasProperties, to: output)
                }
                try layout.append(values, from: first, source, templates, to: output)
                // Filters pass a row on without keeping it, so it may be as large as any other rule's.
                guard kind == .filter || output.count - start - traceBytes <= StateInput.maxBytes else {
                    throw StateRejection.limit.error("the input is larger than 64 KB; select less of the message")
                }
            }
        } catch {
            output.truncate(to: mark)
            throw error
        }
    }
}
