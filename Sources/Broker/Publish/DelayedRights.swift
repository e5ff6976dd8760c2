import Access

/// Decides whether the sender of a due delayed message may still publish it. Confined to its shard.
final class DelayedRights {
    /// Milliseconds after which the messages without a decision are checked again.
    private static let retryInterval: Int64 = 2000

    private let access: AccessControl?
    private let context: ShardContext
    private let questions: AuthorizerQueue
    /// The remote authorizers' answers about the messages that have not left yet, and the generation of the access rules
    /// in which they were asked.
    private var answers: [MessageID: (isAllowed: Bool, generation: UInt64)] = [:]
    /// The ``DelayedStore`` bounds them, since their messages stay in it.
    private var retries: [() -> Void] = []
    private var nextRetry = Int64.min

    init(access: AccessControl?, scheduler: TaskScheduler, context: ShardContext) {
        self.access = access
        self.context = context
        questions = AuthorizerQueue(scheduler: scheduler, context: context)
    }

    /// - Parameter retry: called once in a later tick, if there is no decision yet.
    /// - Returns: nil if there is no decision yet.
    func isAllowed(_ message: Message, retry: @escaping () -> Void) -> Bool? {
        guard let access, let publisher = message.header.publisher, let sender = publisher.access,
            let claim = publisher.claim
        else { return true }
        guard let client = access.current(sender, now: context.wall / 1000) else { return denial(retry) }
        let (id, generation, chain) = (message.header.id, access.generation, access.authorizationChain)
        let question = claim.topic.withUnsafeBytes {
            AccessQuestion(AccessRequest(.publish, topic: $0, qos: claim.qos, isRetained: claim.isRetained))
        }
        switch question.withRequest({ chain.decide(client, $0, isCounted: false) }) {
        case .decided(let decision): return decision.isAllowed ? true : denial(retry)
        case .asks(let source):
            if let answer = answers[id], answer.generation == generation {
                return answer.isAllowed ? true : denial(retry)
            }
            questions.ask(source, of: chain, client, question) { [self] decision in
                guard let decision else { return retries.append(retry) }
                answers[id] = (decision.isAllowed, generation)
                retry()
            }
            return nil
        }
    }

    /// Call it when a message has been published, dropped or deleted.
    func forget(_ id: MessageID) { answers[id] = nil }

    func timerTick() {
        guard context.now >= nextRetry, !retries.isEmpty else { return }
        nextRetry = context.now + Self.retryInterval
        for retry in exchange(&retries, with: []) { retry() }
    }

    /// A denial is no decision while the node lacks its cluster's users and rules.
    private func denial(_ retry: @escaping () -> Void) -> Bool? {
        guard access?.awaitsCluster == true else { return false }
        retries.append(retry)
        return nil
    }
}
