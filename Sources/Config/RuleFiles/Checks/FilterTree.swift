/// The topic filters of all rules by their levels: finds those that a republished message can match without a look at each.
struct FilterTree {
    /// A filter by the numbers of its rule and of itself in the rule's FROM.
    struct Place: Hashable {
        var rule: Int
        var filter: Int
    }

    private struct Node {
        var children: [String: Int] = [:]
        /// Filters that end here.
        var ends: [Place] = []
        /// Filters whose next level is `#`.
        var rests: [Place] = []
    }

    private var nodes = [Node()]

    /// - Parameter filters: by rule.
    init(_ filters: [[String]] = []) {
        for (rule, filters) in filters.enumerated() {
            for (number, filter) in filters.enumerated() { add(filter, Place(rule: rule, filter: number)) }
        }
    }

    /// The bound on the work of one search over all rules.
    static func maxSteps(rules: Int) -> Int { 250_000 + 50 * rules }

    mutating func add(_ filter: String, _ place: Place) {
        var node = 0
        for level in filter.split(separator: "/", omittingEmptySubsequences: false) {
            if level == "#" { return nodes[node].rests.append(place) }
            if let next = nodes[node].children[String(level)] {
                node = next
            } else {
                nodes[node].children[String(level)] = nodes.count
                node = nodes.count
                nodes.append(Node())
            }
        }
        nodes[node].ends.append(place)
    }

    /// Filters that a topic of this pattern can match; only some of them when `steps` runs out.
    func matches(_ pattern: TopicPattern, steps: inout Int) -> Set<Place> {
        var found: Set<Place> = []
        var pending = [(index: 0, level: 0)]
        while steps > 0, let (index, level) = pending.popLast() {
            let node = nodes[index]
            found.formUnion(node.rests)
            steps -= 1 + node.rests.count
            switch pattern.levels.dropFirst(level).first {
            case nil:
                found.formUnion(node.ends)
                steps -= node.ends.count
            case .text(let text):
                for name in text == "+" ? [text] : [text, "+"] {
                    if let child = node.children[name] { pending.append((child, level + 1)) }
                }
            case .part(let prefix, let suffix):
                for (name, child) in node.children where name == "+" || name.hasPrefix(prefix) && name.hasSuffix(suffix)
                {
                    pending.append((child, level + 1))
                }
                steps -= node.children.count
            case .any:
                pending.append((index, level + 1))
                pending += node.children.values.map { ($0, level) }
            }
        }
        return found
    }
}
