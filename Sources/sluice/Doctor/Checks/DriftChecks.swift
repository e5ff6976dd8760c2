import Control

/// Whether all nodes admit the same clients, and allow them the same.
enum DriftChecks {
    /// One finding for the keys that divide the nodes in the same way. A listener is compared among the nodes that have it.
    static func findings(_ evidence: Evidence) -> [Finding] {
        let nodes = evidence.activities.sorted { $0.node < $1.node }
        var keysByDivision: [[[String]]: [String]] = [:]
        for key in Set(nodes.flatMap { $0.activity.accessSettings.keys }).sorted() {
            var groups: [UInt64: [String]] = [:]
            for (node, activity) in nodes {
                if let hash = activity.accessSettings[key] { groups[hash, default: []].append(node) }
            }
            guard groups.count > 1 else { continue }
            keysByDivision[groups.values.sorted { $0.lexicographicallyPrecedes($1) }, default: []].append(key)
        }
        return keysByDivision.sorted { $0.value.lexicographicallyPrecedes($1.value) }.map { groups, keys in
            let sides = groups.map(\.listed).joined(separator: "; another on ")
            return Finding(
                .warning, .configuration, "access_differs", about: keys.first, on: groups.joined().sorted(),
                "A client's rights depend on the node that it reaches. For \(keys.listed), there is one setting on \(sides).",
                next:
                    "Make these keys, and the files that they name, the same on all nodes, and restart the changed ones, "
                    + "one at a time. All nodes share the users and rules of sluice ctl users and sluice ctl acl.")
        }
    }
}
