import Glibc

/// A lock with a condition. What it guards is written beside it. Who holds a store's may take its log's, never the other way round.
package final class Monitor: @unchecked Sendable {  // the two variables are made for use by many threads
    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)

    package init() {
        pthread_mutex_init(mutex, nil)
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        pthread_cond_init(condition, &attributes)
        pthread_condattr_destroy(&attributes)
    }

    deinit {
        pthread_cond_destroy(condition)
        pthread_mutex_destroy(mutex)
        condition.deallocate()
        mutex.deallocate()
    }

    @inline(__always)
    package func withLock<R, E: Error>(_ body: () throws(E) -> R) throws(E) -> R {
        pthread_mutex_lock(mutex)
        defer { pthread_mutex_unlock(mutex) }
        return try body()
    }

    /// - Returns: nil, without waiting, when a thread holds the lock.
    package func withLockIfAvailable<R>(_ body: () -> R) -> R? {
        guard pthread_mutex_trylock(mutex) == 0 else { return nil }
        defer { pthread_mutex_unlock(mutex) }
        return body()
    }

    /// With the lock held: releases it until somebody calls ``wakeAll()``.
    package func wait() { pthread_cond_wait(condition, mutex) }

    /// As ``wait()``, at most that long.
    package func wait(milliseconds: Int64) {
        let due = Int(MonotonicClock.milliseconds + milliseconds)
        var deadline = timespec(tv_sec: due / 1000, tv_nsec: due % 1000 * 1_000_000)
        pthread_cond_timedwait(condition, mutex, &deadline)
    }

    package func wakeOne() { pthread_cond_signal(condition) }
    package func wakeAll() { pthread_cond_broadcast(condition) }
}
