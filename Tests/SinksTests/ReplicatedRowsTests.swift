import Buffers
import Logging
import Sinks
import Synchronization
import Testing

/// Two nodes with one webhook each, on a shared log.
@Suite struct ReplicatedRowsTests {
    final class Pair {
        final class Answers: Sendable {
            let status = Atomic(503)
            let accepted = Mutex<[Mark]>([])
        }

        let log: SharedRowLog
        let receiver: HTTPReceiver
        let answers = Answers()
        var rigs: [SinkRig] = []
        private let folder = TemporaryDirectory()

        init(_ change: (inout WorkerSettings) -> Void = { _ in }) throws {
            log = try SharedRowLog(directory: folder.path + "/log")
            receiver = try HTTPReceiver { [answers] request, _ in
                let status = answers.status.load(ordering: .relaxed)
                if status == 200, let marks = try? Mark.all(in: request.body) {
                    answers.accepted.withLock { $0 += marks }
                }
                return .status(status)
            }
            var logger = Logger(label: "test")
            logger.logLevel = .critical
            for _ in 0..<2 {
                let runtime = SinkRuntime(logger: logger)
                runtime.replicated.connect(to: log, logger: logger)
                rigs.append(try SinkRig(definition("w", change), runtime: runtime))
                runtime.replicated.install([rigs[0].worker.identity], successors: [])
            }
            lead(0)
        }

        func definition(_ name: String, _ change: (inout WorkerSettings) -> Void = { _ in }) throws -> SinkDefinition {
            var settings = WorkerSettings.quick
            (settings.isStored, settings.replication, settings.keepsDeadLetters) = (true, .auto, true)
            (settings.memoryBytes, settings.maxAge) = (64 << 10, nil)
            change(&settings)
            return try .webhook(name, WebhookSettings(url: receiver.url), worker: settings)
        }

        func lead(_ node: Int?) { log.elect(node.map { rigs[$0].runtime.replicated }) }
        func answer(_ status: Int) { answers.status.store(status, ordering: .relaxed) }
        var accepted: [Mark] { answers.accepted.withLock { $0 } }
        func numbers(of client: String) -> [Int] { accepted.filter { $0.c == client }.map(\.n) }
        func backlog(_ node: Int) -> Int { { $0.queuing + $0.inflight }(rigs[node].counters) }

        /// As a shard does in a tick.
        func send(_ numbers: Range<Int>, of client: String = "c", on node: Int) throws {
            for number in numbers {
                try rigs[node].append([("c", .text(client)), ("n", .number(number))], client: client)
            }
            let commands = OutputBuffer()
            if rigs[node].appender.replicate(into: commands, isAwaited: true) { log.submit(commands, completion: nil) }
            rigs[node].appender.handOver()
        }

        func end() {
            lead(nil)
            for rig in rigs { rig.drain(0) }
            receiver.stop()
            log.store.close()
        }
    }

    @Test func `the next leader sends the backlog in order, with the same batches`() async throws {
        let pair = try Pair { $0.batch.maxMessages = 70 }
        defer { pair.end() }
        for round in 0..<100 {
            for client in ["a", "b"] { try pair.send(round * 50..<round * 50 + 50, of: client, on: round % 2) }
        }
        await eventually(60, "the backlog") { pair.backlog(0) == 10_000 && pair.receiver.requests.count >= 2 }
        pair.lead(1)
        await eventually(60, "the move") { pair.backlog(0) == 0 && pair.backlog(1) == 10_000 }
        pair.answer(200)
        await eventually(60, "an empty log: \(pair.rigs[1].counters)") { pair.log.count == 0 && pair.backlog(1) == 0 }
        #expect(pair.numbers(of: "a") == Array(0..<5000) && pair.numbers(of: "b") == Array(0..<5000))
        var keys: [Mark: Set<String?>] = [:]
        for request in pair.receiver.requests {
            for mark in try Mark.all(in: request.body) { keys[mark, default: []].insert(request.header("webhook-id")) }
        }
        #expect(keys.values.allSatisfy { $0.count == 1 })
        let (old, new) = (pair.rigs[0].counters, pair.rigs[1].counters)
        #expect([old.received, old.failed, old.dropped, old.queuingBytes, new.queuingBytes] == [0, 0, 0, 0, 0])
        #expect(new.success == 10_000 && new.addsUp && old.transferred + new.transferred == 0)
    }

    @Test func `without a leader a node sends its own rows, and keeps them when its term ends`() async throws {
        let pair = try Pair()
        defer { pair.end() }
        pair.lead(nil)
        try pair.send(0..<10, of: "own", on: 0)
        pair.lead(0)
        try pair.send(0..<10, on: 0)
        await eventually(60, "both kinds") { pair.backlog(0) == 20 }
        pair.lead(nil)
        await eventually(60, "the withdrawal") { pair.backlog(0) == 10 }
        pair.answer(200)
        await pair.rigs[0].settle()
        #expect(pair.numbers(of: "own") == Array(0..<10) && pair.numbers(of: "c").isEmpty && pair.log.count == 10)
    }

    @Test func `a renamed sink takes over the rows, also on a leader that has not seen the change`() async throws {
        let pair = try Pair()
        defer { pair.end() }
        try pair.send(0..<20, on: 1)
        await eventually(60, "the backlog") { pair.backlog(0) == 20 }
        for (node, old) in pair.rigs.enumerated() {
            let new = try SinkRig(pair.definition("renamed"), runtime: old.runtime)
            new.worker.succeed(old.worker, until: .now + .seconds(30))
            let successors = [(old: old.worker.identity, new: new.worker.identity)]
            old.runtime.replicated.install([new.worker.identity], successors: node == 0 ? successors : [])
            pair.rigs[node] = new
            #expect(old.drain(30) == 0)
        }
        try pair.send(20..<40, on: 1)
        await eventually(60, "the successor's backlog") { pair.backlog(0) == 40 }
        pair.lead(1)
        await eventually(60, "the move") { pair.backlog(0) == 0 && pair.backlog(1) == 40 }
        pair.answer(200)
        await pair.rigs[1].settle()
        #expect(pair.numbers(of: "c") == Array(0..<40))
    }

    @Test func `a removed sink's rows leave the log`() async throws {
        let pair = try Pair()
        defer { pair.end() }
        try pair.send(0..<20, on: 1)
        await eventually(60, "the backlog") { pair.backlog(0) == 20 }
        pair.rigs[0].runtime.replicated.install([], successors: [])
        #expect(pair.rigs[0].drain(0.1) == 20)
        await eventually(60, "an empty log") { pair.log.count == 0 }
    }

    @Test func `a pause on another node stops the leader`() async throws {
        let pair = try Pair()
        defer { pair.end() }
        pair.answer(200)
        pair.rigs[1].worker.setPaused(true)
        try pair.send(0..<5, on: 1)
        await eventually(60, "the backlog") { pair.backlog(0) == 5 }
        #expect(pair.rigs[0].worker.status().isPaused && pair.receiver.requests.isEmpty)
        pair.rigs[1].worker.setPaused(false)
        await eventually(60, "the rows") { pair.numbers(of: "c") == Array(0..<5) }
    }

    @Test(arguments: FullPolicy.allCases) func `the leader applies the size limit`(policy: FullPolicy) async throws {
        // Rows in flight are never dropped, so a batch must leave room in the buffer for the newest rows.
        let pair = try Pair { ($0.maxBytes, $0.onFull, $0.batch.maxMessages) = (64 << 10, policy, 20) }
        defer { pair.end() }
        for round in 0..<100 { try pair.send(round * 20..<round * 20 + 20, on: round % 2) }
        await eventually(60, "all rows") { pair.rigs[0].counters.received == 2000 }
        await eventually(60, "the limit") {
            pair.rigs[0].worker.isCongested || pair.rigs[0].counters.queuingBytes <= 64 << 10
        }
        pair.rigs[1].runtime.setLeaderLoads(pair.rigs[0].runtime.bufferLoads)
        #expect(pair.rigs[1].appender.isCongested == (policy == .block))
        pair.answer(200)
        await eventually(60, "an empty log") { pair.log.count == 0 && pair.backlog(0) == 0 }
        let numbers = pair.numbers(of: "c")
        #expect(numbers == numbers.sorted() && numbers.count + pair.rigs[0].counters.droppedQueueFull == 2000)
        #expect((numbers.count == 2000) == (policy == .block) && (numbers.last == 1999) == (policy != .dropNewest))
    }

    @Test func `the next leader has the dead letters and replays them`() async throws {
        let pair = try Pair()
        defer { pair.end() }
        pair.answer(422)
        try pair.send(0..<10, on: 1)
        await eventually(60, "the letters") { pair.rigs[0].runtime.deadLetters.size.count == 10 }
        pair.lead(1)
        #expect(pair.rigs[0].runtime.deadLetters.size.count == 0)
        pair.answer(200)
        #expect(try pair.rigs[1].runtime.replay(DeadLetterFilter()).replayed == 10)
        await eventually(60, "an empty log") { pair.log.count == 0 }
        #expect(pair.numbers(of: "c") == Array(0..<10))
        #expect(Set(pair.receiver.requests.map { $0.header("webhook-id") }).count == 10)
    }
}
