import Buffers
import Control
import JSONTree

/// Makes a finding of each active alarm. ``Checks`` drops those whose cause is reported already, so that an alarm of a
/// later version is never hidden.
enum AlarmChecks {
    /// The other alarms are problems.
    private static let warnings: Set = [
        "certificate_expiring", "rules_drift", "payloads_invalid", "session_dropping", "sessions_dropping",
        "dead_letters_dropped", "archive_disk_low", "archive_copies", "archive_upload", "action_removed",
        "rule_removed", "source_session_lost", "session_log_lagging", "rows_unaffected", "replies_failed",
        "redis_replication", "malformed_row", "settings_not_in_force", "rule_failing", "rows_lost",
    ]

    /// For the alarms whose message has no next step.
    private static let remedies = [
        "rules_not_loaded": "Correct the files, and the node loads them by itself: sluice rules check FOLDER",
        "rule_state_unavailable": "Check the quorum and the nodes' versions: sluice ctl cluster status",
        "archive_maintenance": "Check the space and the permissions in the data directory's folder archive.",
        "settings_not_in_force": "Compare the node's configuration file with: sluice ctl conf shared",
        "disk_full": "Free or add space, but delete nothing in the data directory.",
        "storage_failed": "Check the disk and the log output, and then restart the node.",
        "storage_shortage": "Raise the node's LimitNOFILE= or its memory limit.",
        "storage_damaged":
            "Check the disk, and follow the alarm's advice, if any. Afterwards: sluice ctl alarms deactivate storage_damaged",
        "archive_disk_low": "Free or add space on the data directory's disk.",
        "archive_copies": "Start the core nodes that are down, and check their disks: sluice ctl cluster status",
        "archive_upload": "Check the bucket, and the connector that the archive's key upload names.",
        "dead_letters_dropped": "Raise the limits in rules.dead_letters, and see: sluice ctl dlq list",
        "action_removed": "Define the action again, or see its rows: sluice ctl dlq list",
        "rows_not_replicated": "Keep this node's data directory, and check the core nodes: sluice ctl cluster status",
        "rule_failing": "Find the rule's last error: sluice ctl rules list",
        "payloads_invalid": "Correct the publisher or the schema: sluice ctl payloads list",
        "authentication": "Repair the service or file that the entry in authentication names.",
        "authorization": "Repair the service or file that the entry in authorization.sources names.",
        "malformed_row": "Correct that row in the database.",
    ]

    static func findings(_ evidence: Evidence) -> [Finding] {
        let actions = Set(evidence.health?.verdicts.filter { $0.kind == .action }.map(\.id) ?? [])
        return evidence.alarms.map { alarm in
            var (code, subject) = parts(of: alarm)
            var nodes = [alarm.node]
            if code == "node_down" || code == "node_unfit", let member = subject.take() {
                nodes = [member]
            } else if subject.map(actions.contains) == true {
                // Every node raises an action's alarms.
                nodes = []
            } else if area(code) == .certificates {
                subject = alarm.details["file"]?.string
            }
            let (cause, next) = alarm.message.splitAtNextStep
            let title = ShortForm.naming(alarm.name)
            return Finding(
                warnings.contains(code) ? .warning : .problem, area(code), code, about: subject, on: nodes,
                "Alarm \(title): \(cause)",
                next: next ?? remedies[code] ?? "Read its details: sluice ctl alarms activated --all-nodes --json")
        }
    }

    /// An alarm's name is its kind, and may go on with `:` or `/` and a subject.
    static func parts(of alarm: AlarmRecord) -> (kind: String, subject: String?) {
        let kind = String(alarm.name.prefix { $0 != ":" && $0 != "/" })
        let subject = kind == alarm.name ? nil : String(alarm.name.dropFirst(kind.count + 1))
        // That of a listener's own authenticator.
        return (kind == "listener" ? "authentication" : kind, subject)
    }

    private static func area(_ code: String) -> Area {
        let prefixes: [(Area, [String])] = [
            (.certificates, ["certificate_", "revocation_"]), (.rules, ["rule", "payloads_"]),
            (.disk, ["disk_", "storage_", "archive_disk_"]), (.configuration, ["settings_"]),
            (.listeners, ["listener_", "auth", "malformed_"]),
            (.nodes, ["node_", "cluster_", "session_log_", "sessions_un", "sessions_not"]),
            (.actions, ["action", "row", "dead_", "destination_", "publishers_", "replies_"]),
            (.actions, ["source_", "archive_", "redis_"]),
        ]
        return prefixes.first { $0.1.contains(where: code.hasPrefix) }?.0 ?? .alarms
    }
}
