import ConfigSchema
import RuleEngine

/// Finds rules whose republished messages come back to them, by way of their own FROM or of other rules.
///
/// A WHERE that breaks the cycle is not seen: what is reported can happen, it need not. A topic of which nothing is known
/// until a message comes is not followed.
struct RepublishCycle {
    /// A message that the rule publishes and another takes.
    private struct Edge {
        let to: Int
        /// The template, and where it stands.
        let topic: YAMLNode
        /// The filter that takes it.
        let filter: String
    }

    private let rules: [RuleDefinition]
    private var edges: [[Edge]] = []
    /// The search is quadratic where many rules feed each other, so its work is bounded.
    private var steps: Int

    static func problems(_ definition: RuleSetDefinition) -> [ConfigProblem] {
        var search = RepublishCycle(definition.rules.filter(\.isEnabled))
        return search.problems()
    }

    private init(_ rules: [RuleDefinition]) {
        self.rules = rules
        steps = 250_000 + 50 * rules.count
        let filters = rules.map(Self.filters)
        var tree = FilterTree()
        for (rule, filters) in filters.enumerated() {
            for (number, filter) in filters.enumerated() {
                tree.add(filter, FilterTree.Place(rule: rule, filter: number))
            }
        }
        for rule in rules {
            let found = edges(of: rule, filters, tree)
            edges.append(found)
        }
    }

    private static func filters(_ rule: RuleDefinition) -> [String] {
        rule.compiled.topics.compactMap { if case .filter(let filter) = $0 { filter } else { nil } }
    }

    private mutating func edges(of rule: RuleDefinition, _ filters: [[String]], _ tree: FilterTree) -> [Edge] {
        rule.actions.flatMap { use -> [Edge] in
            guard case .republish(let arguments) = use.kind,
                let node = (use.node["args"] ?? use.node["republish"])?["topic"]
            else { return [] }
            if case .boolean(true) = arguments.directDispatch { return [] }
            let patterns = TopicPattern.patterns(
                arguments.topic, extensions: arguments.extensions, topics: topics(of: rule))
            // Of each rule the first filter that takes it.
            var taken: [Int: Int] = [:]
            for pattern in patterns where !pattern.isUnknown {
                for place in tree.matches(pattern, steps: &steps) {
                    taken[place.rule] = min(place.filter, taken[place.rule] ?? .max)
                }
            }
            return taken.sorted { $0.key < $1.key }.map { index, filter in
                Edge(to: index, topic: node, filter: filters[index][filter])
            }
        }
    }

    /// What `${topic}` can be: FROM's filters, if the statement selects the column as it is.
    private func topics(of rule: RuleDefinition) -> [String] {
        CompiledRule.selectsTopic(ofSQL: rule.sql) ? Self.filters(rule) : []
    }

    private mutating func problems() -> [ConfigProblem] {
        var told: Set<Set<Int>> = []
        var problems: [ConfigProblem] = []
        for start in rules.indices {
            if let cycle = shortestCycle(from: start), told.insert(Set(cycle.map(\.to))).inserted {
                problems.append(problem(start, cycle))
            }
            if steps <= 0, let action = rules[start].actions.first {
                let message = "too many rules feed each other to search them all for cycles"
                return problems + [
                    action.node.problem(.republishCycle, message, severity: .info, hint: "max_hops ends any cycle")
                ]
            }
        }
        return problems
    }

    /// The edges of a shortest way back to the rule; nil where there is none.
    private mutating func shortestCycle(from start: Int) -> [Edge]? {
        var arrivals: [Int: (from: Int, edge: Edge)] = [:]
        var queue = [start][...]
        while let rule = queue.popFirst() {
            steps -= edges[rule].count
            for edge in edges[rule] where arrivals[edge.to] == nil {
                arrivals[edge.to] = (rule, edge)
                queue.append(edge.to)
                guard edge.to == start else { continue }
                let way = sequence(first: (from: rule, edge: edge)) { $0.from == start ? nil : arrivals[$0.from] }
                return way.map(\.edge).reversed()
            }
        }
        return nil
    }

    private func problem(_ start: Int, _ cycle: [Edge]) -> ConfigProblem {
        let first = cycle[0]
        let topic = first.topic.text ?? ""
        let names = ([start] + cycle.map(\.to)).map { rules[$0].id }.joined(separator: " → ")
        var hint = "publish to a topic outside of \"\(first.filter)\", or leave it out with WHERE"
        let message: String
        if cycle.count == 1 {
            message = "the rule takes what it republishes: \"\(topic)\" can match its own FROM \"\(first.filter)\""
            hint += "; the rule does not republish its own messages again, other actions run"
        } else {
            let places = cycle.dropFirst().map { "\($0.topic.source.name):\($0.topic.start)" }.joined(separator: ", ")
            message = "republished messages go in a circle: \(names)"
            hint += "; it goes on at \(places), and max_hops ends it"
        }
        return ConfigProblem(
            .republishCycle, message, severity: .warning, hint: hint, in: first.topic.source, at: first.topic.start,
            length: first.topic.markedLength)
    }
}
