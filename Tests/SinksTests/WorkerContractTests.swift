import Foundation
import RuleEngine
import Sinks
import Synchronization
import Testing

/// What the worker does for any sink, seen through one whose verdicts a test decides.
@Suite struct WorkerContractTests {
    /// Answers each batch as it is told. `@unchecked Sendable`: the closure is the test's and locks for itself.
    final class ScriptedSink: Sink {
        let script: @Sendable ([Int], Int) -> WriteOutcome
        init(_ script: @escaping @Sendable ([Int], Int) -> WriteOutcome) { self.script = script }

        func write(_ batch: SinkBatch, now: Int64) -> WriteOutcome {
            let numbers = (0..<batch.count).map { index in
                Int(String(decoding: batch[index].body.filter { $0 >= 0x30 && $0 <= 0x39 }, as: UTF8.self)) ?? -1
            }
            return script(numbers, batch.attempt)
        }
    }

    private func rig(
        _ change: (inout WorkerSettings) -> Void = { _ in },
        _ script: @escaping @Sendable ([Int], Int) -> WriteOutcome
    ) throws -> SinkRig {
        var settings = WorkerSettings.file
        settings.batch.maxWait = .zero
        settings.batch.maxMessages = 10
        settings.retry.initial = .milliseconds(2)
        settings.retry.max = .milliseconds(10)
        change(&settings)
        return try SinkRig(
            SinkDefinition(
                name: "s", type: "scripted", worker: settings, renderer: ConsoleRenderer(),
                kind: .blocking { _ in ScriptedSink(script) }))
    }

    private func send(_ rig: SinkRig, _ numbers: Range<Int>, client: String = "c") throws {
        for number in numbers { try rig.append([("n", .number(number))], client: client, rule: "r") }
        rig.appender.handOver()
    }

    @Test func `records arrive in batches and in order`() async throws {
        let seen = Mutex<[[Int]]>([])
        let rig = try rig { numbers, _ in
            seen.withLock { $0.append(numbers) }
            return .finished(.delivered)
        }
        try send(rig, 0..<95)
        await rig.settle()
        #expect(seen.withLock { $0.flatMap { $0 } } == Array(0..<95))
        #expect(seen.withLock { $0.allSatisfy { $0.count <= 10 } })
        #expect(rig.counters.success == 95)
        rig.drain()
    }

    @Test func `what another sink could not deliver comes before what has come since`() async throws {
        let old = try rig { _, _ in .finished(.retryable(reason: "closed")) }
        try send(old, 0..<50)
        await eventually(60, "an attempt") { old.counters.retried > 0 }
        let seen = Mutex<[Int]>([])
        let new = try rig { numbers, _ in
            seen.withLock { $0 += numbers }
            return .finished(.delivered)
        }
        new.worker.succeed(old.worker, until: .now + .seconds(30))
        try send(new, 50..<70)
        await eventually(60, "a turn of the new one") { new.worker.status().state == .connected }
        try send(new, 70..<100)
        old.worker.beginDrain(until: .now + .seconds(30))
        await eventually(60, "all") { seen.withLock { $0.count } >= 100 }
        #expect(seen.withLock { $0 } == Array(0..<100))
        #expect(new.counters.success == 100)
        #expect(new.counters.addsUp && old.counters.addsUp)
        new.drain()
    }

    /// The second one is replaced while it still waits for the first, which is slow and not stuck.
    @Test func `a sink that is changed twice loses nothing and keeps the order`() async throws {
        let isOpen = Atomic<Bool>(false)
        let seen = Mutex<[Int]>([])
        @Sendable func take(_ numbers: [Int]) -> WriteOutcome {
            seen.withLock { $0 += numbers }
            return .finished(.delivered)
        }
        let first = try rig { numbers, _ in
            while !isOpen.load(ordering: .relaxed) { usleep(1000) }
            return take(numbers)
        }
        try send(first, 0..<10)
        let second = try rig { numbers, _ in take(numbers) }
        second.worker.succeed(first.worker, until: .now + .seconds(30))
        first.worker.beginDrain(until: .now + .seconds(30))
        try send(second, 10..<20)
        let third = try rig { numbers, _ in take(numbers) }
        third.worker.succeed(second.worker, until: .now + .seconds(30))
        second.worker.beginDrain(until: .now + .seconds(30))
        try send(third, 20..<30)
        // Longer than a sink may be silent that is not waiting itself.
        try await Task.sleep(for: .milliseconds(1500))
        isOpen.store(true, ordering: .relaxed)
        await eventually(60, "all") { seen.withLock { $0.count } >= 30 }
        #expect(seen.withLock { $0 } == Array(0..<30))
        third.drain()
    }

    @Test func `a sink whose time is up waits for the one before it, and passes its records on`() async throws {
        let first = try rig { _, _ in .finished(.retryable(reason: "closed")) }
        let second = try rig { _, _ in .finished(.retryable(reason: "closed")) }
        let third = try rig { _, _ in .finished(.delivered) }
        try send(first, 0..<50)
        second.worker.succeed(first.worker, until: .now + .seconds(600))
        third.worker.succeed(second.worker, until: .now + .seconds(600))
        second.worker.beginDrain(until: .now)
        await eventually(60, "some attempts") { first.counters.retried > 30 }
        first.worker.beginDrain(until: .now)
        await eventually(60, "all") { third.counters.success == 50 }
        third.drain()
    }

    /// As when a rule file is moved away and back.
    @Test func `a sink that ends already leaves its records to the first that takes its place`() async throws {
        let old = try rig { _, _ in .finished(.retryable(reason: "closed")) }
        try send(old, 0..<50)
        old.worker.beginDrain(until: .now + .seconds(600))
        await eventually(60, "an attempt") { old.counters.retried > 0 }
        let seen = Mutex<[Int]>([])
        @Sendable func take(_ numbers: [Int]) -> WriteOutcome {
            seen.withLock { $0 += numbers }
            return .finished(.delivered)
        }
        let new = try rig { numbers, _ in take(numbers) }
        #expect(old.worker.lacksSuccessor)
        #expect(new.worker.succeed(old.worker, until: .now + .seconds(600)))
        old.worker.beginDrain(until: .now + .seconds(600))
        try send(new, 50..<100)
        await eventually(60, "all") { seen.withLock { $0.count } >= 100 }
        #expect(seen.withLock { $0 } == Array(0..<100))
        // One that comes too late does not wait for anything.
        let late = try rig { numbers, _ in take(numbers) }
        #expect(!late.worker.succeed(old.worker, until: .now + .seconds(600)))
        try send(late, 100..<110)
        await eventually(60, "those of the last one") { seen.withLock { $0.count } >= 110 }
        new.drain()
        late.drain()
    }

    @Test func `what arrived of a batch that failed is not sent again`() async throws {
        let seen = Mutex<[Int]>([])
        let rig = try rig { numbers, attempt in
            if attempt < 3, numbers.count > 1 {
                seen.withLock { $0 += numbers.prefix(2) }
                return .finished(.retryable(reason: "later"), delivered: 2)
            }
            seen.withLock { $0 += numbers }
            return .finished(.delivered)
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
                return .finished(.delivered)
            }
            return .finished(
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
            numbers.contains(1) ? .finished(.retryable(reason: "no"), delivered: 0) : .finished(.delivered)
        }
        try send(rig, 1..<2, client: "stuck")
        await eventually(60, "an attempt") { rig.counters.retried > 0 }
        let before = Self.residentBytes
        for _ in 0..<2000 {
            for _ in 0..<500 { try rig.append([("n", .number(2))], client: "busy", rule: "r") }
            try send(rig, 3..<4, client: "stuck")
            if rig.worker.status().bufferedBytes > 8 << 20 {
                await eventually(60, "room") { rig.worker.status().bufferedBytes < 1 << 20 }
            }
        }
        await eventually(60, "the others") { rig.counters.success == 1_000_000 }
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
            guard isOpen.load(ordering: .relaxed) else { return .finished(.retryable(reason: "closed")) }
            seen.withLock { $0 += numbers }
            return .finished(.delivered)
        }
        for start in stride(from: 0, to: 1000, by: 10) {
            try send(rig, start..<start + 10)
            #expect(rig.counters.addsUp)
        }
        await eventually(60, "the bound to hold: \(rig.worker.status().bufferedBytes)") {
            rig.worker.status().bufferedBytes <= 20_000
        }
        #expect(rig.counters.droppedQueueFull > 700)
        await eventually(60, "the loss to be told") { rig.worker.status().trouble.loss?.queueFull ?? 0 > 0 }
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
        let rig = try rig({ $0.maxBytes = 1 << 20 }) { _, _ in
            hangs.store(true, ordering: .relaxed)
            gate.wait()
            gate.signal()
            return .finished(.delivered)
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

    @Test func `block asks publishers to slow down and drops nothing up to twice the bound`() async throws {
        let isOpen = Atomic(false)
        let rig = try rig({
            $0.maxBytes = 10_000
            $0.onFull = .block
        }) { _, _ in isOpen.load(ordering: .relaxed) ? .finished(.delivered) : .finished(.retryable(reason: "closed")) }
        var sent = 0
        while !rig.worker.isCongested, sent < 1000 {
            try send(rig, sent..<sent + 1)
            sent += 1
        }
        #expect(rig.appender.isCongested)
        #expect(rig.counters.dropped == 0)
        isOpen.store(true, ordering: .relaxed)
        await rig.settle()
        #expect(!rig.worker.isCongested)
        #expect(rig.counters.success == sent)
        rig.drain()
    }

    @Test func `records that are too old expire`() async throws {
        let rig = try rig({ $0.maxAge = .milliseconds(30) }) { _, _ in .finished(.retryable(reason: "closed")) }
        try send(rig, 0..<25)
        await rig.settle()
        #expect(rig.counters.droppedExpired == 25)
        await eventually(60, "the loss to be told") { rig.worker.status().trouble.loss?.expired ?? 0 > 0 }
        #expect(rig.counters.addsUp)
        #expect(rig.worker.status().oldestAge == nil)
        rig.drain()
    }

    @Test func `draining delivers what is there; what comes later is counted as dropped`() async throws {
        let seen = Mutex(0)
        let rig = try rig({ $0.batch.maxWait = .seconds(60) }) { numbers, _ in
            seen.withLock { $0 += numbers.count }
            return .finished(.delivered)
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
        let rig = try rig { _, _ in .finished(.retryable(reason: "closed")) }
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
            return .finished(.delivered)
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
            $0.batch.maxMessages = 7
            $0.retry.maxAttempts = 2
        }) { numbers, attempt in
            switch numbers[0] % 4 {
            case 0: .finished(.delivered)
            case 1: .finished(.permanent(reason: "no"))
            case 2: .finished(attempt == 1 ? .retryable(reason: "later") : .delivered)
            default: .finished(.retryable(reason: "never"))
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
