import Control
import Problems

/// What the loaders say about the configuration, the access files and the rule files.
enum DiagnosticChecks {
    static func findings(_ evidence: Evidence) -> [Finding] {
        evidence.nodes.flatMap { facts in
            facts.diagnostics.map { finding($0, facts) } + pendingRestart(facts)
        }
    }

    private static func finding(_ diagnostic: DoctorFacts.Diagnostic, _ facts: DoctorFacts) -> Finding {
        let area: Area = diagnostic.origin == .rules ? .rules : .configuration
        let codes =
            area == .rules
            ? (invalid: "rules_invalid", warning: "rules_warning", unknown: "rules_not_checked")
            : (invalid: "config_invalid", warning: "config_warning", unknown: "config_not_checked")
        let text = [diagnostic.place, diagnostic.code, diagnostic.message].compactMap { $0 }.joined(separator: ": ")
        let subject = diagnostic.place ?? diagnostic.message
        func finding(_ severity: Finding.Severity, _ code: String, _ message: String, next: String) -> Finding {
            Finding(severity, area, code, about: subject, on: [facts.node], message, next: next)
        }
        let command = diagnostic.origin == .rules ? "sluice rules check FOLDER" : "sluice config show"
        guard diagnostic.isError else {
            return finding(.warning, codes.warning, text, next: diagnostic.hint ?? "Correct it, and run: \(command)")
        }
        // What the broken part names could not be read.
        let hidden: [Area] =
            facts.installation == nil
            ? [.listeners, .secrets, .certificates, .limits, .disk, .rules]
            : diagnostic.origin == .rules ? [.secrets, .certificates, .disk] : []
        guard !diagnostic.isUncertain else {
            return finding(
                .unknown, codes.unknown, text + ". The node's own process may have it.",
                next: "Run sluice doctor as the node's user and with its variables, or while the node is running."
            ).preventing(hidden + [area])
        }
        let effect = facts.activity == nil ? "" : "The node would not start again. "
        let hint = diagnostic.hint.map { $0.hasSuffix("?") ? $0 + " " : $0 + ". " } ?? "Correct it. "
        return finding(.problem, codes.invalid, effect + text, next: hint + "Then run sluice doctor again.")
            .preventing(hidden)
    }

    private static func pendingRestart(_ facts: DoctorFacts) -> [Finding] {
        guard let keys = facts.activity?.changedKeys, !keys.isEmpty else { return [] }
        return [
            Finding(
                .warning, .configuration, "restart_pending", on: [facts.node],
                "The configuration has changed since the node started: \(keys.listed).",
                next: "Restart the node; in a cluster, one node at a time. Its active values: sluice ctl conf show")
        ]
    }
}
