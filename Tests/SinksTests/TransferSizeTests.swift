import Testing

@testable import Dispatcher
@testable import Sinks

struct TransferSizeTests {
    /// Sends full transfers to a server that takes so many milliseconds for each, and for each row.
    /// - Returns: the rows of each transfer.
    private func run(_ size: inout TransferSize, latency: Double, perRow: Double, count: Int = 12, at now: Int64 = 0)
        -> [Int]
    {
        (0..<count).map { _ in
            let rows = size.maxRows
            size.noteSuccess(rows: rows, bytes: rows, duration: Int64((latency + perRow * Double(rows)) * 1e6), now)
            return rows
        }
    }

    private func size(holdsLocks: Bool, maxMessages: Int? = nil) -> TransferSize {
        var batch = BatchSettings()
        batch.maxMessages = maxMessages ?? 1000
        batch.maxGrowth = maxMessages == nil ? 8 : 1
        return TransferSize(batch, timeout: 30 * .second, holdsLocks: holdsLocks)
    }

    @Test(arguments: [false, true], [0.1, 60])
    func `a quick server gets the default size`(holdsLocks: Bool, latency: Double) {
        var size = size(holdsLocks: holdsLocks)
        #expect(run(&size, latency: latency, perRow: 0.02).dropFirst(2).allSatisfy { $0 == 1000 })
        #expect(size.growth == 1 && size.limiter(0) == nil)
    }

    @Test func `slow rows get short transactions, until they are quick again`() {
        var size = size(holdsLocks: true)
        #expect(run(&size, latency: 1, perRow: 20).dropFirst().allSatisfy { (20...26).contains($0) })
        #expect(run(&size, latency: 1, perRow: 0.02).last == 1000)
    }

    @Test(arguments: [false, true], [300.0, 600, 1000, 3000])
    func `latency makes transfers larger, not smaller`(holdsLocks: Bool, latency: Double) {
        var size = size(holdsLocks: holdsLocks)
        #expect(run(&size, latency: latency, perRow: 0.01, count: 20).last == 8000)
        #expect(size.growth == 8)
    }

    @Test(arguments: [(false, 1000), (true, 100)])
    func `a transaction is small again after a quiet time`(holdsLocks: Bool, rows: Int) {
        var size = size(holdsLocks: holdsLocks)
        _ = run(&size, latency: 1, perRow: 0.01)
        size.noteStart(500 * .millisecond)
        #expect(size.maxRows == 1000)
        size.noteSuccess(rows: 1, bytes: 1, duration: .millisecond, 2 * .second)
        size.noteStart(2 * .second)
        #expect(size.maxRows == rows)
    }

    @Test func `a stall does not leave a distant server with single rows`() {
        var size = size(holdsLocks: true)
        #expect(run(&size, latency: 100_000, perRow: 0, count: 1) == [100] && size.maxRows == 1)
        #expect(run(&size, latency: 700, perRow: 0.01, count: 20).last == 8000)
    }

    @Test func `a size that the user has set is never exceeded, and is named as the limit`() {
        var size = size(holdsLocks: false, maxMessages: 50)
        #expect(run(&size, latency: 1000, perRow: 0).allSatisfy { $0 == 50 })
        #expect(size.limiter(0) == .batchSize)
    }

    @Test func `conflicts halve a transaction, which then grows slowly`() {
        var size = size(holdsLocks: true)
        size.noteConflict(rows: 100, 0)
        size.noteConflict(rows: 32, 0)
        #expect(run(&size, latency: 1, perRow: 0, count: 3) == [16, 20, 25] && size.limiter(0) == .conflicts)
        #expect(run(&size, latency: 1, perRow: 0, count: 4, at: 60 * .second) == [32, 128, 512, 1000])
        #expect(size.limiter(60 * .second) == nil)
    }
}
