import Access
import DequeModule

/// Asks remote authorizers about wills or delayed messages, about as many at a time as these handle. Confined to its shard.
///
/// A stop or a network failure ends thousands of connections at once. In an authorizer's own queue, most of their wills would
/// time out, and so would the packets of connected clients.
final class AuthorizerQueue {
    private struct Pending {
        let chain: AuthorizationChain
        let source: Int
        let client: ClientAccess
        let question: AccessQuestion
        /// Monotonic milliseconds.
        let deadline: Int64
        let done: (AccessDecision?) -> Void
    }

    /// For the node. Further questions get no decision, like those that have been queued for ``maxWait`` milliseconds.
    private static let maxQueued = 100_000
    private static let maxWait: Int64 = 60_000

    /// The questions on which an authorizer has decided.
    private(set) var decidedCount = 0
    private(set) var hasLastFailed = false
    private let scheduler: TaskScheduler
    private let context: ShardContext
    private var queue = Deque<Pending>()
    private var askedCount = 0

    init(scheduler: TaskScheduler, context: ShardContext) {
        self.scheduler = scheduler
        self.context = context
    }

    var waitingCount: Int { queue.count + askedCount }

    /// - Parameter done: called once; with nil if the authorizer has failed, or could not be asked in time.
    func ask(
        _ source: Int, of chain: AuthorizationChain, _ client: ClientAccess, _ question: AccessQuestion,
        done: @escaping (AccessDecision?) -> Void
    ) {
        guard queue.count < Self.maxQueued / context.shardCount else { return done(nil) }
        queue.append(
            Pending(
                chain: chain, source: source, client: client, question: question, deadline: context.now + Self.maxWait,
                done: done))
        askNext()
    }

    private func askNext() {
        // Twice the shard's share keeps the pool busy while the answers come back.
        while let next = queue.first, askedCount < max(2, 2 * (next.chain.poolSize ?? 0) / context.shardCount) {
            queue.removeFirst()
            askedCount += 1
            let answered = scheduler.callback { [self] (decision: AccessDecision?) in
                askedCount -= 1
                if decision != nil { decidedCount += 1 }
                hasLastFailed = decision == nil
                next.done(decision)
                askNext()
            }
            if context.now < next.deadline {
                next.chain.ask(next.source, next.client, next.question) { answered($0.isFailure ? nil : $0) }
            } else {
                answered(nil)
            }
        }
    }
}
