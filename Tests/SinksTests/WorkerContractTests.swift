import Dispatcher
import Foundation
import RuleEngine
import Sinks
import Synchronization
import TestSupport
import Testing

/// What the worker does for any sink, seen through one whose verdicts a test decides.
@Suite struct WorkerContractTests {
    /// Answers each batch as it is told.
    final class ScriptedSink: Sink {
        let script: @Sendable ([Int], Int) -> WriteOutcome
        init(_ script: @escaping @Sendable ([Int], Int) -> WriteOutcome) { self.script = script }

        func write(_ batch: SinkBatch, completion: WriteCompletion) {
            let numbers = (0..<batch.count).map { index in
                Int(String(decoding: batch[index].body.prefix(32).filter { $0 >= 0x30 && $0 <= 0x39 }, as: UTF8.self))
                    ?? -1
            }
            completion(script(numbers, batch.attempt))
        }
    }

    private func rig(
        _ change: (inout WorkerSettings) -> Void = { _ in },
        _ script: @escaping @Sendable ([Int], Int) -> WriteOutcome
    ) throws -> SinkRig {
        try SinkRig(definition(change, script))
    }

    private func definition(
        _ change: (inout WorkerSettings) -> Void = { _ in }, _ script: @escaping @Sendable ([Int], Int) -> WriteOutcome
    ) -> SinkDefinition {
        var settings = WorkerSettings.file
        settings.batch.maxWait = .zero
        settings.batch.maxMessages = 10
        settings.retry.initial = .milliseconds(2)
        settings.retry.max = .milliseconds(10)
        change(&settings)
        return SinkDefinition(name: "s", type: "scripted", worker: settings, renderer: ConsoleRenderer()) { _ in
            ScriptedSink(script)
        }
    }

    private func send(_ rig: SinkRig, _ numbers: Range<Int>, client: String = "c") throws {
        for number in numbers { try rig.append([("n", .number(number))], client: client, rule: "r") }
        rig.appender.handOver()
    }

    @Test func `records arrive in batches and in order`() async throws {
        let seen = Mutex<[[Int]]>([])
        let rig = try rig { numbers, _ in
            seen.withLock { $0.append(numbers) }
            return WriteOutcome(.delivered)
        }
        try send(rig, 0..<95)
        await rig.settle()
        #expect(seen.withLock { $0.flatMap { $0 } } == Array(0..<95))
        #expect(seen.withLock { $0.allSatisfy { $0.count <= 10 } })
        #expect(rig.counters.success == 95)
        rig.drain()
    }

    @Test func `an edit keeps the rows in memory, their order and the counters`() async throws {
        let rig = try rig { _, _ in WriteOutcome(.retryable(reason: "closed")) }
        try send(rig, 0..<50)
        await eventually(60, "an attempt") { rig.counters.retried > 0 }
        let seen = Mutex<[Int]>([])
        try rig.edit(to: definition { _, _ in WriteOutcome(.retryable(reason: "still closed")) })
        try send(rig, 50..<70)
        try rig.edit(
            to: definition { numbers, _ in
                seen.withLock { $0 += numbers }
                return WriteOutcome(.delivered)
            })
        try send(rig, 70..<100)
        await eventually(60, "all") { rig.counters.success == 100 }
        #expect(seen.withLock { $0 } == Array(0..<100))
        #expect(rig.counters.addsUp && rig.counters.received == 100)
        rig.drain()
    }

    /// Confirms a write only in a tick, as a sink that polls its server does.
    final class PollingSink: Sink {
        let hasAnswer: @Sendable () -> Bool
        var open: [WriteCompletion] = []
        init(hasAnswer: @escaping @Sendable () -> Bool) { self.hasAnswer = hasAnswer }

        func write(_ batch: SinkBatch, completion: WriteCompletion) { open.append(completion) }

        func tick(now: Int64) -> Int64? {
            while hasAnswer(), let completion = open.popLast() { completion(WriteOutcome(.delivered)) }
            return now + 2_000_000
        }
    }

    @Test func `a sink that polls ends its write during an edit, and the row is not sent again`() async throws {
        let hasAnswer = Atomic(false)
        var polling = definition { _, _ in WriteOutcome(.delivered) }
        polling.makeSink = { _ in PollingSink { hasAnswer.load(ordering: .relaxed) } }
        let rig = try SinkRig(polling)
        try send(rig, 0..<1)
        await eventually(60, "the write") { rig.counters.inflight == 1 }
        let seen = Mutex<[Int]>([])
        try rig.edit(
            to: definition { numbers, _ in
                seen.withLock { $0 += numbers }
                return WriteOutcome(.delivered)
            })
        hasAnswer.store(true, ordering: .relaxed)
        try send(rig, 1..<2)
        await eventually(60, "both rows") { rig.counters.success == 2 }
        #expect(seen.withLock { $0 } == [1])
        rig.drain()
    }

    /// Delivers the rows 0 and 2 of its one write, refuses row 1, and leaves the others open.
    final class PartialSink: Sink {
        let obeysInterruption: Bool
        var open: (batch: SinkBatch, completion: WriteCompletion)?
        init(obeysInterruption: Bool) { self.obeysInterruption = obeysInterruption }

        var maxInflight: Int { 1 }
        var connectsOnOpen: Bool { false }

        func write(_ batch: SinkBatch, completion: WriteCompletion) {
            completion.end([0, 2])
            completion.end([1, 2], refusal: "bad")
            open = (batch, completion)
        }

        func tick(now: Int64) -> Int64? {
            if obeysInterruption, open?.batch.isInterrupted == true { open.take()?.completion(.interrupted) }
            return nil
        }

        func close() { open?.completion.end([3]) }
    }

    @Test(arguments: [false, true])
    func `rows that end within a write count at once, and an edit does not repeat them`(obeys: Bool) async throws {
        var partial = definition { _, _ in WriteOutcome(.delivered) }
        partial.makeSink = { _ in PartialSink(obeysInterruption: obeys) }
        let rig = try SinkRig(partial)
        try send(rig, 0..<6)
        await eventually(60, "the ended rows") { rig.counters.success == 2 && rig.counters.failed == 1 }
        #expect(rig.counters.inflight == 3 && rig.counters.addsUp)
        let seen = Mutex<[Int]>([])
        try rig.edit(
            to: definition { numbers, _ in
                seen.withLock { $0 += numbers }
                return WriteOutcome(.delivered)
            })
        await eventually(60, "all") { rig.counters.success == 5 }
        #expect(seen.withLock { $0 } == (obeys ? [3, 4, 5] : [4, 5]) && rig.counters.addsUp)
        rig.drain()
    }

    @Test func `a disabled action keeps its rows in memory until it is enabled`() async throws {
        let rig = try rig { _, _ in WriteOutcome(.retryable(reason: "closed")) }
        try send(rig, 0..<50)
        try rig.node.disable(rig.worker.id)
        await eventually(60, "the sink to stop") {
            rig.worker.status().nextAttempt == nil && rig.counters.inflight == 0
        }
        #expect(rig.node.runtime.sinks.isEmpty)
        try rig.edit(to: definition { _, _ in WriteOutcome(.delivered) })
        await eventually(60, "all") { rig.counters.success == 50 }
        #expect(rig.drain() == 0)
    }

    @Test func `a failing batch is split until one row is left, which is skipped`() async throws {
        let seen = Mutex<[Int]>([])
        let rig = try rig({
            $0.batchesAreRequests = true
            $0.judgesRows = true
            $0.batch.maxMessages = 64
            $0.order = .client
        }) { numbers, _ in
            guard !numbers.contains(41) else { return WriteOutcome(.retryable(reason: "error", fault: .processing)) }
            seen.withLock { $0 += numbers }
            return WriteOutcome(.delivered)
        }
        try send(rig, 0..<200)
        await eventually(60, "the rows before it") { rig.counters.success == 41 }
        await eventually(60, "the order to be the limit, or the receiver") { rig.worker.status().limiter != nil }
        #expect(try rig.worker.skip("no such id") == [])
        try rig.edit(
            to: definition({
                $0.batchesAreRequests = true
                $0.judgesRows = true
                $0.order = .client
                $0.retry.skipAfter = 2
            }) { numbers, _ in
                guard !numbers.contains(41) else {
                    return WriteOutcome(.retryable(reason: "error", fault: .processing))
                }
                seen.withLock { $0 += numbers }
                return WriteOutcome(.delivered)
            })
        try await eventually(60, "the row to be skipped") {
            try send(rig, 1000..<1001, client: "other")
            return rig.counters.failed == 1
        }
        await rig.settle()
        #expect(seen.withLock { $0.filter { $0 < 1000 } } == Array(0..<41) + Array(42..<200))
        #expect(rig.counters.addsUp)
        rig.drain()
    }

    @Test func `what arrived of a batch that failed is not sent again`() async throws {
        let seen = Mutex<[Int]>([])
        let rig = try rig { numbers, attempt in
            if attempt < 3, numbers.count > 1 {
                seen.withLock { $0 += numbers.prefix(2) }
                return WriteOutcome(.retryable(reason: "later"), delivered: 2)
            }
            seen.withLock { $0 += numbers }
            return WriteOutcome(.delivered)
        }
        try send(rig, 0..<100)
        await rig.settle()
        #expect(seen.withLock { $0 } == Array(0..<100))
        #expect(rig.counters.success == 100)
        #expect(rig.counters.addsUp)
        rig.drain()
    }

    @Test func `who had its part of a batch that failed goes on meanwhile`() async throws {
        let isOpen = Atomic<Bool>(false)
        let rig = try rig({ $0.order = .client }) { numbers, _ in
            guard let closed = numbers.firstIndex(where: { $0 >= 100 }), !isOpen.load(ordering: .relaxed) else {
                return WriteOutcome(.delivered)
            }
            return WriteOutcome(
                .obstructed(reason: "closed"), delivered: numbers.count, except: Array(closed..<numbers.count))
        }
        for number in 0..<5 { try rig.append([("n", .number(number))], client: "a") }
        for number in 100..<105 { try rig.append([("n", .number(number))], client: "b") }
        rig.appender.handOver()
        await eventually(60, "the first part") { rig.counters.success == 5 }
        try send(rig, 5..<50, client: "a")
        await eventually(60, "the rest of that client") { rig.counters.success == 50 }
        isOpen.store(true, ordering: .relaxed)
        await rig.settle()
        #expect(rig.counters.success == 55)
        #expect(rig.counters.addsUp)
        rig.drain()
    }

    /// Few records that wait behind a refused one of their client lie among many that are long gone.
    @Test func `what waits takes about the memory that it is counted with`() async throws {
        let rig = try rig({
            $0.order = .client
            $0.maxBytes = 256 << 20
            $0.batch.maxMessages = 1000
        }) { numbers, _ in
            numbers.contains(1) ? WriteOutcome(.retryable(reason: "no"), delivered: 0) : WriteOutcome(.delivered)
        }
        try send(rig, 1..<2, client: "stuck")
        await eventually(60, "an attempt") { rig.counters.retried > 0 }
        let before = Self.residentBytes
        // Both forms send about 100 MB: the short one in few large rows, the full one in many small rows.
        let rows = TestSize.count(10, full: 500)
        let padding = RowValue.text(String(repeating: "x", count: TestSize.count(5000, full: 0)))
        for _ in 0..<2000 {
            for _ in 0..<rows { try rig.append([("n", .number(2)), ("p", padding)], client: "busy", rule: "r") }
            try send(rig, 3..<4, client: "stuck")
            if rig.worker.status().bufferedBytes > 8 << 20 {
                await eventually(60, "room") { rig.worker.status().bufferedBytes < 1 << 20 }
            }
        }
        await eventually(60, "the others") { rig.counters.success == 2000 * rows }
        #expect(rig.counters.queuing + rig.counters.inflight == 2001)
        #expect(Self.residentBytes - before < 60 << 20, "\((Self.residentBytes - before) >> 20) MiB")
        rig.drain(0.1)
    }

    private static var residentBytes: Int {
        let pages = (try? String(contentsOfFile: "/proc/self/statm", encoding: .utf8))?.split(separator: " ")[1]
        return pages.flatMap { Int($0) }.map { $0 * sysconf(Int32(_SC_PAGESIZE)) } ?? 0
    }

    @Test(arguments: [FullPolicy.dropOldest, .dropNewest])
    func `a full queue drops by its policy and counts it`(policy: FullPolicy) async throws {
        let isOpen = Atomic(false)
        let seen = Mutex<[Int]>([])
        let rig = try rig({
            $0.maxBytes = 20_000
            $0.onFull = policy
            $0.batch.maxMessages = 1
        }) { numbers, _ in
            guard isOpen.load(ordering: .relaxed) else { return WriteOutcome(.retryable(reason: "closed")) }
            seen.withLock { $0 += numbers }
            return WriteOutcome(.delivered)
        }
        for start in stride(from: 0, to: 1000, by: 10) {
            try send(rig, start..<start + 10)
            #expect(rig.counters.addsUp)
        }
        await eventually(60, "the bound to hold: \(rig.worker.status().bufferedBytes)") {
            rig.worker.status().bufferedBytes <= 20_000
        }
        // The bytes are taken off before the worker has counted their rows.
        await eventually(60, "the count of the dropped rows") { rig.counters.droppedQueueFull > 700 }
        await eventually(60, "the loss to be told") {
            rig.worker.status().problems.contains { $0.message.contains("buffer is full") }
        }
        isOpen.store(true, ordering: .relaxed)
        await rig.settle()
        #expect(rig.counters.addsUp)
        #expect(rig.counters.success + rig.counters.droppedQueueFull == 1000)
        let numbers = seen.withLock { $0 }
        #expect(numbers == numbers.sorted())
        if policy == .dropOldest {
            #expect(numbers.last == 999)
        } else {
            #expect(numbers == Array(0..<numbers.count))
        }
        rig.drain()
    }

    @Test func `a sink that hangs does not let its queue grow beyond the bound`() async throws {
        let gate = DispatchSemaphore(value: 0)
        let hangs = Atomic(false)
        let rig = try rig({ ($0.maxBytes, $0.onFull) = (1 << 20, .dropOldest) }) { _, _ in
            hangs.store(true, ordering: .relaxed)
            gate.wait()
            gate.signal()
            return WriteOutcome(.delivered)
        }
        try send(rig, 0..<10)
        await eventually(60, "the write to hang") { hangs.load(ordering: .relaxed) }
        for start in stride(from: 0, to: 40_000, by: 100) { try send(rig, start..<start + 100) }
        let status = rig.worker.status()
        #expect(status.bufferedBytes <= (1 << 20) + (1 << 18))
        #expect(status.counters.addsUp)
        #expect(status.counters.received == 40_010)
        #expect(status.counters.droppedQueueFull > 10_000)
        gate.signal()
        await rig.settle()
        #expect(rig.counters.addsUp)
        rig.drain()
    }

    @Test func `block asks publishers to slow down and drops nothing`() async throws {
        let isOpen = Atomic(false)
        let rig = try rig({
            $0.maxBytes = 10_000
            $0.onFull = .block
        }) { _, _ in
            isOpen.load(ordering: .relaxed) ? WriteOutcome(.delivered) : WriteOutcome(.retryable(reason: "closed"))
        }
        var sent = 0
        while !rig.worker.isCongested, sent < 1000 {
            try send(rig, sent..<sent + 1)
            sent += 1
        }
        #expect(rig.worker.isCongested)
        #expect(rig.counters.dropped == 0)
        isOpen.store(true, ordering: .relaxed)
        await rig.settle()
        #expect(!rig.worker.isCongested)
        #expect(rig.counters.success == sent)
        rig.drain()
    }

    @Test func `records that are too old expire`() async throws {
        let rig = try rig({ $0.maxAge = .milliseconds(30) }) { _, _ in WriteOutcome(.retryable(reason: "closed")) }
        try send(rig, 0..<25)
        await rig.settle()
        #expect(rig.counters.droppedExpired == 25)
        await eventually(60, "the loss to be told") {
            rig.worker.status().problems.contains { $0.message.contains("max_age") }
        }
        #expect(rig.counters.addsUp)
        #expect(rig.worker.status().oldestAge == nil)
        rig.drain()
    }

    @Test func `draining delivers what is there; what comes later is counted as dropped`() async throws {
        let seen = Mutex(0)
        let rig = try rig({ $0.batch.maxWait = .seconds(60) }) { numbers, _ in
            seen.withLock { $0 += numbers.count }
            return WriteOutcome(.delivered)
        }
        try send(rig, 0..<7)
        #expect(rig.drain() == 0)
        #expect(seen.withLock { $0 } == 7)
        try send(rig, 0..<3)
        #expect(rig.counters.droppedStopped == 3)
        #expect(rig.counters.addsUp)
        #expect(rig.worker.status().state == .stopped)
    }

    @Test func `a drain that runs out of time says what is lost`() async throws {
        let rig = try rig { _, _ in WriteOutcome(.retryable(reason: "closed")) }
        try send(rig, 0..<40)
        #expect(rig.drain(0.05) == 40)
        #expect(rig.counters.droppedStopped == 40)
        #expect(rig.counters.addsUp)
    }

    @Test func `a drain does not wait for a write that hangs`() async throws {
        let gate = DispatchSemaphore(value: 0)
        let hangs = Atomic(false)
        let rig = try rig { _, _ in
            hangs.store(true, ordering: .relaxed)
            gate.wait()
            return WriteOutcome(.delivered)
        }
        try send(rig, 0..<40)
        await eventually(60, "the write to hang") { hangs.load(ordering: .relaxed) }
        // The write ends only after the drain has returned.
        #expect(rig.drain(0.01) == 40)
        gate.signal()
    }

    @Test func `counters add up at any time, by rule and in sum`() async throws {
        let rig = try rig({
            $0.maxBytes = 100_000
            $0.onFull = .dropOldest
            $0.batch.maxMessages = 7
            $0.retry.maxAttempts = 2
        }) { numbers, attempt in
            switch numbers[0] % 4 {
            case 0: WriteOutcome(.delivered)
            case 1: WriteOutcome(.permanent(reason: "no"))
            case 2: WriteOutcome(attempt == 1 ? .retryable(reason: "later") : .delivered)
            default: WriteOutcome(.retryable(reason: "never"))
            }
        }
        let isDone = Atomic(false)
        let worker = rig.worker
        let samples = Task.detached {
            var count = 0
            while !isDone.load(ordering: .relaxed) {
                let status = worker.status()
                #expect(status.counters.addsUp)
                #expect(status.rules.allSatisfy { $0.counters.addsUp })
                count += 1
                await Task.yield()
            }
            return count
        }
        for start in stride(from: 0, to: 6000, by: 20) {
            for number in start..<start + 20 { try rig.append([("n", .number(number))], rule: "r\(number % 3)") }
            rig.appender.handOver()
        }
        await rig.settle()
        isDone.store(true, ordering: .relaxed)
        #expect(await samples.value > 0)
        let status = rig.worker.status()
        #expect(status.counters.received == 6000)
        #expect(status.rules.map(\.counters.received) == [2000, 2000, 2000])
        #expect(status.counters.success > 0 && status.counters.failed > 0 && status.counters.retriedSuccess > 0)
        #expect(status.counters.queuingBytes == 0)
        rig.drain()
    }
}
