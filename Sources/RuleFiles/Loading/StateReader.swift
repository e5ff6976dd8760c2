import Buffers
import ConfigSchema
import RuleEngine

/// Decides whether a rule has state in the session log, and checks that its keys and its statement fit together.
struct StateReader {
    /// The members that `silent` and `sustained` add to a row.
    static let alarmOutputs: Set = ["alert", "since"]

    let values: ConfigValues
    let compiled: CompiledRule
    let uses: [RuleActionUse]
    let filters: RowGateSettings

    /// What the rule's keys mean for its statement. They have not been checked yet.
    static func options(of rule: YAMLNode, tables: LookupTables) -> CompileOptions {
        var options = CompileOptions(tables: tables)
        options.time = rule["window"]?["time"]?.text
        options.marksRows = rule["sustained"]?.isNull == false
        return options
    }

    static func hasAlarm(_ rule: YAMLNode) -> Bool { ["silent", "sustained"].contains { rule[$0]?.isNull == false } }

    /// Nil for a rule without state, and after a report.
    func read(_ context: inout ReadContext) -> StatefulRule? {
        let errors = context.errorCount
        checkWindow(&context)
        let alarm = alarm(&context)
        let state = values[RuleFields.state] ?? .defaults
        let hasOwnState = compiled.hasWindow || compiled.hasLag || alarm != nil
        let hasKeys = filters.onChange != nil || filters.suppress != nil || filters.throttle != nil
        guard hasOwnState || hasKeys && state[StatefulFields.scope] == .cluster else { return nil }
        if state[StatefulFields.scope] == .node, let scope = state.node(StatefulFields.scope) {
            context.report(
                scope.problem(.conflict, "this rule always has one state for the cluster", hint: "remove state.scope"))
        }
        for use in uses where use.when?.readsMessage == true {
            context.report(
                (use.node["when"] ?? use.node).problem(
                    .conflict, "the actions of a stateful rule see its rows, and not the message",
                    hint: "select the value, and use its alias"))
        }
        guard context.errorCount == errors else { return nil }
        var settings = StateSettings()
        settings.alarm = alarm
        settings.grace = (values[RuleFields.window] ?? .defaults)[StatefulFields.grace].wholeMilliseconds
        settings.maxKeys = state[StatefulFields.maxKeys]
        settings.maxBytes = state[StatefulFields.maxBytes].bytes
        settings.maxQueueBytes = state[StatefulFields.maxQueueBytes].bytes
        settings.ttl = state[StatefulFields.ttl].wholeMilliseconds
        settings.skipsWhenUnavailable = state[StatefulFields.onUnavailable] == .skip
        settings.filters = filters
        settings.needsProperties = uses.contains { if case .republish = $0.kind { true } else { false } }
        if let sql = values.node(RuleFields.sql), sql.holdsSecret || sql.uninterpolated?.hasSubstring("${node:") == true
        {
            settings.writtenSQL = sql.uninterpolated
        }
        return StatefulRule(compiled, settings)
    }

    private func checkWindow(_ context: inout ReadContext) {
        guard let window = values[RuleFields.window] else { return }
        guard compiled.hasWindow else {
            return context.report(
                window.node.problem(
                    .noEffect, "the statement has no window", severity: .warning,
                    hint: "add GROUP BY clientid, tumblingwindow(mi, 1) to it"))
        }
        guard let node = window.node(StatefulFields.time), let text = node.text else { return }
        let names = CompiledRule.inputNames(ofSQL: compiled.sql)
        let diagnostics = RowCondition.compile(text, ruleID: "", outputs: nil, tables: compiled.options.tables)
            .diagnostics
        for diagnostic in diagnostics { context.report(diagnostic.problem(in: node)) }
        if text.utf8.allSatisfy({ $0 == UInt8(ascii: "_") || Character(Unicode.Scalar($0)).isLetter }),
            !names.contains(text)
        {
            context.report(
                node.problem(.badValue, "there is no column \"\(text)\"", hint: "did you mean payload.\(text)?"))
        }
    }

    private func alarm(_ context: inout ReadContext) -> StateSettings.Alarm? {
        let alarms = [RuleFields.silent, RuleFields.sustained].compactMap { values[$0] }
        guard let alarm = alarms.last else { return nil }
        let isSilence = values[RuleFields.sustained] == nil
        if alarms.count > 1 || compiled.hasWindow || compiled.hasLag {
            context.report(
                alarm.node.problem(
                    .conflict, "a rule can have only one of a window, lag, silent and sustained",
                    hint: "republish its rows to a second rule"))
        }
        if let key = alarm.node(StatefulFields.key), let text = key.text, !text.hasSubstring("${"),
            CompiledRule.inputNames(ofSQL: compiled.sql).contains(String(text.prefix { $0 != "." }))
        {
            context.report(
                key.problem(
                    .conflict, "this key is the same string for all rows", severity: .warning,
                    hint: "write \"${\(text)}\""))
        }
        return StateSettings.Alarm(
            isSilence: isSilence, key: alarm[StatefulFields.key],
            duration: alarm[StatefulFields.duration].wholeMilliseconds,
            resolves: alarm[StatefulFields.resolve])
    }
}

extension Duration {
    var wholeNanoseconds: Int64 { components.seconds * 1_000_000_000 + components.attoseconds / 1_000_000_000 }
    fileprivate var wholeMilliseconds: Int64 { wholeNanoseconds / 1_000_000 }
}
