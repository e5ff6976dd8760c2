/// Whether a thread has lately slept for longer than it has worked.
///
/// Times are monotonic nanoseconds. Confined to the thread that it speaks of.
struct SpareTime {
    /// How far back it looks: a load is noticed within this time, and so is its end.
    static let horizon: Int64 = 2_000_000

    /// Sleep less work.
    private var balance: Int64 = 0
    private var since: Int64

    init(now: Int64) { since = now }

    var isLeft: Bool { balance > 0 }

    mutating func endSleep(now: Int64) {
        balance = min(balance + now - since, Self.horizon)
        since = now
    }

    mutating func endWork(now: Int64) {
        balance = max(balance - (now - since), -Self.horizon)
        since = now
    }
}
