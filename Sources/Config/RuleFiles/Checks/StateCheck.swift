import ConfigSchema
import RuleEngine

/// Finds an alarm, a filter or an analytic function that cannot do what its rule says.
enum StateCheck {
    static func problems(_ rule: RuleDefinition) -> [ConfigProblem] {
        let onChange = (rule.state?.settings.filters ?? rule.gate)?.onChange
        guard rule.state != nil || onChange != nil, let sql = rule.node["sql"] else { return [] }
        let outline = StatementOutline(rule.compiled)
        let alarm = rule.state?.settings.alarm
        let findings: [(ProblemCode, StatementOutline.Finding?)] = [
            (.fixedChange, onChange.flatMap { FixedChangeCheck.finding(in: outline, $0) }),
            (.fixedChange, FixedChangeCheck.fixedCondition(in: outline)),
            (.cancelledTimer, CancellationCheck.finding(in: outline, key: alarm?.key)),
            (.missingDeviceKey, DeviceKeyCheck.missingPartition(in: outline)),
        ]
        var problems = findings.compactMap { code, finding in
            finding.map { sql.warning(code, $0.message, hint: $0.hint, at: $0.span) }
        }
        if let alarm, alarm.key == nil,
            let device = DeviceKeyCheck.missingKey(in: outline, separatesTopics: rule.state?.separatesTopics == true),
            let entry = rule.node.entries?.first(where: { $0.name == (alarm.isSilence ? "silent" : "sustained") })
        {
            problems.append(
                entry.key.warning(
                    .missingDeviceKey,
                    "\(entry.name) without a key does not tell a client's devices apart by `\(device)`",
                    hint: "add key: \"${\(device)}\""))
        }
        return problems
    }
}
