import Glibc

/// Repeats a client's requests after transient failures, within bounds. Each call blocks. Confined to one thread.
final class S3Retries {
    struct Policy {
        let maxAttempts: Int
        /// Whether a request is repeated once after a timeout.
        let retriesTimeout: Bool

        static let reading = Policy(maxAttempts: 7, retriesTimeout: true)
        /// The uploader has its own backoff, and raises the alarm.
        static let uploading = Policy(maxAttempts: 3, retriesTimeout: false)
    }

    /// It doubles with each attempt.
    private static let firstDelay = Duration.milliseconds(50)
    /// Of one request's delays, and of all that the client makes.
    private static let maxDelay = (request: Duration.seconds(6), client: Duration.seconds(30))
    /// An attempt that takes so long to fail counts as timed out.
    private static let slowAttempt = Duration.seconds(2)

    private let policy: Policy
    private let health: BucketHealth
    private let isCancelled: () -> Bool
    private var totalDelay = Duration.zero

    init(_ policy: Policy, health: BucketHealth, isCancelled: @escaping () -> Bool) {
        self.policy = policy
        self.health = health
        self.isCancelled = isCancelled
    }

    /// - Parameters:
    ///   - key: the object's; nil for a listing.
    ///   - attempt: told whether an attempt has just timed out, so that it can wait less.
    func run<Value>(for key: String?, _ attempt: (_ hasTimedOut: Bool) throws(S3Failure) -> Value) throws(ArchiveError)
        -> Value
    {
        let streak = health.streak
        if let outage = streak.outage { throw ArchiveError(ofBucket: outage) }
        let earlier = key.flatMap(health.recentFailure)
        if let earlier, earlier.wasSlow { throw ArchiveError(earlier.reason) }
        var wasSlow = false
        var delayed = Duration.zero
        for number in 1... {
            let start = ContinuousClock.now
            do throws(S3Failure) {
                let value = try attempt(wasSlow || streak.hasTimedOut)
                health.noteAnswer(for: key)
                return value
            } catch {
                guard error.kind == .transient || error.kind == .unreachable else {
                    health.noteAnswer(for: key)
                    throw error.error
                }
                let isSlow = error.isTimeout || .now - start >= Self.slowAttempt
                let mayWaitAgain = policy.retriesTimeout && !wasSlow && !streak.hasTimedOut && error.kind == .transient
                wasSlow = wasSlow || isSlow
                let maxAttempts =
                    streak.isFailing || earlier != nil ? 2 : error.kind == .unreachable ? 3 : policy.maxAttempts
                let delay = max(
                    error.retryAfter ?? .zero, Self.firstDelay * (1 << (number - 1)) * Double.random(in: 0.75...1))
                let isInTime = delayed + delay <= Self.maxDelay.request && totalDelay + delay <= Self.maxDelay.client
                guard number < maxAttempts, isInTime, !isSlow || mayWaitAgain else {
                    // A service that asks for a long pause asks it for all objects.
                    let isOfBucket = error.kind == .unreachable || error.retryAfter != nil && !isInTime
                    let isDown = health.noteFailure(of: isOfBucket ? nil : key, reason: error.reason, wasSlow: wasSlow)
                    throw isDown ? ArchiveError(ofBucket: error.reason) : error.error
                }
                delayed += delay
                totalDelay += delay
                sleep(for: delay)
            }
        }
        preconditionFailure("The last attempt returns or throws.")
    }

    private func sleep(for delay: Duration) {
        let end = ContinuousClock.now + delay
        while case let rest = end - .now, rest > .zero, !isCancelled() {
            usleep(UInt32(min(rest, .milliseconds(100)) / .microseconds(1)))
        }
    }
}
