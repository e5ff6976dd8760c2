import Foundation
import Logging
import Sinks
import Storage
import Synchronization
import Testing

/// Records that are in the log until they have their outcome.
@Suite struct StoredRecordsTests {
    /// A sink of a node with a store; it refuses everything until it is opened. Confined to one test.
    final class StoredSink {
        let store: DurableStore
        let records = RecordStore()
        let rig: SinkRig
        private let folder: TemporaryDirectory
        private let batch: StoreBatch
        /// Shared with the sink's thread.
        final class Gate: Sendable {
            let isOpen = Atomic(false)
            let seen = Mutex<[Int]>([])
        }
        let gate = Gate()

        init(_ folder: TemporaryDirectory, _ change: (inout WorkerSettings) -> Void = { _ in }) throws {
            self.folder = folder
            store = try DurableStore.open(StoreOptions(directory: folder.path + "/store")).store
            try records.open(store)
            batch = store.makeBatch()
            var logger = Logger(label: "test")
            logger.logLevel = .critical
            rig = try SinkRig(Self.definition(gate, change), runtime: SinkRuntime(records: records, logger: logger))
        }

        static func definition(_ gate: Gate, _ change: (inout WorkerSettings) -> Void) -> SinkDefinition {
            var settings = WorkerSettings.file
            settings.batch.maxWait = .zero
            settings.batch.maxMessages = 50
            settings.retry.initial = .milliseconds(2)
            settings.retry.max = .milliseconds(10)
            settings.isStored = true
            settings.memoryBytes = 64 << 10
            change(&settings)
            return SinkDefinition(
                name: "s", type: "scripted", worker: settings, renderer: ConsoleRenderer(),
                kind: .blocking { _ in
                    WorkerContractTests.ScriptedSink { numbers, _ in
                        guard gate.isOpen.load(ordering: .relaxed) else {
                            return .finished(.retryable(reason: "closed"))
                        }
                        gate.seen.withLock { $0 += numbers }
                        return .finished(.delivered)
                    }
                })
        }

        var seen: [Int] { gate.seen.withLock { $0 } }
        func open() { gate.isOpen.store(true, ordering: .relaxed) }

        /// Stores the records, then hands them over, as a shard does in its ticks.
        func send(_ numbers: Range<Int>) throws {
            for number in numbers {
                try rig.append([("n", .number(number)), ("pad", .text(String(repeating: "x", count: 200)))], rule: "r")
                if number % 20 == 19 { try endTick() }
            }
            try endTick()
        }

        private func endTick() throws {
            try rig.appender.store(into: batch) { body throws(StorageError) in try batch.beginMessage(body) }
            try store.commit(batch, writingNow: true)
            rig.appender.handOver()
        }

        var storedRecords: Int { store.queues().reduce(0) { $0 + store.size(of: $1).messages } }

        func end() {
            rig.drain()
            records.close()
            store.close()
        }
    }

    @Test func `what does not fit in memory comes back in order and leaves the log when it is delivered`() async throws
    {
        let sink = try StoredSink(TemporaryDirectory())
        try sink.send(0..<3000)
        #expect(sink.storedRecords == 3000)
        sink.open()
        await sink.rig.settle()
        #expect(sink.seen == Array(0..<3000))
        #expect(sink.rig.counters.addsUp && sink.rig.counters.success == 3000)
        #expect(sink.rig.counters.queuingBytes == 0)
        await eventually(60, "an empty log") { sink.storedRecords == 0 }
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
        sink.end()
    }

    @Test func `the oldest make room, on disk too`() async throws {
        let sink = try StoredSink(TemporaryDirectory()) { $0.maxBytes = 256 << 10 }
        try sink.send(0..<4000)
        await eventually(60, "the bound to hold") { sink.rig.worker.status().bufferedBytes <= 256 << 10 }
        sink.open()
        await sink.rig.settle()
        #expect(sink.seen.last == 3999 && sink.seen == sink.seen.sorted())
        let counters = sink.rig.counters
        #expect(counters.addsUp && counters.droppedQueueFull > 2000 && counters.success == sink.seen.count)
        await eventually(60, "an empty log") { sink.storedRecords == 0 }
        sink.end()
    }

    @Test func `a sink that takes the place of another gets what is on disk alone`() async throws {
        let old = try StoredSink(TemporaryDirectory())
        try old.send(0..<3000)
        let gate = StoredSink.Gate()
        gate.isOpen.store(true, ordering: .relaxed)
        let new = try old.rig.runtime.start(StoredSink.definition(gate) { _ in })
        // Numbers its uses otherwise.
        _ = new.use(ruleID: "another")
        new.succeed(old.rig.worker, until: .now + .seconds(30))
        old.rig.worker.beginDrain(until: .now + .seconds(30))
        await eventually(60, "all records") { gate.seen.withLock { $0.count } == 3000 }
        #expect(gate.seen.withLock { $0 } == Array(0..<3000))
        await eventually(60, "the counters") { new.status().counters.success == 3000 }
        #expect(new.status().counters.addsUp && old.rig.counters.received == 0)
        #expect(new.counters(of: new.use(ruleID: "r")).success == 3000)
        await eventually(60, "an empty log") { old.storedRecords == 0 }
        _ = SinkRuntime.drain([new], until: .now + .seconds(5))
        old.end()
    }

    @Test func `what a sink leaves goes to the one of its name that has begun before`() async throws {
        let old = try StoredSink(TemporaryDirectory())
        try old.send(0..<500)
        let gate = StoredSink.Gate()
        gate.isOpen.store(true, ordering: .relaxed)
        let new = try old.rig.runtime.start(StoredSink.definition(gate) { _ in })
        // It has looked for leftovers by then, and sleeps: nothing is handed over that would wake it.
        await eventually(60, "its first round") { new.status().state == .connected }
        #expect(SinkRuntime.drain([old.rig.worker], until: .now + .seconds(30), keepsStored: true).first?.lost == 0)
        await eventually(60, "all records") { gate.seen.withLock { $0.count } >= 500 }
        #expect(gate.seen.withLock { $0 } == Array(0..<500))
        await eventually(60, "an empty log") { old.storedRecords == 0 }
        _ = SinkRuntime.drain([new], until: .now + .seconds(5))
        old.end()
    }

    @Test func `what a sink leaves that has given its name up is not for the one that has it now`() throws {
        let old = try StoredSink(TemporaryDirectory())
        try old.send(0..<500)
        old.rig.worker.giveUpName()
        #expect(SinkRuntime.drain([old.rig.worker], until: .now + .seconds(30), keepsStored: true).first?.lost == 0)
        let waiting = old.records.unclaimed(except: []).map { "\($0.sink): \($0.records)" }
        #expect(waiting == ["scripted:s (removed): 500"])
        old.end()
    }

    @Test func `what is left at the end is there in the next life, and not lost`() async throws {
        let folder = TemporaryDirectory()
        let first = try StoredSink(folder)
        try first.send(0..<500)
        await eventually(60, "an attempt") { first.rig.counters.retried > 0 }
        #expect(SinkRuntime.drain([first.rig.worker], until: .now + .seconds(30), keepsStored: true).first?.lost == 0)
        first.end()
        let second = try StoredSink(folder)
        second.open()
        await eventually(60, "all records") { second.seen.count == 500 }
        #expect(second.seen == Array(0..<500))
        await second.rig.settle()
        #expect(second.rig.counters.addsUp && second.rig.counters.success == 500)
        second.end()
    }
}
