import Buffers
import Glibc
import Storage
import TestSupport
import Testing

/// Random operations on two queues of many index pages, and what these should hold.
private struct LongQueueDriver {
    struct Message: Equatable {
        var note: UInt32
        var body: String
    }

    var random: SplitMix64
    private var model: [[UInt64: Message]] = [[:], [:]]
    /// Of the first queue: positions that were skipped and never removed.
    private var unused: [UInt64] = []
    private var note: UInt32 = 0

    init(seed: Int) { random = SplitMix64(seed: UInt64(seed)) }

    private mutating func number(_ range: ClosedRange<UInt64>) -> UInt64 { .random(in: range, using: &random) }

    private mutating func message() -> Message {
        note = number(0...9) == 0 ? UInt32(number(0...0xFFFF_FFFF)) : note ^ UInt32(number(0...63))
        let padding = number(0...3) == 0 ? number(0...(number(0...19) == 0 ? 3000 : 40)) : 0
        return Message(note: note, body: "\(number(100_000...999_999))" + String(repeating: "x", count: Int(padding)))
    }

    mutating func step(_ batch: StoreBatch, _ queues: [StoredQueue]) throws {
        let index = Int(number(0...1))
        let queue = queues[index]
        switch number(0...19) {
        case 0...7:
            for _ in 0..<number(1...100) { try append(to: number(0...9) == 0 ? [0, 1] : [index], batch, queues) }
        case 8:
            let distance = number(0...9) == 0 ? number(1...(1 << 40)) : number(1...200)
            if index == 0 { unused += (0..<3).map { queue.nextPosition + distance * $0 / 3 } }
            queue.skip(to: queue.nextPosition + distance)
        case 9...10:
            guard let position = unused.randomElement(using: &random) else { return }
            unused.removeAll { $0 == position }
            let message = message()
            try batch.beginMessage { $0.append(message.body) }
            batch.addTarget(queues[0], at: position, note: message.note)
            batch.endMessage()
            model[0][position] = message
        default:
            let positions = model[index].keys.sorted()
            guard !positions.isEmpty else { return }
            let start = positions[number(0...3) == 0 ? 0 : Int(number(0...UInt64(positions.count - 1)))]
            let end = min(start + number(1...(number(0...3) == 0 ? 300 : 70)), queue.nextPosition)
            let step = number(0...1) == 0 ? end - start : number(2...20)
            for first in stride(from: start, to: end, by: Int(step)) {
                let range = first..<min(first + max(1, step - number(0...1)), end)
                batch.remove(range, from: queue)
                for position in range { model[index][position] = nil }
                if index == 0 { unused.removeAll { range.contains($0) } }
            }
        }
    }

    private mutating func append(to targets: [Int], _ batch: StoreBatch, _ queues: [StoredQueue]) throws {
        let message = message()
        try batch.beginMessage { $0.append(message.body) }
        for index in targets { model[index][batch.addTarget(queues[index], note: message.note)] = message }
        batch.endMessage()
    }

    /// A restart treats the positions below a queue's end as used.
    mutating func forgetUnused() { unused = [] }

    mutating func check(_ store: DurableStore, _ queues: [StoredQueue]) throws {
        for (queue, messages) in zip(queues, model) {
            let expected = messages.sorted { $0.key < $1.key }.map {
                DurableStore.Found(position: $0.key, note: $0.value.note, body: $0.value.body)
            }
            try #require(try store.messages(of: queue) == expected)
            #expect(store.size(of: queue).messages == expected.count)
            for _ in 0..<10 {
                let from = (expected.randomElement(using: &random)?.position ?? 0) + number(0...70)
                let limit = Int(number(1...150))
                let rest = expected.drop { $0.position < from }.prefix(limit)
                let listed = store.list(queue, from: from, limit: limit)
                #expect(listed.map(\.position) == rest.map(\.position) && listed.map(\.note) == rest.map(\.note))
                #expect(store.firstPosition(of: queue, from: from) == rest.first?.position)
            }
        }
    }
}

@Suite struct LongQueueTests {
    private static let rows = 40_000

    /// Appends rows as a webhook's are: in runs, with notes that differ in their low six bits.
    private static func fill(_ store: DurableStore, perCommit: Int = 100, sizes: ClosedRange<Int> = 8...8) throws
        -> StoredQueue
    {
        var random = SplitMix64(seed: 1)
        let batch = store.makeBatch()
        let queue = try batch.makeQueue(store, name: "q")
        let body = [UInt8](repeating: 7, count: sizes.upperBound)
        for row in 1...rows {
            try body.withUnsafeBytes {
                let bytes = Bytes(rebasing: $0[..<Int.random(in: sizes, using: &random)])
                try batch.append(bytes, to: queue, note: 0xABCD_EF00 | UInt32(row * 37 % 64))
            }
            guard row % perCommit == 0 else { continue }
            try batch.put("applied", "1")
            if row % 100 == 0 { try store.commit(batch) }
        }
        try store.log.waitForWriter()
        return queue
    }

    @Test(arguments: 1...TestSize.count(3, full: 6))
    func `long queues match a model through compaction, snapshots and restarts`(_ seed: Int) throws {
        var directory = TemporaryDirectory()
        var driver = LongQueueDriver(seed: seed)
        var options = options(directory, segmentBytes: 16384)
        options.snapshotEveryBytes = seed % 3 == 0 ? 0 : 32768
        var (store, _) = try DurableStore.open(options)
        defer { store.close() }
        var batch = store.makeBatch()
        var queues = try [batch.makeQueue(store, name: "a"), batch.makeQueue(store, name: "b")]
        for _ in 0..<5 {
            for _ in 0..<80 {
                try driver.step(batch, queues)
                try store.commit(batch)
            }
            try driver.check(store, queues)
            let isClean = Bool.random(using: &driver.random)
            if isClean { store.close() }
            let copy = directory.copy()
            if !isClean { store.close() }
            if Int.random(in: 0..<3, using: &driver.random) == 0 { unlink(copy.path + "/snapshot") }
            (directory, options.log.directory) = (copy, copy.path)
            let reopened = try DurableStore.open(options)
            #expect(reopened.report.findings.filter(\.isLoss).isEmpty)
            store = reopened.store
            (batch, queues) = (store.makeBatch(), store.queues().sorted { $0.id < $1.id })
            driver.forgetUnused()
            try driver.check(store, queues)
        }
        for queue in queues { batch.remove(0..<UInt64.max, from: queue) }
        try store.commit(batch)
        for queue in queues { #expect(store.size(of: queue) == (0, 0) && store.indexBytes(of: queue) == 0) }
    }

    @Test(arguments: [(100, 8...8, 3), (1, 8...400, 5)])
    func `a backlog takes a few bytes of memory a row, also after a restart`(
        _ perCommit: Int, _ sizes: ClosedRange<Int>, _ maxBytes: Int
    ) throws {
        let directory = TemporaryDirectory()
        let options = options(directory, segmentBytes: 1 << 20)
        let (store, _) = try DurableStore.open(options)
        let queue = try Self.fill(store, perCommit: perCommit, sizes: sizes)
        #expect(store.indexBytes(of: queue) <= maxBytes * Self.rows)
        store.close()
        let (reopened, _) = try DurableStore.open(options)
        defer { reopened.close() }
        #expect(reopened.indexBytes(of: try #require(reopened.queues().first)) <= maxBytes * Self.rows)
    }

    @Test func `a long queue's snapshot is written and read in pieces, and a fault in any piece loses nothing`() throws
    {
        let directory = TemporaryDirectory()
        let options = options(directory, segmentBytes: 1 << 20)
        let files = FaultyFiles()
        let (store, _) = try DurableStore.open(options, files: files)
        let size = store.size(of: try Self.fill(store))
        _ = files.takeLargestTransfer()
        store.close()
        #expect(files.takeLargestTransfer() < 300_000 && directory.read("snapshot").count > 900_000)

        func reopen(_ files: FaultyFiles, beforeClosing: () -> Void = {}) throws -> RecoveryReport {
            let (store, report) = try DurableStore.open(options, files: files)
            defer { store.close() }
            #expect(store.size(of: try #require(store.queues().first)) == size)
            beforeClosing()
            return report
        }
        let reading = FaultyFiles()
        #expect(try reopen(reading).usedSnapshot && reading.takeLargestTransfer() < 300_000)
        // The snapshot has four pieces, and is read first: once for its CRC, and once for its content.
        for read in [2, 6] {
            let failing = FaultyFiles()
            failing.failRead(read)
            #expect(try reopen(failing).findings.map(\.kind) == [.snapshotUnusable])
        }
        for call in 2...4 {
            let failing = FaultyFiles()
            #expect(try reopen(failing) { failing.setFault(at: failing.calls + call, .errorOnce(ENOSPC)) }.usedSnapshot)
        }
        #expect(try reopen(FaultyFiles()).usedSnapshot && !directory.names.contains("snapshot.new"))
    }
}
