import Buffers
import ConfigSchema
import RuleEngine
import Windows

/// Decides whether a rule has state in the session log, and checks that its keys and its statement fit together.
struct StateReader {
    let values: ConfigValues
    let compiled: CompiledRule
    let uses: [RuleActionUse]
    let filters: RowGateSettings
    /// If false, filters default to the scope `node`, and an alert's key to the client alone.
    let hasStateDefaults: Bool

    /// What the rule's keys mean for its statement. They have not been checked yet.
    static func options(of rule: YAMLNode, resources: RuleResources, version: RuleVersion) -> CompileOptions {
        var options = CompileOptions(resources: resources, version: version)
        options.time = rule["window"]?["time"]?.text
        options.alarm = AlarmReader.options(of: rule)
        guard let sql = rule["sql"], let text = sql.text else { return options }
        options.secrets = zip(expressions(of: rule), options.offsets(after: text)).reduce(sql.secretSpans) {
            spans, next in
            next.0.map { spans.appending($0.secretSpans, at: next.1) } ?? spans
        }
        return options
    }

    /// The nodes of ``CompileOptions/expressions``.
    static func expressions(of rule: YAMLNode) -> [YAMLNode?] {
        [rule["window"]?["time"]] + AlarmReader.expressions(of: rule)
    }

    /// The members that the state adds to the statement's rows.
    static func addedOutputs(of rule: YAMLNode) -> Set<String> {
        AlarmReader.addedOutputs(of: rule).union(
            rule["window"]?["revise"]?.isNull == false ? ["revision", "partial"] : [])
    }

    /// Nil for a rule without state, and after a report.
    func read(_ context: inout ReadContext) -> StatefulRule? {
        let errors = context.errorCount
        let state = values[RuleFields.state] ?? .defaults
        var settings = StateSettings()
        readWindow(into: &settings, &context)
        settings.maxKeys = state[StatefulFields.maxKeys] ?? .max
        settings.alarm = AlarmReader(values: values, compiled: compiled, maxKeys: settings.maxKeys).read(&context)
        checkDeadbands(&context)
        let hasOwnState = !compiled.selectsRows || filters.onChange?.deadbands.isEmpty == false
        let hasKeys = filters.onChange != nil || filters.suppress != nil || filters.throttle != nil
        let isWritten = state.node(StatefulFields.scope)?.isNull == false
        let isShared = state[StatefulFields.scope] == .cluster && (hasStateDefaults || isWritten)
        guard hasOwnState || hasKeys && isShared else { return nil }
        if state[StatefulFields.scope] == .node, let scope = state.node(StatefulFields.scope) {
            context.report(
                scope.problem(.conflict, "this rule always has one state for the cluster", hint: "remove state.scope"))
        }
        for use in uses where !compiled.selectsRows && use.when?.readsMessage == true {
            context.report(
                (use.node["when"] ?? use.node).problem(
                    .conflict, "the actions of a stateful rule see its rows, and not the message",
                    hint: "select the value, and use its alias"))
        }
        guard context.errorCount == errors else { return nil }
        settings.maxBytes = state[StatefulFields.maxBytes].bytes
        settings.maxQueueBytes = state[StatefulFields.maxQueueBytes].bytes
        settings.ttl = state[StatefulFields.ttl].finite?.wholeMilliseconds ?? StateSettings.forever
        let writtenTTL: Int64? = state.node(StatefulFields.ttl) == nil ? nil : settings.ttl
        settings.analyticTTL = writtenTTL ?? StateSettings.defaultAnalyticTTL(of: compiled)
        settings.statusTTL = writtenTTL ?? StateSettings.forever
        settings.skipsWhenUnavailable = state[StatefulFields.onUnavailable] == .skip
        settings.filters = filters
        settings.allowsDeviceKeys = hasStateDefaults
        settings.needsProperties = uses.contains { if case .republish = $0.kind { true } else { false } }
        settings.needsMessage = uses.contains { $0.when?.readsMessage == true }
        if let sql = values.node(RuleFields.sql), sql.holdsSecret || sql.uninterpolated?.hasSubstring("${node:") == true
        {
            settings.writtenSQL = sql.uninterpolated
        }
        return StatefulRule(compiled, settings)
    }

    private func readWindow(into settings: inout StateSettings, _ context: inout ReadContext) {
        guard let window = values[RuleFields.window] else { return }
        guard compiled.hasWindow else {
            return context.report(
                window.node.problem(
                    .noEffect, "the statement has no window", severity: .warning,
                    hint: "add GROUP BY clientid, tumblingwindow(mi, 1) to it"))
        }
        settings.grace = window[StatefulFields.grace].wholeMilliseconds
        settings.timeZone = window[StatefulFields.timezone]
        settings.revisionPeriod = window[StatefulFields.revise]?.wholeMilliseconds
        settings.emitsEmpty = window[StatefulFields.emitEmpty]
        settings.maxValues = window[StatefulFields.maxValues]
        let emitEmpty = settings.emitsEmpty ? window.node(StatefulFields.emitEmpty) : nil
        let revise = window.node(StatefulFields.revise)
        for case let node? in [window.node(StatefulFields.timezone), revise, emitEmpty] where compiled.hopLength == nil
        {
            context.report(
                node.problem(.conflict, "this applies only to tumbling and hopping windows", hint: "remove it"))
        }
        if let emitEmpty, compiled.hopLength ?? 1000 < 1000 {
            context.report(
                emitEmpty.problem(
                    .conflict, "empty windows must be a second or more apart", hint: "lengthen the window"))
        }
        guard let node = window.node(StatefulFields.time), let text = node.text else {
            guard let revise else { return }
            return context.report(
                revise.problem(
                    .conflict, "only a message with a time of its own can be late", hint: "add time: payload.ts"))
        }
        if let revise, compiled.hasAnalytics {
            context.report(
                revise.problem(
                    .conflict, "lag and the other analytic functions see a late message in the order of its arrival",
                    severity: .warning, hint: "for a meter, select first_value and last_value of its reading"))
        }
        let names = CompiledRule.inputNames(ofSQL: compiled.source)
        if text.utf8.allSatisfy({ $0 == UInt8(ascii: "_") || Character(Unicode.Scalar($0)).isLetter }),
            !names.contains(text)
        {
            return context.report(
                node.problem(.badValue, "there is no column \"\(text)\"", hint: "did you mean payload.\(text)?"))
        }
        for diagnostic in compiled.check(expression: text, isValue: true) {
            context.report(diagnostic.problem(in: node))
        }
    }

    private func checkDeadbands(_ context: inout ReadContext) {
        guard case .first(let object)? = values[RuleFields.onChange],
            case .first(let bands)? = object[RuleStateFields.OnChange.deadband]
        else { return }
        for band in bands where !object[RuleStateFields.OnChange.fields].contains(band.name) {
            context.report(
                band.key.problem(
                    .unknownReference, "\"\(band.name)\" is not one of on_change.fields", hint: "add it there"))
        }
    }
}

extension Duration {
    var wholeNanoseconds: Int64 { components.seconds * 1_000_000_000 + components.attoseconds / 1_000_000_000 }
    var wholeMilliseconds: Int64 { wholeNanoseconds / 1_000_000 }
}
