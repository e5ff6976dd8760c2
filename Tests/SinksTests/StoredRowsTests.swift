import Dispatcher
import Foundation
import RowQueue
import Sinks
import Storage
import Synchronization
import Testing

/// Rows that are in the log until they have their outcome.
@Suite struct StoredRowsTests {
    /// A sink of a node with a store; it refuses everything until it is opened. Confined to one test.
    final class StoredSink {
        let store: DurableStore
        let rig: SinkRig
        private let folder: TemporaryDirectory
        private let batch: StoreBatch
        /// Shared with the sink's thread.
        final class Gate: Sendable {
            let isOpen = Atomic(false)
            /// Rows whose numbers leave it when divided by 3 fail.
            let stuckRemainder = Atomic(-1)
            let seen = Mutex<[Int]>([])
        }
        let gate = Gate()

        init(_ folder: TemporaryDirectory, _ change: (inout WorkerSettings) -> Void = { _ in }) throws {
            self.folder = folder
            store = try DurableStore.open(StoreOptions(directory: folder.path + "/store")).store
            batch = store.makeBatch()
            rig = try SinkRig(Self.definition(gate, change), node: RigNode(store: store))
        }

        static func definition(_ gate: Gate, name: String = "s", _ change: (inout WorkerSettings) -> Void)
            -> SinkDefinition
        {
            var settings = WorkerSettings.file
            settings.batch.maxWait = .zero
            settings.batch.maxMessages = 50
            settings.retry.initial = .milliseconds(2)
            settings.retry.max = .milliseconds(10)
            settings.isStored = true
            settings.memoryBytes = 64 << 10
            change(&settings)
            return SinkDefinition(
                name: name, type: "scripted", worker: settings, renderer: ConsoleRenderer(),
                makeSink: { _ in
                    WorkerContractTests.ScriptedSink { numbers, _ in
                        guard gate.isOpen.load(ordering: .relaxed) else {
                            return WriteOutcome(.retryable(reason: "closed"))
                        }
                        let remainder = gate.stuckRemainder.load(ordering: .relaxed)
                        let stuck = numbers.indices.filter { numbers[$0] % 3 == remainder }
                        gate.seen.withLock { $0 += numbers.filter { $0 % 3 != remainder } }
                        guard !stuck.isEmpty else { return WriteOutcome(.delivered) }
                        let delivered = stuck.count < numbers.count ? numbers.count : 0
                        return WriteOutcome(.obstructed(reason: "stuck"), delivered: delivered, except: stuck)
                    }
                })
        }

        var seen: [Int] { gate.seen.withLock { $0 } }
        func open() { gate.isOpen.store(true, ordering: .relaxed) }

        /// Stores the records, then hands them over, as a shard does in its ticks.
        func send(_ numbers: Range<Int>, rules: [String] = ["r"], client: (Int) -> String = { _ in "c" }) throws {
            for number in numbers {
                try rig.append(
                    [("n", .number(number)), ("pad", .text(String(repeating: "x", count: 200)))],
                    client: client(number), rule: rules[number % rules.count])
                if number % 20 == 19 { try endTick() }
            }
            try endTick()
        }

        private func endTick() throws {
            try rig.appender.store(into: batch) { body throws(StorageError) in try batch.beginMessage(body) }
            try store.commit(batch, writingNow: true)
            rig.appender.handOver()
        }

        var storedRows: Int { store.queues().reduce(0) { $0 + store.size(of: $1).messages } }

        func end() {
            rig.drain()
            rig.node.queues.close()
            store.close()
        }
    }

    @Test func `what does not fit in memory comes back in order and leaves the log when it is delivered`() async throws
    {
        let sink = try StoredSink(TemporaryDirectory())
        try sink.send(0..<3000)
        #expect(sink.storedRows == 3000)
        sink.open()
        await sink.rig.settle()
        #expect(sink.seen == Array(0..<3000))
        #expect(sink.rig.counters.addsUp && sink.rig.counters.success == 3000)
        #expect(sink.rig.counters.queuingBytes == 0)
        await eventually(60, "an empty log") { sink.storedRows == 0 }
        sink.end()
    }

    /// Rows of alternating rules have a span each.
    @Test(arguments: [Int.max, 2 << 20])
    func `a backlog of many spans comes back in order, also after its oldest were dropped`(maxBytes: Int) async throws {
        let sink = try StoredSink(TemporaryDirectory()) {
            if maxBytes != .max { ($0.maxBytes, $0.onFull) = (maxBytes, .dropOldest) }
        }
        try sink.send(0..<14_000, rules: ["r", "s"])
        sink.open()
        await sink.rig.settle()
        #expect(sink.seen == sink.seen.sorted() && sink.seen.suffix(4000) == Array(10_000..<14_000)[...])
        #expect((sink.seen.count == 14_000) == (maxBytes == .max))
        #expect(sink.rig.counters.addsUp && sink.rig.counters.success == sink.seen.count)
        await eventually(60, "an empty log") { sink.storedRows == 0 }
        sink.end()
    }

    @Test func `a damaged record is counted, and the others come`() async throws {
        let folder = TemporaryDirectory()
        let sink = try StoredSink(folder)
        try sink.send(0..<3000)
        let path = try #require(folder.files.first { $0.hasPrefix("store/") && $0.hasSuffix(".log") })
        let file = try FileHandle(forUpdating: URL(fileURLWithPath: folder.path + "/" + path))
        // In the middle of what has been written, in the body of one of its records.
        let text = try #require(try file.readToEnd())
        let record = try #require(text.range(of: Data("\"n\":2000,".utf8)))
        let place = try #require(text.range(of: Data("xxxx".utf8), in: record.upperBound..<text.endIndex))
        try file.seek(toOffset: UInt64(place.lowerBound))
        try file.write(contentsOf: Data("y".utf8))
        sink.open()
        await sink.rig.settle()
        #expect(sink.seen == Array(0..<2000) + Array(2001..<3000))
        #expect(sink.rig.counters.addsUp && sink.rig.counters.failed == 1)
        await eventually(60, "an empty log") { sink.storedRows == 0 }
        sink.end()
    }

    @Test func `the oldest make room, on disk too`() async throws {
        let sink = try StoredSink(TemporaryDirectory()) { ($0.maxBytes, $0.onFull) = (256 << 10, .dropOldest) }
        try sink.send(0..<4000)
        await eventually(60, "the bound to hold") { sink.rig.worker.status().bufferedBytes <= 256 << 10 }
        sink.open()
        await sink.rig.settle()
        #expect(sink.seen.last == 3999 && sink.seen == sink.seen.sorted())
        let counters = sink.rig.counters
        #expect(counters.addsUp && counters.droppedQueueFull > 2000 && counters.success == sink.seen.count)
        await eventually(60, "an empty log") { sink.storedRows == 0 }
        sink.end()
    }

    @Test func `block keeps acknowledged rows beyond any bound, and drops others before they are stored`() async throws
    {
        let sink = try StoredSink(TemporaryDirectory()) {
            $0.maxBytes = 64 << 10
            $0.onFull = .block
        }
        try sink.send(0..<2000)
        await eventually(60, "all rows to be counted") { sink.rig.counters.received == 2000 }
        #expect(sink.rig.worker.isCongested && sink.rig.counters.dropped == 0)
        sink.rig.isExpendable = true
        var next = 2000
        try await eventually(60, "a row to be dropped") {
            try sink.send(next..<next + 1)
            next += 1
            return sink.rig.counters.droppedQueueFull > 0
        }
        let dropped = sink.rig.counters.droppedQueueFull
        #expect(sink.storedRows == next - dropped)
        sink.open()
        await sink.rig.settle()
        #expect(sink.seen == Array(0..<next - dropped))
        #expect(sink.rig.counters.addsUp)
        sink.end()
    }

    @Test func `an edited action gets the rows that are on disk only`() async throws {
        let sink = try StoredSink(TemporaryDirectory())
        try sink.send(0..<3000)
        let gate = StoredSink.Gate()
        gate.isOpen.store(true, ordering: .relaxed)
        try sink.rig.edit(to: StoredSink.definition(gate) { _ in })
        try sink.send(3000..<3100)
        await eventually(60, "all rows") { sink.rig.counters.success == 3100 }
        #expect(gate.seen.withLock { $0 } == Array(0..<3100))
        #expect(sink.rig.counters.addsUp && sink.rig.counters.received == 3100)
        await eventually(60, "an empty log") { sink.storedRows == 0 }
        sink.end()
    }

    @Test func `a key that does not move leaves the memory to the others, and keeps its order`() async throws {
        let sink = try StoredSink(TemporaryDirectory()) { settings in
            settings.order = .client
            settings.batch.maxMessages = 1
        }
        sink.gate.stuckRemainder.store(0, ordering: .relaxed)
        sink.open()
        try sink.send(0..<6000) { "c\($0 % 3)" }
        await eventually(60, "the other keys: \(sink.rig.counters)") { sink.rig.counters.success == 4000 }
        await eventually(60, "a log of only the stuck rows") { sink.storedRows == 2000 }
        sink.gate.stuckRemainder.store(-1, ordering: .relaxed)
        await sink.rig.settle()
        for key in 0..<3 { #expect(sink.seen.filter { $0 % 3 == key } == Array(stride(from: key, to: 6000, by: 3))) }
        #expect(sink.rig.counters.addsUp && sink.rig.counters.queuingBytes == 0)
        sink.end()
    }

    @Test(arguments: [true, false])
    func `a refused stream holds up no other of its key, and keeps its order through an edit`(isStored: Bool)
        async throws
    {
        func change(_ settings: inout WorkerSettings) {
            settings.order = .client
            settings.isStored = isStored
            settings.stream = { row in row.body.filter { (0x30...0x39).contains($0) }.reduce(0) { $0 + UInt64($1) } % 3
            }
        }
        let sink = try StoredSink(TemporaryDirectory(), change)
        func delivered(_ stream: Int) -> [Int] { sink.seen.filter { $0 % 3 == stream } }
        sink.open()
        // Each stream is refused in turn, with more rows than fit in memory.
        for stream in 0..<3 {
            let end = (stream + 1) * 3000
            sink.gate.stuckRemainder.store(stream, ordering: .relaxed)
            try sink.send(end - 3000..<end)
            await eventually(60, "the other streams: \(sink.rig.counters)") { sink.rig.counters.success == end - 1000 }
            if stream == 1 { try sink.rig.edit(to: StoredSink.definition(sink.gate, change)) }
        }
        sink.gate.stuckRemainder.store(-1, ordering: .relaxed)
        await sink.rig.settle()
        for stream in 0..<3 { #expect(delivered(stream) == Array(stride(from: stream, to: 9000, by: 3))) }
        #expect(sink.rig.counters.addsUp && sink.rig.counters.queuingBytes == 0)
        sink.end()
    }

    @Test func `rows that are on disk only expire too`() async throws {
        let sink = try StoredSink(TemporaryDirectory()) { settings in
            settings.order = .client
            settings.maxAge = .milliseconds(600)
        }
        sink.gate.stuckRemainder.store(0, ordering: .relaxed)
        sink.open()
        try sink.send(0..<3000) { "c\($0 % 3)" }
        await sink.rig.settle()
        #expect(sink.rig.counters.addsUp && sink.rig.counters.droppedExpired >= 1000)
        await eventually(60, "an empty log") { sink.storedRows == 0 }
        sink.end()
    }

    @Test(arguments: [true, false]) func `a removed action's rows are dead letters, and another action takes them`(
        isStored: Bool
    ) async throws {
        let sink = try StoredSink(TemporaryDirectory()) { $0.isStored = isStored }
        let node = sink.rig.node
        node.queues.deadLetters.limit(maxAge: .seconds(60), maxBytes: 1000) { _ in }
        try sink.send(0..<500)
        await eventually(60, "an attempt") { sink.rig.counters.retried > 0 }
        try node.remove(sink.rig.worker.id)
        await eventually(60, "the dead letters") {
            node.queues.deadLetters.size.count == 500 && node.runtime.sinks.isEmpty
        }
        #expect(try node.runtime.replay(DeadLetterFilter()).replayed == 0)
        let gate = StoredSink.Gate()
        gate.isOpen.store(true, ordering: .relaxed)
        let other = try node.set(StoredSink.definition(gate, name: "other") { _ in })
        #expect(try node.runtime.replay(DeadLetterFilter(), to: other.id).replayed == 500)
        await eventually(60, "all rows") { gate.seen.withLock { $0.count } == 500 }
        #expect(gate.seen.withLock { $0 } == Array(0..<500))
        #expect(node.queues.deadLetters.size.count == 0)
        sink.end()
    }

    @Test func `what is left at the end is there in the next life, and not lost`() async throws {
        let folder = TemporaryDirectory()
        let first = try StoredSink(folder)
        try first.send(0..<500)
        await eventually(60, "an attempt") { first.rig.counters.retried > 0 }
        #expect(first.rig.drain(30) == 0)
        first.end()
        let second = try StoredSink(folder)
        second.open()
        await eventually(60, "all rows") { second.seen.count == 500 }
        #expect(second.seen == Array(0..<500))
        await second.rig.settle()
        #expect(second.rig.counters.addsUp && second.rig.counters.success == 500)
        second.end()
    }
}
