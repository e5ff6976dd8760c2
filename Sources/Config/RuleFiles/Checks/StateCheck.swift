import ConfigSchema
import RuleEngine

/// Finds an alarm, a filter or an analytic function that cannot do what its rule says.
enum StateCheck {
    static func problems(_ rule: RuleDefinition) -> [ConfigProblem] {
        guard let filters = rule.state?.settings.filters ?? rule.gate, let sql = rule.node["sql"] else { return [] }
        let outline = StatementOutline(rule.compiled)
        let alarm = rule.state?.settings.alarm
        let findings: [(ProblemCode, StatementOutline.Finding?)] = [
            (.fixedChange, filters.onChange.flatMap { FixedChangeCheck.finding(in: outline, $0) }),
            (.fixedChange, FixedChangeCheck.fixedCondition(in: outline)),
            (.cancelledTimer, CancellationCheck.finding(in: outline, key: alarm?.key)),
            (.missingDeviceKey, DeviceKeyCheck.missingPartition(in: outline)),
        ]
        var problems = findings.compactMap { code, finding in
            finding.map { sql.warning(code, $0.message, hint: $0.hint, at: $0.span) }
        }
        // The filters of a window or an alert have its key by default.
        let keyed = rule.compiled.selectsRows ? ["on_change", "suppress", "throttle"] : ["silent", "sustained"]
        let device =
            rule.compiled.selectsRows
            ? DeviceKeyCheck.elementName(in: outline)
            : DeviceKeyCheck.missingKey(in: outline, separatesTopics: rule.state?.separatesTopics == true)
        for entry in rule.node.entries ?? [] where keyed.contains(entry.name) && !entry.value.isNull {
            guard let device, entry.value["key"]?.isNull != false else { continue }
            problems.append(
                entry.key.warning(
                    .missingDeviceKey,
                    "\(entry.name) without a key does not tell a client's devices apart by `\(device)`",
                    hint: "add key: \"${\(device)}\""))
        }
        return problems
    }
}
