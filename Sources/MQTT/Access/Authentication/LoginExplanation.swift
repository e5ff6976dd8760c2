import Dispatch
import Synchronization

/// What a chain of authenticators says to a login, and what each of them has answered.
package struct LoginExplanation: Sendable {
    package enum Answer: String, Codable, Sendable, CaseIterable { case allow, deny, ignore }

    package struct Step: Codable, Sendable {
        /// The authenticator's.
        package let id: String
        package let answer: Answer
        /// Why its service or its stored row could not be used.
        package let problem: String?
    }

    package let outcome: AuthenticationOutcome
    /// The authenticators that were asked, in order.
    package let steps: [Step]

    /// Asks the chain without counting its decisions. Blocks while a service is asked.
    package init(_ request: AuthenticationRequest, _ chain: AuthenticationChain) {
        // These links have counts of their own, and do not stop the authenticators when they are released.
        let links = chain.links.map { AuthenticatorLink(id: $0.id, $0.instance, member: nil, counts: DecisionCounts()) }
        let result = Mutex(AuthenticationOutcome.refused(.unavailable))
        let answered = DispatchSemaphore(value: 0)
        AuthenticationChain(links, pool: chain.pool).authenticate(request) { outcome in
            result.withLock { $0 = outcome }
            answered.signal()
        }
        answered.wait()
        outcome = result.withLock { $0 }
        steps = withExtendedLifetime(chain) { links.compactMap(Self.step) }
    }

    /// Nil if it was not asked.
    private static func step(of link: AuthenticatorLink) -> Step? {
        let counts = link.counts.totals
        if counts.denied > 0 {
            return Step(id: link.id, answer: .deny, problem: link.instance.problem ?? link.instance.rowProblem)
        }
        if counts.unmatched > 0 { return Step(id: link.id, answer: .ignore, problem: link.instance.problem) }
        return counts.allowed > 0 ? Step(id: link.id, answer: .allow, problem: nil) : nil
    }
}
