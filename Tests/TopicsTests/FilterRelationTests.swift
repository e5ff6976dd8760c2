import Testing
import Topics

@Suite struct FilterRelationTests {
    /// All sequences of up to that many levels.
    private static func paths(of levels: [String], depth: Int) -> [String] {
        depth == 1
            ? levels : levels + levels.flatMap { first in paths(of: levels, depth: depth - 1).map { "\(first)/\($0)" } }
    }

    private static func matches(_ filter: String, _ topic: String) -> Bool {
        let (wanted, levels) = (filter.split(separator: "/"), topic.split(separator: "/"))
        guard filter.hasPrefix("$") == topic.hasPrefix("$") else { return false }
        let fixed = wanted.prefix { $0 != "#" }
        return (wanted.last == "#" ? levels.count >= fixed.count : levels.count == fixed.count)
            && zip(fixed, levels).allSatisfy { $0 == "+" || $0 == $1 }
    }

    @Test func `filters intersect and cover each other as their sets of topics do`() {
        let plain = Self.paths(of: ["a", "$s", "+"], depth: 2)
        let filters = plain + plain.map { $0 + "/#" } + ["#"]
        let topics = Self.paths(of: ["a", "$s", "other"], depth: 4)
        let sets = Dictionary(
            uniqueKeysWithValues: filters.map { filter in (filter, Set(topics.filter { Self.matches(filter, $0) })) })
        for (first, a) in sets {
            for (second, b) in sets {
                let common = FilterRelation.intersection(first, second).map { filter in
                    topics.filter { Self.matches(filter, $0) }
                }
                #expect(Set(common ?? []) == a.intersection(b), "\(first) and \(second)")
                for (wanted, all) in sets {
                    #expect(
                        FilterRelation.cover([first, second], wanted) == all.isSubset(of: a.union(b)),
                        "\(first), \(second): \(wanted)")
                }
            }
        }
    }

    @Test func `filters overlap and contain each other as their topics do`() {
        func all(_ levels: [String]) -> [String] {
            levels + levels.flatMap { a in levels.flatMap { b in ["\(a)/\(b)"] + levels.map { "\(a)/\(b)/\($0)" } } }
        }
        let topics = all(["a", "$b", "c"]).flatMap { [$0, $0 + "/c"] }
        let filters = all(["a", "$b", "+", "#"]).filter { Array($0.utf8).withUnsafeBytes(TopicSyntax.isFilter) }
        let matched = filters.map { filter in
            Set(
                topics.filter { topic in
                    Array(filter.utf8).withUnsafeBytes { filter in
                        Array(topic.utf8).withUnsafeBytes { TopicSyntax.matches(filter: filter, topic: $0) }
                    }
                })
        }
        for (one, first) in zip(filters, matched) {
            for (other, second) in zip(filters, matched) {
                #expect(FilterRelation.overlap(one, other) == !first.isDisjoint(with: second), "\(one) \(other)")
                // `#` and `+/#` match the same topics, which the relation need not know.
                if FilterRelation.isSubset(one, of: other) { #expect(first.isSubset(of: second), "\(one) \(other)") }
            }
        }
        #expect(FilterRelation.isSubset("car/1/state", of: "car/+/state"))
        #expect(FilterRelation.isSubset("car", of: "car/#"))
    }
}
