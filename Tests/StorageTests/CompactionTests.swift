import Buffers
import Glibc
import Storage
import Testing

@Suite struct CompactionTests {
    @Test func `segments go as soon as nothing in them is needed`() throws {
        let directory = TemporaryDirectory()
        let (store, _) = try DurableStore.open(options(directory))
        defer { store.close() }
        let batch = store.makeBatch()
        let queue = try batch.makeQueue(store, name: "q")
        for _ in 0..<200 { try batch.append(String(repeating: "a", count: 400), to: queue); try store.commit(batch) }
        try store.log.waitForWriter()
        #expect(directory.logs.count > 8)
        batch.remove(0..<200, from: queue)
        try store.commit(batch)
        waitUntil { directory.logs.count <= 2 }
        #expect(store.size(of: queue) == (0, 0))
    }

    @Test func `shared messages keep their segments until the last queue removes them, also after a start`() throws {
        let directory = TemporaryDirectory()
        let text = String(repeating: "a", count: 400)
        do {
            let (store, _) = try DurableStore.open(options(directory))
            defer { store.close() }
            let batch = store.makeBatch()
            let queues = try (0..<3).map { try batch.makeQueue(store, name: "q\($0)") }
            // Each queue lacks a third, so a start finds the messages out of order.
            for number in 0..<300 {
                try batch.beginMessage { $0.append(text) }
                for queue in [queues[number % 3], queues[(number + 1) % 3]] {
                    batch.addTarget(queue, at: queue.nextPosition, note: 0)
                }
                batch.endMessage()
                try store.commit(batch)
            }
        }
        let (store, _) = try DurableStore.open(options(directory))
        defer { store.close() }
        let batch = store.makeBatch()
        for queue in store.queues() {
            #expect(try store.text(of: queue) == Array(repeating: text, count: 200))
            #expect(store.usage.queueBytes > 200 * 400)
            batch.remove(0..<200, from: queue)
            try store.commit(batch)
        }
        #expect((0..<1000).contains(store.usage.queueBytes))
        waitUntil { directory.logs.count <= 2 }
    }

    @Test func `segments that a snapshot stands for go as well, and what is needed of them stays`() throws {
        let directory = TemporaryDirectory()
        let text = String(repeating: "a", count: 400)
        func life(_ body: (DurableStore, StoreBatch) throws -> Void) throws {
            let (store, report) = try DurableStore.open(options(directory))
            defer { store.close() }
            #expect(report.findings.isEmpty)
            try body(store, store.makeBatch())
        }
        try life { store, batch in
            let queue = try batch.makeQueue(store, name: "q")
            for number in 0..<200 {
                try batch.append("\(number)\(text)", to: queue)
                try store.commit(batch)
            }
        }
        #expect(directory.logs.count > 8 && directory.names.contains("snapshot"))
        try life { store, batch in
            batch.remove(1..<200, from: try #require(store.queues().first))
            try store.commit(batch)
            waitUntil { directory.logs.count <= 2 }
        }
        try life { store, _ in
            let left = try store.queues().map(store.text(of:))
            #expect(left == [["0" + text]])
        }
    }

    @Test
    func `one old message does not keep the log: the rest around it is given back, and all is there after a start`()
        throws
    {
        let directory = TemporaryDirectory()
        do {
            let (store, _) = try DurableStore.open(options(directory))
            let batch = store.makeBatch()
            let old = try batch.makeQueue(store, name: "old", metadata: "kept")
            let busy = try batch.makeQueue(store, name: "busy")
            try batch.append("old", to: old)
            try batch.put("topic", "value")
            for index in 0..<3000 {
                let position = try batch.append(String(repeating: "b", count: 300), to: busy)
                if index % 5 != 4 { batch.remove(position, from: busy) }
                if index % 5 == 4 { batch.remove(position - 4..<position + 1, from: busy) }
                if index % 10 == 0 { try store.commit(batch) }
            }
            try store.commit(batch)
            waitUntil { store.segmentCount <= 3 }
            #expect(try store.text(of: old) == ["old"])
            store.close()
        }
        unlink(directory.path + "/snapshot")
        let (store, report) = try DurableStore.open(options(directory))
        defer { store.close() }
        #expect(report.findings.isEmpty)
        let texts = try Dictionary(
            uniqueKeysWithValues: store.queues().map {
                (String(decoding: $0.name, as: UTF8.self), try store.text(of: $0))
            })
        #expect(texts == ["old": ["old"], "busy": []])
        #expect(try store.table() == ["topic": "value"])
    }

    @Test func `acknowledged messages stay so when the segment of the acknowledgement goes before that of the message`()
        throws
    {
        let directory = TemporaryDirectory()
        do {
            let (store, _) = try DurableStore.open(options(directory))
            let batch = store.makeBatch()
            // Fills the oldest segments with messages that stay, so that these are not rewritten.
            let held = try batch.makeQueue(store, name: "held")
            let queue = try batch.makeQueue(store, name: "q")
            for index in 0..<60 {
                try batch.append(String(repeating: "h", count: 400), to: held)
                if index % 6 == 0 { try batch.append("early \(index)", to: queue) }
                try store.commit(batch)
            }
            for position in [0, 2, 3, 7] as [UInt64] { batch.remove(position, from: queue) }
            // What follows is dead at once: its segments, and the acknowledgements in them, are given up.
            for _ in 0..<200 {
                let position = try batch.append(String(repeating: "x", count: 400), to: queue)
                try store.commit(batch)
                batch.remove(position, from: queue)
            }
            try store.commit(batch)
            waitUntil { store.segmentCount <= 8 }
            store.close()
        }
        unlink(directory.path + "/snapshot")
        let (store, report) = try DurableStore.open(options(directory))
        defer { store.close() }
        #expect(report.findings.isEmpty)
        let queue = try #require(store.queues().first { $0.name == Array("q".utf8) })
        #expect(try store.text(of: queue) == [1, 4, 5, 6, 8, 9].map { "early \($0 * 6)" })
        #expect(queue.nextPosition == 210)
    }

    /// The payload sizes of the "removed state" records in the files.
    private static func removedStateSizes(_ directory: TemporaryDirectory) -> [Int] {
        directory.logs.flatMap { name in
            directory.read(name).withUnsafeBytes { bytes in
                var (sizes, at) = ([Int](), 64)
                while at + 16 <= bytes.count {
                    let size = Int(bytes.loadUnaligned(fromByteOffset: at + 4, as: UInt32.self))
                    if bytes[at + 15] == 5 { sizes.append(size) }
                    at += 16 + (size + 7) / 8 * 8
                }
                return sizes
            }
        }
    }

    @Test func `more gaps than a segment holds are condensed into bounded records, and compaction ends`() throws {
        let directory = TemporaryDirectory()
        let options = options(directory, segmentBytes: 400_000)
        let gaps: UInt64 = 50_000
        do {
            let files = FaultyFiles()
            let (store, _) = try DurableStore.open(options, files: files)
            defer { store.close() }
            let batch = store.makeBatch()
            let queue = try batch.makeQueue(store, name: "q")
            for row in 1...2 * gaps {
                try batch.append("row", to: queue)
                if row % 1000 == 0 { try store.commit(batch) }
            }
            try store.log.waitForWriter()
            let calls = files.calls
            for gap in 1...gaps {
                batch.remove(2 * gap - 1, from: queue)
                if gap % 1000 == 0 { try store.commit(batch) }
            }
            try store.log.waitForWriter()
            // The removals fill five segments, and the gaps two.
            waitUntil { files.trace[calls...].contains("remove") }
            waitUntil {
                let before = directory.logs
                usleep(100_000)
                return directory.logs == before
            }
        }
        let sizes = Self.removedStateSizes(directory)
        #expect(sizes.count > 1 && sizes.allSatisfy { $0 <= 24 + 128 * 1024 })
        unlink(directory.path + "/snapshot")
        let (store, report) = try DurableStore.open(options)
        defer { store.close() }
        #expect(report.findings.isEmpty)
        var positions: [UInt64] = []
        store.forEachNote(in: try #require(store.queues().first)) { position, _ in
            positions.append(position)
            return true
        }
        let isEverySecond = positions.elementsEqual(stride(from: 0, to: 2 * gaps, by: 2))
        #expect(isEverySecond)
    }

    @Test func `compaction under load keeps order and content`() throws {
        let directory = TemporaryDirectory()
        let (store, _) = try DurableStore.open(options(directory, segmentBytes: 32768))
        let threads = try (0..<3).map { number in
            try NamedThread("test", orThrow: StorageError.noThread) {
                do {
                    var random = SplitMix64(seed: UInt64(number))
                    let batch = store.makeBatch()
                    let queue = try batch.makeQueue(id: UInt64(number + 1), name: "q\(number)")
                    var live: [(UInt64, String)] = []
                    for index in 0..<6000 {
                        let body = "\(index) " + String(repeating: "c", count: Int.random(in: 0...300, using: &random))
                        live.append((try batch.append(body, to: queue), body))
                        while live.count > 50 {
                            let victim = live.remove(at: Bool.random(using: &random) ? 0 : live.count / 2)
                            batch.remove(victim.0, from: queue)
                        }
                        if index % 20 == 19 { try store.commit(batch) }
                        if index % 500 == 499 {
                            try store.log.waitForWriter()
                            #expect(try store.text(of: queue) == live.map { $0.1 })
                        }
                    }
                } catch {
                    Issue.record(error)
                }
            }
        }
        for thread in threads { thread.join() }
        waitUntil { store.segmentCount <= 12 }
        store.close()
    }
}
