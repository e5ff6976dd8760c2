import RowQueue
import Testing

@Suite struct QueueMatcherTests {
    /// An inline webhook of a rule. Its definition follows from its URL and its other keys.
    struct Hook {
        var url: UInt64
        var keys: UInt64 = 0
        var name: String?
        var token: UInt64 = 0
    }

    private func actions(_ hooks: [Hook], rule: String, sql: UInt64, rank: UInt64 = 1) -> [ActionIdentity] {
        hooks.enumerated().map { index, hook in
            var action = ActionIdentity(id: "http:\(rule)~\(index + 1)")
            action.name = hook.name
            action.rules = [rule]
            action.statements = [sql]
            action.destination = hook.url
            action.definition = 100 * hook.url + 10 * hook.token + hook.keys
            action.credentials = hook.token
            action.rank = rank
            return action
        }
    }

    /// - Returns: for each new webhook, the position of the old one whose queue it gets.
    private func match(
        _ old: [Hook], _ new: [Hook], rule: String = "r", sql: UInt64 = 1, rank: UInt64 = 2, removed: Bool = false
    ) -> [Int?] {
        var manifest = RuleManifest()
        manifest.actions = actions(new, rule: rule, sql: sql, rank: rank)
        return QueueMatcher.match(
            manifest, to: actions(old, rule: "r", sql: 1).map { .init($0, isRemoved: removed) }, maxRank: 2)
    }

    @Test func `a queue follows its action to another position`() {
        #expect(match([Hook(url: 1)], [Hook(url: 2), Hook(url: 1)]) == [nil, 0])
        #expect(match([Hook(url: 1)], [Hook(url: 2), Hook(url: 1, keys: 1)]) == [nil, 0])
        #expect(match([Hook(url: 1), Hook(url: 2)], [Hook(url: 2, keys: 1), Hook(url: 1, keys: 1)]) == [1, 0])
    }

    @Test func `a corrected URL keeps its queue if nothing else could be meant`() {
        #expect(match([Hook(url: 1), Hook(url: 2)], [Hook(url: 2), Hook(url: 3, keys: 1)]) == [1, 0])
        #expect(match([Hook(url: 1)], [Hook(url: 2), Hook(url: 3)]) == [nil, nil])
        #expect(match([Hook(url: 1), Hook(url: 2)], [Hook(url: 3), Hook(url: 4)]) == [nil, nil])
    }

    @Test func `a node that has missed generations takes no URL for a correction`() {
        #expect(match([Hook(url: 1)], [Hook(url: 2)], rank: 3) == [nil])
        #expect(match([Hook(url: 1)], [Hook(url: 1, keys: 1)], rank: 3) == [0])
    }

    @Test func `names decide`() {
        let old = [Hook(url: 1, name: "a"), Hook(url: 2, name: "b")]
        #expect(match(old, [Hook(url: 1, name: "b"), Hook(url: 3, name: "a")]) == [1, 0])
        #expect(match([Hook(url: 1, name: "a")], [Hook(url: 2, name: "b")]) == [nil])
    }

    @Test func `another account at the same URL gets no rows`() {
        #expect(match([Hook(url: 1)], [Hook(url: 1, token: 1)]) == [0])
        #expect(match([Hook(url: 1, name: "a")], [Hook(url: 1, keys: 1, name: "b")]) == [0])
        #expect(match([Hook(url: 1, name: "a")], [Hook(url: 1, name: "b", token: 1)]) == [nil])
        #expect(match([Hook(url: 1)], [Hook(url: 1, token: 1)], removed: true) == [nil])
    }

    @Test func `a renamed rule keeps its queues, and another rule gets none`() {
        #expect(match([Hook(url: 1)], [Hook(url: 1, keys: 1)], rule: "s") == [0])
        #expect(match([Hook(url: 1)], [Hook(url: 1)], rule: "s", sql: 2) == [0])
        #expect(match([Hook(url: 1)], [Hook(url: 2)], rule: "s") == [nil])
    }

    @Test func `a removed action gets its rows back only with its own URL`() {
        #expect(match([Hook(url: 1)], [Hook(url: 1, keys: 1)], removed: true) == [0])
        #expect(match([Hook(url: 1)], [Hook(url: 2)], removed: true) == [nil])
    }
}
