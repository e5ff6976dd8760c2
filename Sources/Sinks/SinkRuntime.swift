package import Logging
internal import Synchronization

/// What the workers of one node share.
struct SinkServices: Sendable {
    let records: RecordStore
    let deadLetters: DeadLetterQueue
    let directory = SinkDirectory()
    let publish: DeadLetterPublisher
    let logger: Logger
}

/// Starts sinks and stops them. Owns the thread that HTTP sinks share; other sinks have a thread each.
package final class SinkRuntime: Sendable {
    private let services: SinkServices
    private let httpLoop = Mutex<HTTPSinkLoop?>(nil)

    /// - Parameter records: the WAL for buffered rows; without an open store they stay in memory.
    package init(
        records: RecordStore = RecordStore(), deadLetters: DeadLetterQueue? = nil,
        publish: @escaping DeadLetterPublisher = { _, _, _, _ in false }, logger: Logger
    ) {
        services = SinkServices(
            records: records, deadLetters: deadLetters ?? DeadLetterQueue(records: records), publish: publish,
            logger: logger)
    }

    deinit { httpLoop.withLock { $0?.stop() } }

    package var deadLetters: DeadLetterQueue { services.deadLetters }

    package var replicated: ReplicatedRows { services.records.replicated }

    /// By sink id, the replicated buffers that are a quarter full or more. Empty unless this node leads.
    package var bufferLoads: [String: BufferLoad] {
        guard replicated.isServing, replicated.isReplicated else { return [:] }
        let loads = services.directory.allRunning.filter(\.mayReplicate).compactMap { worker in
            let load = BufferLoad(bytes: worker.inbox.heldBytes, isFull: worker.inbox.isCongested)
            return load.bytes >= worker.settings.maxBytes / 4 ? (worker.id, load) : nil
        }
        return Dictionary(loads) { $1 }
    }

    /// Takes the leader's ``bufferLoads``, so that `on_full: block` and replays slow down on this node too.
    package func setLeaderLoads(_ loads: [String: BufferLoad]) {
        for worker in services.directory.allRunning { worker.inbox.setLeaderLoad(loads[worker.id]) }
    }

    /// - Returns: the running worker; it stops by ``SinkWorker/beginDrain(until:keepsStored:)``.
    /// - Throws: if the system has no thread or descriptor, or a certificate file cannot be read.
    package func start(_ definition: SinkDefinition) throws(SinkFailure) -> SinkWorker {
        let worker = try prepare(definition)
        worker.activate()
        return worker
    }

    /// The part of ``start(_:)`` that can fail. The worker leaves queued rows alone until ``SinkWorker/activate()``.
    package func prepare(_ definition: SinkDefinition) throws(SinkFailure) -> SinkWorker {
        let worker: SinkWorker
        switch definition.kind {
        case .blocking(let make):
            let signal = try EventSignal()
            worker = try SinkWorker(definition, sink: make(services.logger), deliveries: nil, services: services) {
                signal.signal()
            }
            try BlockingSinkLoop(worker, signal: signal).start()
        case .http(let make): worker = try sharedLoop().start(definition, make, services)
        }
        services.directory.add(worker)
        return worker
    }

    /// The sink of that id, unless it is draining.
    package func worker(_ id: String) -> SinkWorker? { services.directory.running(id) }

    /// Blocks until the matching dead letters are in their sinks' buffers.
    package func replay(_ filter: DeadLetterFilter, limit: Int = .max, isDryRun: Bool = false) throws(SinkFailure)
        -> DeadLetterReplay
    {
        try DeadLetterReplay(filter, limit: limit, isDryRun: isDryRun, services: services)
    }

    /// Drains several sinks at once, with one deadline. Blocks its thread: not for event loops.
    /// - Parameter keepsStored: see ``SinkWorker/beginDrain(until:keepsStored:)``.
    /// - Returns: by name, the rows that were neither delivered nor left on disk.
    package static func drain(
        _ workers: [SinkWorker], until deadline: ContinuousClock.Instant, keepsStored: Bool = false
    ) -> [(name: String, lost: Int)] {
        for worker in workers { worker.beginDrain(until: deadline, keepsStored: keepsStored) }
        return workers.map { ($0.name, $0.waitUntilStopped(until: deadline + .seconds(1))) }
    }

    private func sharedLoop() throws(SinkFailure) -> HTTPSinkLoop {
        try httpLoop.withLock { (loop) throws(SinkFailure) in
            let running = if let loop { loop } else { try HTTPSinkLoop() }
            loop = running
            return running
        }
    }
}
