import Dispatch
package import JSONTree
import Synchronization

/// What authorization says to a request, and which rule says it.
package struct AccessExplanation: Sendable {
    package let decision: AccessDecision
    /// Whose built-in rules have decided.
    package private(set) var subject: BuiltInRules.Subject?
    /// The rule's place in its list, from 1. Nil if a service or a default has decided.
    package private(set) var number: Int?
    /// A built-in rule, as the API shows it.
    package private(set) var rule: JSONValue?
    /// Why a database's rows could not be read, which denies.
    package private(set) var error: String?

    /// Asks the sources without counting or caching their decisions. Blocks while a service is asked.
    package init(_ client: ClientAccess, _ question: AccessQuestion, _ chain: AuthorizationChain) {
        switch question.withRequest({ chain.decide(client, $0, isCounted: false) }) {
        case .decided(let decision): self.decision = decision
        case .asks(let index): decision = Self.ask(index, of: chain, client, question)
        }
        question.withRequest { findRule(client, $0.matchingDollar(chain.settings.matchesDollar), in: chain) }
    }

    private static func ask(
        _ index: Int, of chain: AuthorizationChain, _ client: ClientAccess, _ question: AccessQuestion
    )
        -> AccessDecision
    {
        let answer = Mutex(AccessDecision.byDefault)
        let answered = DispatchSemaphore(value: 0)
        chain.ask(index, client, question, isCounted: false) { decision in
            answer.withLock { $0 = decision }
            answered.signal()
        }
        answered.wait()
        return answer.withLock { $0 }
    }

    private mutating func findRule(_ client: ClientAccess, _ request: AccessRequest, in chain: AuthorizationChain) {
        if decision.source == .clientInfo { number = client.ownRules?.firstMatch(client, request).map { $0 + 1 } }
        for link in chain.links {
            switch (link.instance, decision.source) {
            case (.file(let rules), .file): number = number ?? rules.firstMatch(client, request).map { $0 + 1 }
            case (.builtIn(let rules), .builtIn):
                guard let match = rules.firstMatch(client, request) else { continue }
                subject = match.subject
                number = match.index + 1
                rule = SubmittedRule.json(ofStored: match.stored)
            case (.remote(let authorizer), _) where authorizer.source == decision.source && !decision.isAllowed:
                error = error ?? authorizer.rowProblem(client, AccessQuestion(request))
            default: continue
            }
        }
    }
}
