import Buffers

/// The verdict on a rule, an action, a listener or a subscriber. Every surface shows it as it is. [ADR-0046]
package struct Health: ControlMessage, Equatable {
    /// The worst first.
    package enum State: String, ControlMessage, CaseIterable {
        case failing, degraded, paused, unknown, healthy
        /// Nothing has shown that it works, or that it does not.
        case idle
        case disabled

        /// Whether an operator should look at it.
        package var needsAttention: Bool { [.failing, .degraded, .paused, .unknown].contains(self) }

        var rank: Int { Self.allCases.prefix { $0 != self }.count }
    }

    package var state: State
    /// A ``HealthReason``. It is text, so that a node can pass on the reason of a later version.
    package var reason: String
    /// The cause, in sentences.
    package var message: String
    /// The error behind the cause, such as `HTTP status 503`, for a surface that words the rest in another language.
    package var detail: String?
    /// The next step; null if there is nothing to do.
    @Nullable package var next: String?
    /// In a cluster, the nodes that have the problem, if it belongs to particular nodes.
    package var nodes: [String]?
    /// The nodes whose facts the verdict lacks.
    package var missingNodes: [String]?
    /// The object's own that wait for a replay; nil for none.
    package var deadLetters: Int?

    /// The message without its remarks on missing nodes and dead letters, which a rule makes once for all its actions.
    var cause: String {
        let remarks = [missingNodes.map(Self.remark(missingNodes:)), deadLetters.map(Self.remark(deadLetters:))]
        return remarks.compactMap { $0 }.reduce(message) { $0.replacing(" " + $1, with: "") }
    }

    package init(_ reason: HealthReason, _ message: String, detail: String? = nil, next: String? = nil) {
        state = reason.state
        self.reason = reason.rawValue
        self.message = ShortForm.naming(message)
        self.detail = detail
        self.next = next
    }

    /// For an object of which no node has given facts.
    package static let notReported = Health(
        .notReported,
        "No node has reported on it. It has just been added or removed.",
        next: "Ask again.")
}

extension Health {
    /// The first of those with the worst state.
    static func worst(_ verdicts: [Health]) -> Health? { verdicts.min { $0.state.rank < $1.state.rank } }

    /// The worst of the nodes' problems, with all nodes that have it.
    static func worst<Facts>(on cluster: ClusterFacts<Facts>, _ problem: (Facts) -> Health?) -> Health? {
        let found = cluster.nodes.compactMap { node, facts in problem(facts).map { (node: node, verdict: $0) } }
        guard var verdict = worst(found.map(\.verdict)) else { return nil }
        guard cluster.nodes.count + cluster.missingNodes.count > 1 else { return verdict }
        let nodes = found.filter { $0.verdict.reason == verdict.reason }.map(\.node)
        verdict.nodes = nodes
        verdict.message += " This affects \(nodes.joined(separator: ", "))."
        return verdict
    }

    /// A known problem stays the verdict. Without one, a node that has not answered may have any.
    func lacking(_ missingNodes: [String]) -> Health {
        guard !missingNodes.isEmpty, state != .disabled else { return self }
        let sentence = Self.remark(missingNodes: missingNodes)
        var verdict = self
        if state.rank < State.unknown.rank {
            verdict.message += " " + sentence
        } else {
            verdict = Health(
                .nodeMissing, sentence + " The other nodes report no problem.",
                next: "Start the nodes that do not answer: sluice ctl cluster status")
        }
        verdict.missingNodes = missingNodes
        return verdict
    }

    /// It leaves the state as it is.
    /// - Parameter sink: the id under which `dlq` lists them.
    func mentioning(deadLetters count: Int, of sink: String) -> Health {
        guard count > 0 else { return self }
        var verdict = self
        verdict.deadLetters = count
        verdict.message += " " + Self.remark(deadLetters: count)
        verdict.next = next ?? "Replay or purge the dead letters: sluice ctl dlq show --action '\(sink)'"
        return verdict
    }

    private static func remark(missingNodes: [String]) -> String {
        "\(missingNodes.joined(separator: ", ")) did not report."
    }

    private static func remark(deadLetters count: Int) -> String {
        count == 1 ? "1 dead letter is waiting." : "\(count) dead letters are waiting."
    }
}

/// What the nodes know about one object.
package struct ClusterFacts<Facts> {
    /// Sorted by node, so that every node arrives at the same verdict.
    let nodes: [(node: String, facts: Facts)]
    let missingNodes: [String]

    package init(_ nodes: [String: Facts], missingNodes: [String] = []) {
        self.nodes = nodes.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
        self.missingNodes = missingNodes.sorted()
    }

    var all: [Facts] { nodes.map(\.facts) }
}

extension String {
    /// With a capital letter and a full stop.
    var asSentence: String { prefix(1).uppercased() + dropFirst() + (hasSuffix(".") ? "" : ".") }
}
