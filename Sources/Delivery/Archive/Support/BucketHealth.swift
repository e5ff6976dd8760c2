import Synchronization

/// Tells a bucket that is down from a few objects that fail, by the requests that have failed in a row. It outlasts a search,
/// so that each page of a query does not wait for the same outage again. Any thread.
final class BucketHealth: Sendable {
    /// The failures since the service last answered.
    struct Streak {
        fileprivate var count = 0
        fileprivate var keys: Set<String> = []
        /// Those for which an attempt was slow to fail.
        fileprivate var slowKeys: Set<String> = []
        fileprivate var endsAt = ContinuousClock.now
        /// Set while no request is worth its wait.
        fileprivate(set) var outage: String?

        /// Retries have not helped twice.
        var isFailing: Bool { count >= 2 }
        var hasTimedOut: Bool { !slowKeys.isEmpty }
    }

    /// An object that retries have not reached.
    struct FailedObject {
        let reason: String
        let wasSlow: Bool
        fileprivate let endsAt: ContinuousClock.Instant
    }

    /// How long a streak lasts after its last failure, and how long a failed object is remembered.
    private static let memory = Duration.seconds(10)
    private static let maxFailedObjects = 10
    private static let maxSlowObjects = 2

    private let state = Mutex(Streak())
    /// By key. Each page of a query asks for such an object again, between requests that succeed.
    private let objects = Mutex<[String: FailedObject]>([:])

    /// Read it before a request, which may take longer than a streak lasts.
    var streak: Streak {
        state.withLock { streak in
            if .now > streak.endsAt { streak = Streak() }
            return streak
        }
    }

    func recentFailure(of key: String) -> FailedObject? {
        objects.withLock { $0[key] }.flatMap { .now <= $0.endsAt ? $0 : nil }
    }

    /// Also for an answer that refuses the request.
    func noteAnswer(for key: String?) {
        state.withLock { $0 = Streak() }
        if let key { objects.withLock { $0[key] = nil } }
    }

    /// For a request whose retries have ended.
    /// - Parameter key: nil if the failure is not an object's.
    /// - Returns: whether the bucket counts as down.
    func noteFailure(of key: String?, reason: String, wasSlow: Bool) -> Bool {
        if let key {
            objects.withLock { objects in
                objects = objects.filter { .now <= $0.value.endsAt }
                objects[key] = FailedObject(reason: reason, wasSlow: wasSlow, endsAt: .now + Self.memory)
            }
        }
        return state.withLock { streak in
            streak.count += 1
            streak.endsAt = .now + Self.memory
            if let key, streak.keys.count < Self.maxFailedObjects { streak.keys.insert(key) }
            if let key, wasSlow { streak.slowKeys.insert(key) }
            if wasSlow, key == nil || streak.slowKeys.count >= Self.maxSlowObjects { streak.outage = reason }
            return key == nil || streak.outage != nil || streak.keys.count >= Self.maxFailedObjects
        }
    }
}
