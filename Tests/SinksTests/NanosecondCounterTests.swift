import Dispatcher
import Testing

struct NanosecondCounterTests {
    /// The time of the next row, in nanoseconds since 1970.
    private func time(_ counter: NanosecondCounter, receivedAt: Int64, now: Int64? = nil) -> Int64 {
        var event = RowEvent(timestamp: now ?? receivedAt)
        event.messageTime = MessageTime(receivedAt)
        return receivedAt * 1_000_000 + Int64(counter.next(of: event))
    }

    private func rises(_ times: [Int64]) -> Bool { zip(times, times.dropFirst()).allSatisfy { $0 < $1 } }

    @Test func `nodes whose ids point at one lane never give the same time`() {
        let ids = (1...65).map { UInt64($0 * 65) }
        let times = ids.indices.flatMap { index in
            let counter = NanosecondCounter(seed: 1, startedAt: 0)
            counter.takeLane(node: ids[index], after: Array(ids[..<index]))
            return (0..<100).map { _ in time(counter, receivedAt: 5) }
        }
        #expect(Set(times).count == times.count && times.allSatisfy { $0 / 1_000_000 == 5 })
    }

    @Test func `a node keeps its lane when another one leaves`() {
        let counter = NanosecondCounter(seed: 1, startedAt: 0)
        counter.takeLane(node: 3, after: [1, 2])
        let before = time(counter, receivedAt: 5)
        counter.takeLane(node: 3, after: [2])
        #expect(time(counter, receivedAt: 5) == before + 1)
    }

    @Test func `rows beyond a full lane continue in the next milliseconds`() {
        let counter = NanosecondCounter(seed: 1, startedAt: 0)
        let times = (0..<30_000).map { time(counter, receivedAt: $0 < 25_000 ? 5 : 6) }
        #expect(rises(times) && Set(times.map { $0 % 1_000_000 / 10_000 }).count == 1)
    }

    @Test func `the rows of a millisecond stay in order however late they are`() {
        let counter = NanosecondCounter(seed: 1, startedAt: 0)
        let times = stride(from: Int64(5), to: 40_000, by: 8).map { now in
            _ = time(counter, receivedAt: now)
            return time(counter, receivedAt: 5, now: now)
        }
        #expect(rises(times) && times.allSatisfy { $0 / 1_000_000 == 5 })
    }

    @Test func `a restart gives no time of the previous run again`() {
        let first = time(NanosecondCounter(seed: 1, startedAt: 0), receivedAt: 5)
        #expect(time(NanosecondCounter(seed: 1, startedAt: 9), receivedAt: 5, now: 10) > first)
    }
}
