import Buffers
import Control
import JSONTree
import Problems
import RowQueue

/// Makes a finding of each active alarm. ``Checks`` drops those whose cause is reported already, so that an alarm of a
/// later version is never hidden.
enum AlarmChecks {
    static func findings(_ evidence: Evidence) -> [Finding] {
        let actions = Set(evidence.health?.verdicts.filter { $0.kind == .action }.map(\.id) ?? [])
        // A node's own alarm says more than those that the other nodes raise about it.
        let repeated = evidence.alarms.filter { $0.id == Alarms.rules.incomplete.id }.map {
            Alarms.rules.incompleteOnPeer.id(of: $0.node)
        }
        return evidence.alarms.filter { !repeated.contains($0.id) }.map { alarm in
            let kind = AlarmKind.named(alarm.kind)
            var subject = alarm.subject
            var nodes = [alarm.node]
            if kind.subject == .node, let member = subject.take() {
                nodes = [member]
            } else if subject.map(actions.contains) == true {
                // Every node raises an action's alarms.
                nodes = []
            } else if kind.subject == .action, let rule = subject.flatMap(DeadLetter.rule(ofSink:)) {
                (subject, nodes) = (rule, [])
            } else if kind.subject == .certificateUser {
                subject = alarm.details["file"]?.string
            }
            return Finding(
                AlarmKind.Severity(rawValue: alarm.severity) == .warning ? .warning : .problem, kind.area, kind.name,
                about: subject, on: nodes, "Alarm \(ShortForm.naming(alarm.name)): \(alarm.cause)", next: alarm.remedy)
        }
    }
}
