import Listeners
import Testing

struct WakeupCoalescerTests {
    private static let window: Int64 = 500_000

    /// Runs 100 ms in which the connections take turns.
    /// - Returns: the time of the last event.
    private func run(_ coalescer: inout WakeupCoalescer, from start: Int64, connections: Int, perSecond: Int) -> Int64 {
        var now = start
        for event in 0..<perSecond / 10 {
            now += 1_000_000_000 / Int64(perSecond)
            coalescer.noteWakeup(now: now)
            coalescer.noteEvent(slot: event % connections)
        }
        return now
    }

    @Test(arguments: [
        (connections: 200, perSecond: 10_000, isDelayed: true), (200, 500, false), (1, 10_000, false),
        (8, 40_000, false),
    ])
    func `only frequent events of many slow connections are delayed`(connections: Int, perSecond: Int, isDelayed: Bool)
    {
        var coalescer = WakeupCoalescer(window: Self.window)
        let now = run(&coalescer, from: 1_000_000_000, connections: connections, perSecond: perSecond)
        #expect(coalescer.delay(now: now) == (isDelayed ? Self.window : 0))
    }

    @Test func `the tick's own time counts towards the window, and the delay ends with the load`() {
        var coalescer = WakeupCoalescer(window: Self.window)
        var now = run(&coalescer, from: 1_000_000_000, connections: 200, perSecond: 10_000)
        #expect(coalescer.delay(now: now + 200_000) == 300_000)
        #expect(coalescer.delay(now: now + 600_000) == 0)
        now = run(&coalescer, from: now, connections: 1, perSecond: 2000)
        #expect(coalescer.delay(now: now) == 0)
    }

    @Test(arguments: [(everyEvents: 5, isDelayed: false), (200, true)])
    func `a subscriber whose in-flight window keeps filling is not delayed`(everyEvents: Int, isDelayed: Bool) {
        var coalescer = WakeupCoalescer(window: Self.window)
        var now: Int64 = 1_000_000_000
        for event in 0..<1000 {
            now += 100_000
            coalescer.noteWakeup(now: now)
            coalescer.noteEvent(slot: event % 200)
            if event % everyEvents == 0 { coalescer.noteThrottledClient() }
        }
        #expect(coalescer.delay(now: now) == (isDelayed ? Self.window : 0))
    }

    @Test func `a window of zero never delays`() {
        var coalescer = WakeupCoalescer(window: 0)
        let now = run(&coalescer, from: 1_000_000_000, connections: 200, perSecond: 10_000)
        #expect(coalescer.delay(now: now) == 0)
    }
}
