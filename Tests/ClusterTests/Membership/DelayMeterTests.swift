import Mesh
import Testing

@testable import Membership

@Suite("Pauses and sync times") struct DelayMeterTests {
    private struct Machine {
        var now: Int64 = 1_000_000
        var pauses = PauseMeter()
        var meter = DelayMeter(.standard)

        init() { pauses.update(now: now) }

        mutating func run(_ milliseconds: Int64) { for _ in 0..<milliseconds / PauseMeter.interval { pause(0) } }

        mutating func pause(_ milliseconds: Int64) {
            now += PauseMeter.interval + milliseconds
            pauses.update(now: now)
        }

        mutating func measure(writes: [Range<Int64>] = []) -> Delays {
            meter.update(writes: writes, pauses: pauses, now: now)
        }

        mutating func write(_ milliseconds: Int64, pausedFor paused: Int64 = 0, logs: Int = 1) -> Delays {
            let start = now
            run(milliseconds)
            if paused > 0 { pause(paused) }
            return measure(writes: (0..<Int64(logs)).map { start..<now + $0 })
        }
    }

    @Test(arguments: [(1, 3500, 3500, false), (6, 530, 3180, true), (3, 200, 600, false), (100, 90, 0, false)])
    func `pauses add up for 30 seconds, and only recurring ones are starvation`(
        count: Int, length: Int, sum: Int, isStarved: Bool
    ) {
        var machine = Machine()
        for _ in 0..<count { machine.pause(Int64(length)) }
        let delays = machine.measure()
        #expect(delays.pausedMilliseconds == sum && delays.isStarved == isStarved)
        machine.run(30_000)
        let later = machine.measure()
        #expect(later == Delays() && machine.pauses.totalMilliseconds == sum)
    }

    @Test func `a disk is slow from its second slow write until a fast one`() {
        var machine = Machine()
        let writes = (0..<10).map { _ in machine.write(700) }
        #expect(writes.allSatisfy { $0.syncMilliseconds == 700 })
        #expect(writes.firstIndex(where: \.isDiskSlow) == 1 && writes.firstIndex(where: \.staysSlow) == 9)
        machine.run(30_000)
        let idle = machine.measure()
        #expect(idle.isDiskSlow && !idle.staysSlow)
        let fast = machine.write(100)
        #expect(!fast.isDiskSlow && fast.syncMilliseconds == 100)
    }

    @Test func `neither pauses nor one delay of both logs make a disk slow`() {
        var machine = Machine()
        let writes = (0..<3).map { _ in machine.write(0, pausedFor: 2000) } + [machine.write(900, logs: 2)]
        #expect(writes.allSatisfy { !$0.isDiskSlow })
    }
}
