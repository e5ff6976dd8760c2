import Control
import Problems

/// Whether all nodes admit the same clients, and allow them the same.
enum DriftChecks {
    static func findings(_ evidence: Evidence) -> [Finding] {
        let nodes = evidence.activities.map { ($0.node, $0.activity.version, $0.activity.accessSettings) }
        return AccessDifference.all(among: nodes).map { difference in
            let (keys, groups) = (difference.keys, difference.groups)
            let sides = groups.map(\.listed).joined(separator: "; another on ")
            return Finding(
                .warning, .configuration, "access_differs", about: keys.first, on: groups.joined().sorted(),
                "A client's rights depend on the node that it reaches. For \(keys.listed), there is one setting on \(sides).",
                next:
                    "Make these keys, and the files that they name, the same on all nodes, and restart the changed ones, "
                    + "one at a time. All nodes share the users and rules of sluice ctl users and sluice ctl acl."
            ).explaining([Alarms.cluster.accessRulesDiffer.name])
        }
    }
}
