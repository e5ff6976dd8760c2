/// Decides when a shard sleeps for a moment before it asks for socket events, so that one wake-up serves several clients.
///
/// A fleet sends one packet at a time from many connections, and waking for each costs more than handling it. The shard
/// sleeps only while that is the load: events come faster than one per window, and mostly from connections that had been
/// silent for several windows. A few clients that wait for each answer, and a saturated shard, are therefore not slowed.
/// Nor does it sleep while a subscriber with a backlog depends on its acknowledgements being read.
///
/// Times are monotonic nanoseconds. Confined to the thread that waits for the sockets.
package struct WakeupCoalescer {
    /// The load is judged over this many windows.
    private static let windowsPerPeriod: Int64 = 16
    /// A connection with two events within this many windows may be waiting for the shard.
    private static let windowsOfSilence: Int64 = 3

    private let window: Int64
    /// By slot.
    private var lastEvents: [Int64] = []
    private var lastWakeup: Int64 = 0
    private var periodStart: Int64 = 0
    private var eventsAfterSilence: Int64 = 0
    private var repeatedEvents: Int64 = 0
    private var throttledWakeups: Int64 = 0
    private var isActive = false

    /// - Parameter window: the most that an event is delayed; 0 turns coalescing off.
    package init(window: Int64) { self.window = window }

    /// How long to sleep before waiting for events.
    package func delay(now: Int64) -> Int64 { isActive ? max(0, lastWakeup + window - now) : 0 }

    /// Call it when the wait has ended, and then ``noteEvent(slot:)`` for each socket.
    package mutating func noteWakeup(now: Int64) {
        lastWakeup = now
        guard window > 0, now - periodStart >= window * Self.windowsPerPeriod else { return }
        let windows = (now - periodStart) / window
        isActive =
            eventsAfterSilence * 2 >= windows * 3 && eventsAfterSilence >= repeatedEvents
            && throttledWakeups * 4 < windows
        periodStart = now
        eventsAfterSilence = 0
        repeatedEvents = 0
        throttledWakeups = 0
    }

    /// After this wake-up, messages wait for room in a client's in-flight window.
    package mutating func noteThrottledClient() { throttledWakeups += 1 }

    package mutating func noteEvent(slot: Int) {
        while slot >= lastEvents.count { lastEvents.append(0) }
        if lastWakeup - lastEvents[slot] < window * Self.windowsOfSilence {
            repeatedEvents += 1
        } else {
            eventsAfterSilence += 1
        }
        lastEvents[slot] = lastWakeup
    }
}
