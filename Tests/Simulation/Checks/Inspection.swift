import Broker
import RuleSets

extension SimulatedNode {
    /// Runs `body` in the node's process, as the answer to a request would. It never runs if the process ends first.
    func inspect(_ body: @escaping (EmbeddedBroker, ActiveRules) -> Void) {
        guard let broker, let rules = rules?.active else { return }
        pendingEvents.append { body(broker, rules) }
    }

    /// It is a member, and would answer a readiness probe with 200.
    var claimsReadiness: Bool { isRunning && isReady && isMember }
}

extension World {
    /// Whether no fault and no command has been active since that time.
    func isCalm(since time: Int64) -> Bool { calmTime > 0 && calmTime >= now - time }

    func every(_ milliseconds: Int64, _ body: @escaping () -> Void) {
        after(milliseconds) { [unowned self] in
            every(milliseconds, body)
            body()
        }
    }

    /// Runs until the condition holds, or the time is over.
    func run(atMost milliseconds: Int64, until condition: () -> Bool) throws(Violation) {
        let end = now + milliseconds
        try wait(for: "the clock") { now >= end || condition() }
    }
}
