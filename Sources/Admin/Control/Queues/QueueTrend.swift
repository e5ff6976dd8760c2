package import RowQueue

/// Follows the size of one queue, for its forecast and its alarms. Pure: times are monotonic milliseconds.
package struct QueueTrend: Sendable {
    /// The net change per second.
    package struct Growth: Sendable {
        package var bytes = 0.0
        package var entries = 0.0

        package init() {}

        package mutating func add(_ other: Growth) {
            bytes += other.bytes
            entries += other.entries
        }
    }

    private static let window: Int64 = 300_000
    /// The time between kept samples, and the shortest time over which a rate is reported.
    private static let step: Int64 = 3000
    /// A queue that is half full for a shorter time is only absorbing a burst.
    private static let alarmDelay: Int64 = 2000
    /// A slow receiver lets a full queue accept some rows, which must not end its alarm while it is nearly full.
    private static let fullHold: Int64 = 30_000

    /// The growth is nil until the queue has been measured for ``step``.
    package private(set) var growth: Growth?
    /// It is set at half of the capacity, and cleared below two fifths.
    package private(set) var isHalfFull = false
    package private(set) var hasRecentlyRefused = false
    private var samples: [(at: Int64, size: Room)] = []
    private var halfFullSince: Int64?
    private var fullUntil = Int64.min

    package init() {}

    /// - Parameter fill: the used fraction of the capacity.
    package mutating func note(_ size: Room, fill: Double, isRefusing: Bool, now: Int64) {
        if samples.last.map({ now - $0.at >= Self.step }) ?? true { samples.append((now, size)) }
        samples.removeAll { now - $0.at > Self.window }
        growth = nil
        if let first = samples.first, now - first.at >= Self.step {
            let seconds = Double(now - first.at) / 1000
            growth = Growth()
            growth?.bytes = Double(size.bytes - first.size.bytes) / seconds
            growth?.entries = Double(size.entries - first.size.entries) / seconds
        }
        halfFullSince = fill >= (isHalfFull ? 0.4 : 0.5) ? halfFullSince ?? now : nil
        isHalfFull = halfFullSince.map { now - $0 >= Self.alarmDelay } ?? false
        if isRefusing { fullUntil = now + Self.fullHold }
        if fill < 0.75 { fullUntil = .min }
        hasRecentlyRefused = now < fullUntil
    }

    /// Returns the milliseconds until the queue is full; nil unless it grows.
    /// - Parameter budget: the free room, and the growth of all queues that use it. Other queues that grow make this
    ///   one's capacity fall, so it is full sooner than its own rate says.
    package func timeToFull(_ size: Room, capacity: Int, budget: (free: Room, growth: Growth)?) -> Int? {
        guard let growth, growth.bytes > 0 else { return nil }
        var seconds = Double(capacity - size.bytes) / growth.bytes
        if let (free, all) = budget {
            for (gap, own, total) in [
                (free.bytes - size.bytes, growth.bytes, all.bytes),
                (free.entries - size.entries, growth.entries, all.entries),
            ] where own > 0 {
                seconds = min(seconds, Double(gap) / (own + max(own, total)))
            }
        }
        return Int(min(max(0, seconds * 1000), 1e15))
    }
}
