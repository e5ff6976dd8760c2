import Dispatcher
import Testing

struct AdaptiveConcurrencyTests {
    private static let millisecond: Int64 = 1_000_000

    /// Keeps the limit fully used for some rounds.
    /// - Parameter latency: in milliseconds, for a number of concurrent requests; nil for a failure.
    /// - Returns: the limit after each round.
    private func limits(maxLimit: Int = 512, rounds: Int = 200, latency: (Int) -> Int64?) -> [Int] {
        var concurrency = AdaptiveConcurrency(maxLimit: maxLimit)
        var now: Int64 = 0
        return (0..<rounds).map { _ in
            let (inflight, start) = (concurrency.limit, now)
            concurrency.requestStarted(inflight: inflight)
            let time = latency(inflight).map { $0 * Self.millisecond }
            now += time ?? Self.millisecond
            for _ in 0..<inflight {
                if let time {
                    concurrency.requestSucceeded(latency: time, startedAt: start, now: now)
                } else {
                    concurrency.requestFailed(startedAt: start, now: now)
                }
            }
            return concurrency.limit
        }
    }

    @Test(arguments: [1, 5, 100, 512])
    func `grows to the maximum while latency is flat, and never beyond`(maxLimit: Int) {
        let limits = limits(maxLimit: maxLimit, rounds: 20) { _ in 20 }
        #expect(limits.last == maxLimit)
        #expect(limits.max() == maxLimit)
    }

    @Test func `stays low for a receiver that serves one request at a time`() throws {
        #expect(try #require(limits { Int64(5 * $0) }.max()) <= 16)
    }

    @Test func `stays near the number that a receiver accepts`() {
        #expect(limits { $0 > 40 ? nil : 20 }.suffix(100).allSatisfy { (25...52).contains($0) })
    }

    @Test func `grows although every fiftieth request fails`() {
        var concurrency = AdaptiveConcurrency(maxLimit: 100)
        for request in 1...Int64(5000) {
            concurrency.requestStarted(inflight: concurrency.limit)
            if request % 50 == 0 {
                concurrency.requestFailed(startedAt: request, now: request)
            } else {
                concurrency.requestSucceeded(latency: 20 * Self.millisecond, startedAt: request, now: request)
            }
        }
        #expect(concurrency.limit == 100)
    }

    @Test func `keeps two requests for a receiver that always fails`() {
        #expect(limits { _ in nil }.last == 2)
    }
}
