import Testing

@testable import Control

/// The verdicts over time and over several nodes, which a real node would need minutes for.
struct HealthTests {
    /// One node's counters on a manual clock.
    private struct Node {
        var tracker = OutcomeTracker()
        var successes = 0
        var failures = 0

        mutating func at(_ second: Int, successes: Int = 0, failures: Int = 0) {
            self.successes += successes
            self.failures += failures
            tracker.read(
                successes: self.successes, failures: self.failures, quietPeriod: 60_000, wall: second * 1000,
                now: second * 1000)
        }

        var action: ActionFacts {
            var facts = ActionFacts()
            facts.rows = tracker.outcomes
            return facts
        }
    }

    private func reason(_ nodes: Node...) -> String {
        let facts = Dictionary(uniqueKeysWithValues: nodes.enumerated().map { ("n\($0)", $1.action) })
        return Health.ofAction("http:a", ClusterFacts(facts)).reason
    }

    @Test func `only a success ends a run of failures`() {
        var node = Node()
        #expect(reason(node) == "no_traffic")
        node.at(1, successes: 1)
        #expect(reason(node) == "working")
        node.at(2, failures: 3)
        node.at(1000)
        #expect(reason(node) == "deliveries_failing")
        node.at(1001, successes: 1)
        #expect(reason(node) == "working")
    }

    @Test func `an action and its rule give the receiver's error by itself`() {
        var action = ActionFacts()
        action.outage = "HTTP status 503"
        var rule = RuleFacts()
        rule.sinks = ["http:a"]
        let verdict = Health.ofAction("http:a", ClusterFacts(["n1": action]))
        #expect(verdict.detail == "HTTP status 503")
        #expect(Health.ofRule("a", ClusterFacts(["n1": rule]), actions: ["http:a": verdict]).detail == verdict.detail)
        #expect(Health.ofAction("http:a", ClusterFacts(["n1": ActionFacts()])).detail == nil)
    }

    @Test func `one failure among successes degrades for the quiet period`() {
        var node = Node()
        node.at(1, successes: 9, failures: 1)
        node.at(60, successes: 9)
        #expect(reason(node) == "rows_lost")
        node.at(61)
        #expect(reason(node) == "working")
    }

    @Test func `a success that may precede the failure is no evidence`() {
        var node = Node()
        node.at(1, successes: 1, failures: 5)
        node.at(100)
        #expect(reason(node) == "unconfirmed")
    }

    @Test func `counters that start again forget the outcomes`() {
        var node = Node()
        node.at(1, failures: 5)
        node.failures = 0
        node.at(2)
        #expect(reason(node) == "no_traffic")
    }

    @Test func `the latest outcomes of any node decide`() {
        var first = Node()
        var second = Node()
        first.at(1, failures: 3)
        first.at(100)
        second.at(100)
        #expect(reason(first, second) == "deliveries_failing")
        second.at(105, successes: 1)
        #expect(reason(first, second) == "working")
        first.at(110)
        first.at(115, failures: 3)
        #expect(reason(first, second) == "deliveries_failing")
    }

    @Test func `a missing node hides no known problem and allows no good verdict`() {
        var node = Node()
        node.at(1, successes: 1)
        var facts = node.action
        facts.deadLetters = 2
        let good = Health.ofAction("http:a", ClusterFacts(["n1": facts], missingNodes: ["n2"]))
        #expect(good.state == .unknown && good.missingNodes == ["n2"] && good.deadLetters == 2)
        facts.outage = "connection refused"
        let bad = Health.ofAction("http:a", ClusterFacts(["n1": facts], missingNodes: ["n2"]))
        #expect(bad.state == .failing && bad.nodes == ["n1"])

        var rule = RuleFacts()
        rule.sinks = ["http:a"]
        rule.deadLetters = 1
        let verdict = Health.ofRule("r", ClusterFacts(["n1": rule], missingNodes: ["n2"]), actions: ["http:a": bad])
        #expect(
            verdict.message == "The action http:a is failing. Deliveries are failing: connection refused. "
                + "This affects n1. n2 did not report. 1 dead letter is waiting. Its actions have 2 dead letters.")
    }

    @Test func `a session log without a leader is recovered only if a core node is down`() {
        let advice = ClusterSummary.adviceOnSessionLog(downCores: ["n1"]).next
        #expect(advice.contains("start n1;") && advice.contains("cluster recover"))
        #expect(!ClusterSummary.adviceOnSessionLog(downCores: []).text.contains("recover"))
    }

    @Test(arguments: [("order", "order: none"), ("rate_limit", "Raise rate_limit"), ("receiver", "batch.max_messages")])
    func `an action that lags names the key to change`(limiter: String, advice: String) {
        var facts = ActionFacts()
        facts.laggingBy = limiter
        facts.requestMs = 4002
        let health = Health.ofAction("http:a", ClusterFacts(["n1": facts]))
        #expect(health.reason == "falling_behind" && health.message.hasSuffix("request took 4002 ms."))
        #expect(health.next?.contains(advice) == true)
    }

    @Test(arguments: [("receiver", "Speed up the receiver:"), ("batch_size", "Raise or"), ("conflicts", "Reduce")])
    func `an action that batches is not told to begin with that`(limiter: String, advice: String) {
        var facts = ActionFacts()
        facts.laggingBy = limiter
        facts.isBatched = true
        #expect(Health.ofAction("mysql:a", ClusterFacts(["n1": facts])).next?.hasPrefix(advice) == true)
    }

    @Test func `old rows behind an unanswered first request are not blamed on their order`() {
        var facts = ActionFacts()
        facts.laggingBy = "order"
        facts.awaitsResponse = true
        let health = Health.ofAction("http:a", ClusterFacts(["n1": facts]))
        #expect(health.reason == "falling_behind" && health.next?.hasPrefix("Check the receiver:") == true)
    }

    @Test func `dead letters degrade an action until it delivers a row, also after a restart`() {
        func verdict(_ node: Node) -> Health {
            var facts = node.action
            facts.deadLetters = 1
            facts.lossCause = "HTTP status 404"
            return Health.ofAction("http:a", ClusterFacts(["n1": facts]))
        }
        var node = Node()
        #expect(verdict(node).reason == "dead_letters")
        node.at(1, failures: 1)
        node.at(100)
        #expect(reason(node) == "unconfirmed")
        #expect(verdict(node).state == .degraded && verdict(node).detail == "HTTP status 404")
        node.at(101, successes: 1)
        #expect(verdict(node).state == .healthy)
        node.at(102, successes: 100, failures: 2)
        node.at(200)
        #expect(verdict(node).reason == "unconfirmed")
    }

    @Test func `an action whose first request has no answer is not idle`() {
        var facts = ActionFacts()
        facts.awaitsResponse = true
        let health = Health.ofAction("http:a", ClusterFacts(["n1": facts]))
        #expect(health.state == .unknown && health.message.contains("waiting for a response"))
    }

    @Test func `a paused action fails once it drops rows`() {
        var facts = ActionFacts()
        facts.isPaused = true
        facts.queued = 10
        #expect(Health.ofAction("http:a", ClusterFacts(["n1": facts])).state == .paused)
        var drops = Node()
        drops.at(1, failures: 1)
        facts.overflows = drops.tracker.outcomes
        facts.isHalfFull = true
        #expect(Health.ofAction("http:a", ClusterFacts(["n1": facts])).reason == "buffer_full")
    }

    @Test func `a busy buffer that has drained is not full, and its loss has its own cause`() {
        var drops = Node()
        drops.at(1, failures: 2)
        var facts = ActionFacts()
        facts.overflows = drops.tracker.outcomes
        facts.queued = 3
        facts.lastError = "HTTP 503"
        let health = Health.ofAction("http:a", ClusterFacts(["n1": facts]))
        #expect(health.reason == "rows_lost")
        #expect(health.message == "2 recent rows were not delivered: the buffer was full.")
    }
}
