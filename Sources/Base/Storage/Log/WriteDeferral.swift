/// Decides whether records that nobody waits for are left to the next producer that writes by itself, which saves a wake-up of
/// the writer thread and a write. That is so only during a steady stream of such writes. The writer thread then polls, and
/// writes what is left when the stream ends. Pure: times are in monotonic milliseconds.
struct WriteDeferral {
    /// The longest that a record is deferred, and the longest gap in a steady stream.
    static let interval: Int64 = 5
    private static let minStreak = 32
    private static let maxBatches = 4

    /// Whether the writer thread wakes by itself within ``interval``.
    private(set) var isPolling = false
    private var wantsPoll = false
    private var streak = 0
    private var lastWrite: Int64 = 0

    mutating func noteProducerWrite(now: Int64) {
        streak = now - lastWrite <= Self.interval ? streak + 1 : 0
        lastWrite = now
    }

    /// - Returns: false if the writer thread must be woken.
    mutating func defers(pendingBatches: Int, now: Int64) -> Bool {
        guard streak >= Self.minStreak, now - lastWrite <= Self.interval, pendingBatches <= Self.maxBatches else {
            return false
        }
        wantsPoll = true
        return isPolling
    }

    /// The writer thread is about to wait: for ``interval`` if ``isPolling`` is then set.
    mutating func beginWait() {
        isPolling = wantsPoll
        wantsPoll = false
    }

    mutating func endWait() { isPolling = false }
}
