import Broker
import ConfigSchema
import JSONTree

extension AdminCommands {
    func ruleList() -> Result {
        let rules = self.rules.ruleStatuses
        let lines =
            rules.map { "Rule{id=\($0.id), name=\($0.name), enabled=\($0.isEnabled), descr=\($0.description)}\n" }
            + self.rules.missingRules.map { "\($0.id) cannot run on this node: \($0.reason)\n" }
        return Result(
            text: lines.isEmpty ? "No rules.\n" : lines.joined(),
            data: .array(rules.map { data($0) }))
    }

    func rule(_ id: String) throws(AdminError) -> Result {
        let rules = self.rules.ruleStatuses
        guard let rule = rules.first(where: { $0.id == id }) else {
            if let missing = self.rules.missingRules.first(where: { $0.id == id }) {
                throw .notFound("the rule \"\(id)\" cannot run on this node: \(missing.reason)")
            }
            throw .notFound("there is no rule \"\(id)\"; the rules are: \(rules.map(\.id).joined(separator: ", "))")
        }
        var text = "Id:\n  \(rule.id)\nName:\n  \(rule.name)\nDescription:\n  \(rule.description)\n"
        text += "Enabled:\n  \(rule.isEnabled)\nFile:\n  \(rule.origin)\n"
        text += "SQL:\n" + rule.sql.split(separator: "\n").map { "  \($0)\n" }.joined()
        if !rule.options.isEmpty { text += "Holds back by:\n" + rule.options.map { "  \($0)\n" }.joined() }
        text += "Metrics:\n" + rule.metrics.map { "  \(padded($0.name, 24)): \($0.value)\n" }.joined()
        if !rule.problems.isEmpty { text += "Problems on this node:\n" + rule.problems.map { "  \($0)\n" }.joined() }
        if let failure = rule.totals.lastFailure { text += "Last error:\n  \(line(failure))\n" }
        text += "Actions:\n"
        for action in rule.actions {
            text += "- Name: \(action.name)\n  \(figures(action))\n"
        }
        if let letter = rule.deadLetter { text += "Dead letters:\n- Name: \(letter.name)\n  \(figures(letter))\n" }
        if !rule.memory.isEmpty {
            text += "Remembers:\n"
            for table in rule.memory {
                text += "  \(padded(table.option, 24)): \(table.keys) keys, \(table.forgotten) forgotten\n"
            }
        }
        return Result(text: text, data: data(rule))
    }

    private func line(_ failure: RuleFailure) -> String {
        let place =
            switch failure.part {
            case .statement: ""
            case .condition: "the condition of an action: "
            case .template: "a template of an action: "
            case .republish: "a republish: "
            }
        let time = Timestamp.rfc3339(milliseconds: failure.milliseconds)
        return "\(time) \(place)\(failure.error.name): \(failure.error.explanation)"
    }

    private func figures(_ action: RuleStatus.Action) -> String {
        let skipped = action.skipped.map { ", skipped: \($0)" } ?? ""
        return "success: \(action.success), failed: \(action.failed), dropped: \(action.dropped), "
            + "queued: \(action.queued)\(skipped)"
    }

    private func data(_ rule: RuleStatus) -> JSONValue {
        .object([
            "id": .string(rule.id), "name": .string(rule.name), "description": .string(rule.description),
            "enable": .boolean(rule.isEnabled), "sql": .string(rule.sql), "origin": .string(rule.origin),
            "generation": .integer(rule.generation), "problems": .array(rule.problems.map { .string($0) }),
            "metrics": .object(Dictionary(uniqueKeysWithValues: rule.metrics.map { ($0.name, .integer($0.value)) })),
            "actions": .array(rule.actions.map { data($0) }),
            "last_error": rule.totals.lastFailure.map { data($0) } ?? .null,
            "dead_letters": rule.deadLetter.map { data($0) } ?? .null,
            "remembers": .object(
                Dictionary(
                    uniqueKeysWithValues: rule.memory.map {
                        ($0.option, .object(["keys": .integer($0.keys), "forgotten": .integer($0.forgotten)]))
                    })),
        ])
    }

    private func data(_ failure: RuleFailure) -> JSONValue {
        .object([
            "at": .integer(Int(failure.milliseconds)), "error": .string(failure.error.name),
            "message": .string(failure.error.explanation),
            "part": .string(failure.part.rawValue),
        ])
    }

    private func data(_ action: RuleStatus.Action) -> JSONValue {
        var members: [String: JSONValue] = [
            "name": .string(action.name), "success": .integer(action.success), "failed": .integer(action.failed),
            "dropped": .integer(action.dropped), "queued": .integer(action.queued),
        ]
        if let skipped = action.skipped { members["skipped"] = .integer(skipped) }
        return .object(members)
    }

    func reload() throws(AdminError) -> Result {
        let report = rules.load(again: true)
        if let refusal = report.refusal { throw AdminError(refusal) }
        guard report.isInForce else {
            let failure = report.sinkFailure.map { $0 + "\n" } ?? ""
            throw .failed(
                "the rule files were refused, the rules before stay in force:\n"
                    + ProblemRenderer().render(report.problems + report.failedTests) + failure)
        }
        let text =
            "Rules of generation \(report.generation) are in force: \(report.added.count) added, "
            + "\(report.changed.count) changed, \(report.removed.count) removed.\n"
        if let heldBack = report.heldBack {
            throw .conflict("the rule files were applied only in part: \(heldBack)\n\(text.dropLast())")
        }
        return Result(
            text: text,
            data: .object([
                "generation": .integer(report.generation), "added": .array(report.added.map { .string($0) }),
                "changed": .array(report.changed.map { .string($0) }),
                "removed": .array(report.removed.map { .string($0) }),
            ]))
    }
}
