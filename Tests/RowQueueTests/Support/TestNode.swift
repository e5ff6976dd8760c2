import Storage
import Testing

@testable import RowQueue

/// A node's queues without a thread, with its own WAL and a worker for each action.
final class TestNode {
    let name: String
    let clock: TestClock
    private(set) var queues: RowQueues
    private let wal: TestStore
    private let maxSenders: Int
    private var manifest = RuleManifest([], generation: 0)
    private var workers: [TestWorker] = []

    init(
        _ name: String = "n", clock: TestClock = TestClock(), maxSenders: Int = 1, limits: BudgetLimits = BudgetLimits()
    ) throws {
        (self.name, self.clock, self.maxSenders) = (name, clock, maxSenders)
        wal = try TestStore()
        queues = RowQueues(node: name, limits: limits, runtime: clock)
        try queues.open(wal.store, hasThread: false)
    }

    deinit { close() }

    /// That of the action with this index in the active rules.
    func worker(_ index: Int = 0) -> TestWorker { workers[index] }

    func install(_ actions: [ActionIdentity]) throws {
        manifest = RuleManifest(actions, generation: manifest.generation + 1)
        try replaceWorkers(for: queues.install(manifest))
    }

    /// As at a node's start, the rules are installed before the WAL is opened.
    func restart() throws {
        close()
        try wal.reopen()
        queues = RowQueues(node: name, runtime: clock)
        let installed = queues.install(manifest)
        try queues.open(wal.store, hasThread: false)
        try replaceWorkers(for: installed)
    }

    /// Does all work of the queues' thread that is due.
    func poll() throws {
        try wal.store.log.waitForWriter()
        let isIdle = (0..<100).contains { _ in !queues.poll() }
        try #require(isIdle)
    }

    func deadLetters(_ change: (inout DeadLetterFilter) -> Void = { _ in }) throws -> [DeadLetter] {
        var filter = DeadLetterFilter()
        change(&filter)
        var letters: [DeadLetter] = []
        try queues.deadLetters.forEachPage(matching: filter) { page in
            letters += page
            return true
        }
        return letters
    }

    private func replaceWorkers(for installed: [ActionQueue]) throws {
        for worker in workers { worker.queue.detach(worker) }
        workers = installed.map { TestWorker($0, maxSenders: maxSenders) }
        try poll()
    }

    private func close() {
        for worker in exchange(&workers, with: []) { worker.queue.detach(worker) }
        queues.close()
    }
}

extension [DeadLetter] {
    /// Those of their rows.
    var numbers: [Int] { map { $0.withFrame(TestRow.number) } }
}
