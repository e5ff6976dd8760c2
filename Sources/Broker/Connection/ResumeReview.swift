import Access
import Buffers
import DequeModule
import Topics

/// Asks remote authorizers about the subscriptions of a session that a client resumes. Confined to its shard.
/// [CVE-2018-12546]
///
/// The CONNACK waits for the answers, but not for a source that hangs: a later denial ends its subscription when it comes.
/// After a failure, the remaining subscriptions stay. The answers belong to the connection, because another one may move the
/// session meanwhile.
final class ResumeReview {
    private struct Question {
        let subscription: Subscription
        let source: Int
        let request: AccessQuestion
    }

    private final class Review {
        let connection: Connection
        let client: ClientAccess
        let chain: AuthorizationChain
        var unasked: [Question]
        var askedCount = 0
        /// Nil once it has been called.
        var proceed: (() -> Void)?

        init(_ connection: Connection, _ client: ClientAccess, _ chain: AuthorizationChain, _ questions: [Question]) {
            self.connection = connection
            self.client = client
            self.chain = chain
            unasked = questions
        }

        func endWait() { proceed.take()?() }
    }

    /// For one connection.
    private static let maxConcurrentRequests = 8
    /// Milliseconds.
    private static let maxWait: Int64 = 2000
    /// Milliseconds for which the session has to last. The wait ends with a timer tick, which may be late.
    static let sessionHold = 2 * maxWait

    private let context: ShardContext
    private let access: AccessControl?
    private let accessReview: AccessReview
    private let scheduler: TaskScheduler
    /// Oldest first, in monotonic milliseconds.
    private var deadlines = Deque<(at: Int64, review: Review)>()

    init(access: AccessControl?, review: AccessReview, scheduler: TaskScheduler, context: ShardContext) {
        self.context = context
        self.access = access
        accessReview = review
        self.scheduler = scheduler
    }

    /// Asks once for each connection.
    /// - Parameter proceed: called in a later tick.
    /// - Returns: false if there is nothing to wait for; `proceed` is not called then.
    func begin(_ session: Session, for connection: Connection, then proceed: @escaping () -> Void) -> Bool {
        guard connection.terms.revoked == nil, let access, access.authorizes,
            let client = connection.authorization.client
        else { return false }
        let chain = access.authorizationChain
        let questions = session.subscriptions.values.compactMap { Self.question(about: $0, client, chain) }
        guard !questions.isEmpty else { return false }
        connection.terms.revoked = []
        let review = Review(connection, client, chain, questions)
        review.proceed = proceed
        deadlines.append((context.now + Self.maxWait, review))
        askNext(review)
        return true
    }

    /// Ends the subscriptions that have been denied so far, if the connection has its session.
    func endRevoked(of connection: Connection) {
        guard let session = connection.session, let revoked = connection.terms.revoked else { return }
        connection.terms.revoked = []
        for denied in revoked {
            guard let current = session.subscriptions[ByteString(denied.filter)], current.claim == denied.claim,
                current.options.qos == denied.options.qos
            else { continue }
            accessReview.revoke(current, of: session)
        }
    }

    /// Call it twice a second.
    func timerTick() {
        while let first = deadlines.first, first.at <= context.now {
            deadlines.removeFirst()
            first.review.endWait()
        }
    }

    func removeAll() { deadlines = [] }

    /// Nil unless a remote source has to decide.
    private static func question(about subscription: Subscription, _ client: ClientAccess, _ chain: AuthorizationChain)
        -> Question?
    {
        guard let claim = subscription.claim, claim != Subscription.noClaim else { return nil }
        return withBytes(claim) { topic -> Question? in
            let request = AccessRequest(.subscribe, topic: topic, qos: subscription.options.qos)
            // ``AccessReview`` applies and counts the local decisions.
            guard case .asks(let source) = chain.decide(client, request, isCounted: false) else { return nil }
            return Question(subscription: subscription, source: source, request: AccessQuestion(request))
        }
    }

    private func askNext(_ review: Review) {
        while review.askedCount < Self.maxConcurrentRequests, let next = review.unasked.popLast() {
            review.askedCount += 1
            let answered = scheduler.callback { [self] (decision: AccessDecision) in
                review.askedCount -= 1
                if decision.isFailure || review.connection.state.hasEnded {
                    review.unasked = []
                } else if !decision.isAllowed {
                    review.connection.terms.revoked?.append(next.subscription)
                    endRevoked(of: review.connection)
                }
                askNext(review)
            }
            review.chain.ask(next.source, review.client, next.request) { answered($0) }
        }
        if review.askedCount == 0 { review.endWait() }
    }
}
