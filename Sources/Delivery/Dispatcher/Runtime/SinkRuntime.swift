import Buffers
package import Logging
package import RowQueue
package import RuleEngine
import Synchronization

/// An action's sink that has passed its check and has a thread to run on. Any thread.
package final class PreparedSink: Sendable {
    package let definition: SinkDefinition
    /// Nil if it shares a thread.
    fileprivate let ownLoop: Mutex<SinkLoop?>

    fileprivate init(_ definition: SinkDefinition, ownLoop: SinkLoop?) {
        self.definition = definition
        self.ownLoop = Mutex(ownLoop)
    }

    deinit { ownLoop.withLock { $0?.stop() } }
}

/// A node's workers, one for each queue, and their threads. Any thread. [ADR-0037]
package final class SinkRuntime: Sendable {
    /// The sinks of a rule set.
    package struct Installation: Sendable {
        /// For each action; nil if it does not run. An unchanged action keeps its handle.
        package let handles: [SinkHandle?]
        /// Why sinks could not start, by action id.
        package let failures: [String: String]
        fileprivate let changes: [(control: WorkerControl, number: Int)]

        /// No shard uses the earlier handles of the sinks that go on running.
        package func confirmEdits() {
            for (control, number) in changes where control.orders.mode == .running { control.confirm(number) }
        }

        /// Nothing uses any of the earlier handles, so removed and disabled sinks may end.
        package func confirm() { for (control, number) in changes { control.confirm(number) } }
    }

    private struct State {
        /// The latest of each worker that has not ended, in the order of the workers' starts.
        var handles: [SinkHandle] = []
        var sharedLoops: [String: SinkLoop] = [:]
    }

    private final class Directory: Sendable {
        /// By sink id and by action id.
        let running = Mutex<[String: SinkHandle]>([:])
        let archives = Mutex<[RowInjector]>([])
    }

    package let queues: RowQueues
    private let outlets: DeadLetterOutlets
    private let logger: Logger
    private let directory = Directory()
    private let state = Mutex(State())
    /// Runs all workers if there are no threads.
    private let polledLoop: SinkLoop?

    /// - Parameter poller: replaces all threads; the owner then calls ``poll()``.
    package init(
        queues: RowQueues, publish: @escaping MessagePublisher = { _, completion in completion(false) },
        poller: (any Poller)? = nil, logger: Logger
    ) {
        self.queues = queues
        self.logger = logger
        outlets = DeadLetterOutlets(
            queues: queues, publish: publish,
            injector: { [directory] id in directory.running.withLock { $0[id] }?.injector },
            queueInjector: { [directory] queue in
                directory.running.withLock { $0.values.first { $0.queue === queue } }?.injector
            },
            archives: { [directory] in directory.archives.withLock { $0 } })
        polledLoop = poller.map { SinkLoop($0, runtime: queues.runtime) }
    }

    deinit { state.withLock { for loop in $0.sharedLoops.values { loop.stop() } } }

    /// Serves the workers that are ready, for a runtime without threads.
    /// - Returns: whether there is more to do at once.
    package func poll() -> Bool { polledLoop?.turn() ?? .max <= queues.runtime.nanoseconds }

    // MARK: Rules

    /// The part of starting a sink that can fail. It changes nothing.
    package func prepare(_ definition: SinkDefinition) throws(SinkFailure) -> PreparedSink {
        try definition.check()
        let loop = try state.withLock { state throws(SinkFailure) in try makeLoop(for: definition, &state) }
        return PreparedSink(definition, ownLoop: definition.thread == nil && polledLoop == nil ? loop : nil)
    }

    private func makeLoop(for definition: SinkDefinition, _ state: inout State) throws(SinkFailure) -> SinkLoop {
        if let known = polledLoop ?? definition.thread.flatMap({ state.sharedLoops[$0.name] }) { return known }
        let poller: any Poller =
            if let thread = definition.thread { try thread.makePoller() } else { try SocketPoller() }
        let loop = SinkLoop(poller, runtime: queues.runtime)
        try loop.start(threadName: definition.thread?.name ?? "sink-\(definition.name)")
        if let name = definition.thread?.name { state.sharedLoops[name] = loop }
        return loop
    }

    /// Gives each queue its action's sink. The rows of a queue without an action become dead letters.
    /// - Parameters:
    ///   - sinks: for each action of the manifest; nil if it is disabled or cannot run.
    ///   - payloads: the formats of the payloads in queued rows.
    package func install(_ manifest: RuleManifest, sinks: [PreparedSink?], payloads: PayloadCatalog = .empty)
        -> Installation
    {
        state.withLock { state in
            outlets.catalog.current = payloads
            let actionQueues = queues.install(manifest)
            state.handles.removeAll { $0.control.lostRows != nil }
            var indexes = Dictionary(state.handles.enumerated().map { (ObjectIdentifier($1.queue), $0) }) { $1 }
            var changes: [(control: WorkerControl, number: Int)] = []
            var failures: [String: String] = [:]
            var running: [String: SinkHandle] = [:]
            let handles = zip(zip(manifest.actions, actionQueues), sinks).map { pair, sink -> SinkHandle? in
                guard let sink else { return nil }
                let (action, queue) = pair
                do throws(SinkFailure) {
                    let handle = try run(
                        sink, action, queue, at: indexes.removeValue(forKey: ObjectIdentifier(queue)), &state, &changes)
                    for id in [action.id, handle.id] { running[id] = handle }
                    return handle
                } catch {
                    failures[action.id] = error.reason
                    return nil
                }
            }
            for control in indexes.values.sorted().map({ state.handles[$0].control }) {
                let mode: WorkerControl.Mode = control.queue.isRemoved ? .removed : .disabled
                if control.orders.mode != mode, let number = control.assign(nil, mode) {
                    changes.append((control, number))
                }
            }
            directory.running.withLock { $0 = running }
            directory.archives.withLock { $0 = handles.compactMap { $0?.injector }.filter { $0.archiveKey != 0 } }
            return Installation(handles: handles, failures: failures, changes: changes)
        }
    }

    private func run(
        _ sink: PreparedSink, _ action: ActionIdentity, _ queue: ActionQueue, at index: Int?, _ state: inout State,
        _ changes: inout [(control: WorkerControl, number: Int)]
    ) throws(SinkFailure) -> SinkHandle {
        let ownLoop = sink.ownLoop.withLock { $0.take() }
        defer { ownLoop?.stop() }
        let version = SinkVersion(
            sink.definition, content: action.content, destination: action.destination, catalog: outlets.catalog)
        if let index {
            let known = state.handles[index]
            if known.id == sink.definition.id, known.version.format.content == action.content,
                known.control.orders.mode == .running
            {
                return known
            }
            if let number = known.control.assign(version, .running) {
                changes.append((known.control, number))
                state.handles[index] = SinkHandle(version, known.control, known.deliveries)
                return state.handles[index]
            }
        }
        let loop = if let ownLoop { ownLoop } else { try makeLoop(for: sink.definition, &state) }
        defer { if sink.definition.thread == nil, polledLoop == nil { loop.stop() } }
        let slot = SinkLoop.Slot()
        let inbox = SinkInbox(version.settings, queue.fullQueues, runtime: queues.runtime) { loop.wake(slot) }
        let control = WorkerControl(version, queue, inbox, runtime: queues.runtime)
        let log = DeliveryLog(classes: sink.definition.responseClasses)
        queue.attach(control)
        loop.add(SinkWorker(control, SinkContext(poller: loop.poller, log: log, logger: logger), outlets), at: slot)
        state.handles.append(SinkHandle(version, control, log))
        return state.handles[state.handles.count - 1]
    }

    // MARK: Operators

    /// Runs a sink that has no queue and gets no rows, for a test request.
    package static func withSink<Result>(
        _ definition: SinkDefinition, logger: Logger, _ body: (SinkHandle) throws(SinkFailure) -> Result
    )
        throws(SinkFailure) -> Result
    {
        let runtime = SinkRuntime(queues: RowQueues(node: "", runtime: SystemRuntime()), logger: logger)
        var manifest = RuleManifest()
        manifest.actions = [ActionIdentity(id: definition.id)]
        let installation = runtime.install(manifest, sinks: [try runtime.prepare(definition)])
        defer { _ = runtime.stop(within: .zero) }
        guard case let sink?? = installation.handles.first else {
            throw SinkFailure(installation.failures.values.joined())
        }
        return try body(sink)
    }

    /// The running sink with that id.
    package func sink(_ id: String) -> SinkHandle? { directory.running.withLock { $0[id] } }

    /// The worker of a queue, also while its action is disabled.
    func control(of queue: ActionQueue) -> WorkerControl? {
        state.withLock { $0.handles }.last { $0.queue === queue }?.control
    }

    /// The running sinks, and the removed ones that are still delivering.
    package var sinks: [SinkHandle] {
        state.withLock { $0.handles }.filter { $0.control.lostRows == nil && $0.control.orders.mode != .disabled }
    }

    /// Blocks until the matching dead letters are in the buffer of `target`, or without one in those of their own sinks.
    package func replay(_ filter: DeadLetterFilter, to target: String? = nil, limit: Int = .max, isDryRun: Bool = false)
        throws(SinkFailure) -> DeadLetterReplay
    {
        try DeadLetterReplay(filter, to: target, limit: limit, isDryRun: isDryRun, outlets: outlets)
    }

    /// Blocks until the dead letters, which are of one log, are deleted.
    package func purge(_ letters: [DeadLetter]) throws(SinkFailure) {
        try queues.deadLetters.remove(letters)
        outlets.recorder.record(letters, as: .dropped, "purged", at: queues.runtime.read().wall)
    }

    /// The same for dead letters that their rule has evaluated again at that time.
    /// - Parameter replayed: each with the trace steps of that evaluation.
    package func remove(replayed: [(letter: DeadLetter, steps: [UInt8])], at time: Int64) throws(SinkFailure) {
        try queues.deadLetters.remove(replayed.map(\.letter))
        outlets.recorder.record(replayed: replayed, at: time)
    }

    /// Delivers what the sinks have until the timeout, and ends them. Stored rows stay for the next start. Blocks.
    /// - Returns: by name, the rows that were neither delivered nor stored.
    package func stop(within timeout: Duration) -> [(name: String, lost: Int)] {
        let runtime = queues.runtime
        let handles = state.withLock { $0.handles }.filter { $0.control.lostRows == nil }
        let deadline = runtime.nanoseconds.addingSaturating(max(0, timeout.nanoseconds))
        queues.beginStop()
        for handle in handles { handle.control.order { $0.stopAt = deadline } }
        return handles.map { handle in
            while !handle.control.hasFinished.load(ordering: .acquiring), runtime.nanoseconds - .second < deadline {
                runtime.sleep(milliseconds: 1)
            }
            if let lost = handle.control.lostRows { return (handle.name, lost) }
            let lost = handle.control.health.memoryRows
            logger.error(
                "The action did not stop in time; its rows in memory are lost.",
                metadata: ["sink.name": "\(handle.id)", "sink.lost": "\(lost)"])
            return (handle.name, lost)
        }
    }
}
