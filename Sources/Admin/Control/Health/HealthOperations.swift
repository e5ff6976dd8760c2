/// Which verdicts are wanted.
package struct HealthQuery: ControlMessage {
    package enum Kind: String, ControlMessage, CaseIterable { case rule, action, listener }

    /// Nil for all, like the next.
    package var kind: Kind?
    package var id: String?

    package init(_ kind: Kind? = nil, id: String? = nil) {
        self.kind = kind
        self.id = id
    }

    func includes(_ kind: Kind, _ id: String) -> Bool { (self.kind ?? kind) == kind && (self.id ?? id) == id }
}

/// The verdicts over all nodes.
package struct HealthReport: ControlMessage {
    package struct Entry: ControlMessage {
        package var kind: HealthQuery.Kind
        package var id: String
        package var health: Health
    }

    /// Rules, actions and listeners, each sorted by id.
    package var verdicts: [Entry]
    package var missingNodes: [String]

    package func byID(_ kind: HealthQuery.Kind) -> [String: Health] {
        Dictionary(verdicts.filter { $0.kind == kind }.map { ($0.id, $0.health) }) { first, _ in first }
    }
}

/// How many objects of the cluster are in each state, and the worst of them.
package struct HealthSummary: ControlMessage {
    /// By state, like the next three.
    package var rules: [String: Int]
    package var actions: [String: Int]
    package var listeners: [String: Int]
    package var subscribers: [String: Int]
    /// The rules, actions and listeners that need attention, the worst first; at most 100.
    package var problems: [HealthReport.Entry]
    /// The nodes that have not answered. Their subscribers are not counted.
    package var missingNodes: [String]
}

/// Each node gives its facts, and the node that is asked judges them. [ADR-0046]
package enum HealthOperations {
    private static let maxProblems = 100

    static let all: [any AnyControlOperation] = [facts, subscribers, verdicts, summary]

    /// Verdicts are polled, so they wait only a second for a frozen node.
    private static let facts = ControlOperation<HealthQuery, HealthFacts>.query("health.facts") {
        plane, caller, query in
        HealthFacts(query, plane, caller)
    }.with(peerTimeout: .seconds(1))

    /// This node's subscribers, by state.
    package static let subscribers = ControlOperation<Empty, [String: Int]>.query("health.subscribers") { plane, _, _ in
        try plane.subscribers.counts()
    }.with(peerTimeout: .seconds(1))

    package static let verdicts = ControlOperation<HealthQuery, HealthReport>.query("health.verdicts") {
        plane, caller, query in
        HealthReport(try plane.gather(facts, query, as: caller))
    }

    package static let summary = ControlOperation<Empty, HealthSummary>.query("health.summary") { plane, caller, none in
        var judged: Result<HealthReport, any Error>?
        let sessions = try plane.gather(
            subscribers, none, as: caller,
            meanwhile: { judged = Result { try verdicts.body(plane, caller, HealthQuery()) } })
        let report = try judged?.get() ?? verdicts.body(plane, caller, HealthQuery())
        func counts(_ kind: HealthQuery.Kind) -> [String: Int] {
            Health.State.counts { state in report.verdicts.count { $0.kind == kind && $0.health.state == state } }
        }
        let problems = Health.State.allCases.filter(\.needsAttention).flatMap { state in
            report.verdicts.filter { $0.health.state == state }
        }
        return HealthSummary(
            rules: counts(.rule), actions: counts(.action), listeners: counts(.listener),
            subscribers: sessions.values.reduce(into: [String: Int]()) { $0.merge($1, uniquingKeysWith: +) },
            problems: Array(problems.prefix(maxProblems)),
            missingNodes: Set(report.missingNodes + sessions.missingNodes).sorted())
    }
}

extension HealthReport {
    fileprivate init(_ gathered: Gathered<HealthFacts>) {
        let missing = gathered.missingNodes
        func judge<Facts>(
            _ kind: HealthQuery.Kind, _ objects: (HealthFacts) -> [HealthFacts.Object<Facts>],
            _ verdict: (String, ClusterFacts<Facts>) -> Health
        ) -> [Entry] {
            var byID: [String: [String: Facts]] = [:]
            for answer in gathered.answers {
                for object in objects(answer.value) { byID[object.id, default: [:]][answer.node] = object.facts }
            }
            return byID.sorted { $0.key < $1.key }.map { id, nodes in
                Entry(kind: kind, id: id, health: verdict(id, ClusterFacts(nodes, missingNodes: missing)))
            }
        }
        let actions = judge(.action, \.actions) { Health.ofAction($0, $1) }
        let byID = Dictionary(uniqueKeysWithValues: actions.map { ($0.id, $0.health) })
        let rules = judge(.rule, \.rules) { Health.ofRule($0, $1, actions: byID) }
        let listeners = judge(.listener, \.listeners) { Health.ofListener($0, $1) }
        self.init(verdicts: rules + actions + listeners, missingNodes: missing)
    }
}
