/// When something has last succeeded and failed on one node.
///
/// It is derived from readings of two counters, so an event is known only to lie between two readings. Times are
/// milliseconds since 1970.
package struct Outcomes: ControlMessage, Equatable {
    /// So many failures without a success mean that it does not work.
    static let failingStreak = 3

    var successAfter: Int?
    var successBefore: Int?
    /// For each of the latest ``failingStreak`` failures, a time before it.
    var failuresAfter: [Int] = []
    var failureBefore: Int?
    /// Since the last quiet period without a failure; 0 once another one has passed.
    var recentFailures = 0

    package init() {}
}

/// Turns readings of a success counter and a failure counter into ``Outcomes``. Times are parameters.
package struct OutcomeTracker: Sendable {
    package private(set) var outcomes = Outcomes()
    private var successes = 0
    private var failures = 0
    private var readAt = 0
    /// Monotonic milliseconds.
    private var quietAt = 0

    /// Forgets what has happened, for an object that was edited and keeps its counters.
    package mutating func forget() { outcomes = Outcomes() }

    /// - Parameters:
    ///   - quietPeriod: milliseconds for which a failure is recent.
    ///   - wall: milliseconds since 1970, by which the outcomes of several nodes are ordered.
    ///   - now: monotonic milliseconds.
    package mutating func read(successes: Int, failures: Int, quietPeriod: Int, wall: Int, now: Int) {
        // The counters have started again at zero.
        if successes < self.successes || failures < self.failures { self = OutcomeTracker() }
        let time = max(wall, readAt + 1)
        if now >= quietAt { outcomes.recentFailures = 0 }
        if successes > self.successes {
            outcomes.successAfter = readAt
            outcomes.successBefore = time
        }
        if case let count = failures - self.failures, count > 0 {
            let added = Array(repeating: readAt, count: min(count, Outcomes.failingStreak))
            outcomes.failuresAfter = Array((outcomes.failuresAfter + added).suffix(Outcomes.failingStreak))
            outcomes.failureBefore = time
            outcomes.recentFailures += count
            quietAt = now + quietPeriod
        }
        self.successes = successes
        self.failures = failures
        readAt = time
    }
}

/// What the outcomes of all nodes show together.
package enum Trend: Equatable {
    case untried
    case succeeding
    /// It failed a while ago, and no success is known to have followed.
    case unconfirmed
    /// It has had so many recent failures, and also successes.
    case mixed(failures: Int)
    case failing

    package init(_ nodes: [Outcomes]) {
        let successBefore = nodes.compactMap(\.successBefore).max()
        guard let failureBefore = nodes.compactMap(\.failureBefore).max() else {
            self = successBefore == nil ? .untried : .succeeding
            return
        }
        let streak = nodes.flatMap(\.failuresAfter).count { $0 >= successBefore ?? .min }
        let recent = nodes.reduce(0) { $0 + $1.recentFailures }
        if streak >= Outcomes.failingStreak || recent > 0 && successBefore == nil {
            self = .failing
        } else if recent > 0 {
            self = .mixed(failures: recent)
        } else {
            self = nodes.contains { $0.successAfter ?? .min >= failureBefore } ? .succeeding : .unconfirmed
        }
    }
}
