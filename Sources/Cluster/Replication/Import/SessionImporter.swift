import Buffers
import Logging
package import Sessions
package import Storage
import Synchronization

/// Sessions or messages outside the log that belong in it.
package protocol ImportSource: Sendable {
    /// For the log output; also tells sources apart.
    var name: String { get }
    /// Clients and publishers of the whole cluster wait for it.
    var blocksCluster: Bool { get }
    /// An earlier version has left it. The operator then waits for the end of the import in the log output.
    var isUpgrade: Bool { get }
    /// The node whose upgrade has to come first; nil for none.
    var awaitedNode: String? { get }
    /// The same at each attempt, and for no other source.
    func identify() throws(StorageError) -> UInt64
    /// Emits the same commands in the same order at each attempt.
    func export(_ emit: SessionExport.Emit) throws(StorageError)
    /// The log has it all.
    func delete() throws(StorageError)
}

extension ImportSource {
    package var isUpgrade: Bool { true }
}

/// Sends ``ImportSource``s to the log, in a background task that runs while there are any. An interrupted import is sent again
/// from its start, and the machine skips the steps that it has. Thread-safe. [ADR-0033]
package final class SessionImporter: Sendable {
    private static let batchBytes = 256 << 10
    private static let maxUnconfirmedBytes = 4 << 20
    /// Milliseconds between lines of progress.
    private static let progressInterval: Int64 = 5000

    /// Milliseconds after which a source that could not be read is tried again.
    private static let retryInterval: Int64 = 2000

    private struct State {
        /// By name, the sources whose last attempt failed, and when they are tried again. They block nobody.
        var retries: [String: Int64] = [:]
        var sources: [any ImportSource] = []
        var task: (any BackgroundTask)?
        var isRunning = false
        var isStopped = false

        var blocksCluster: Bool { sources.contains { $0.blocksCluster && retries[$0.name] == nil } }
    }

    private let client: SessionLogClient
    private let runtime: any Runtime
    private let logger: Logger
    private let state = Mutex(State())

    init(client: SessionLogClient, runtime: any Runtime, logger: Logger) {
        self.client = client
        self.runtime = runtime
        self.logger = logger
    }

    /// Messages that wait for another node's upgrade, and the other sources that are not done.
    package var pending: [String] { state.withLock { $0.sources.map(\.name) } }

    /// The cluster is waiting for this node's sessions.
    package var blocksCluster: Bool { state.withLock { $0.blocksCluster } }

    package func add(_ source: any ImportSource) {
        state.withLock { state in
            guard !state.isStopped, !state.sources.contains(where: { $0.name == source.name }) else { return }
            state.sources.append(source)
            if source.blocksCluster { client.setReport { $0.isUpgrading = true } }
            guard !state.isRunning else { return }
            state.isRunning = true
            state.task = runtime.run("session-import") { [self] in run() }
        }
    }

    func stop() {
        state.withLock { state in
            state.isStopped = true
            return state.task.take()
        }?.wait()
    }

    private var isStopped: Bool { state.withLock { $0.isStopped } }

    private func run() {
        while let sources = state.withLock({ state in
            state.isRunning = !state.isStopped && !state.sources.isEmpty
            return state.isRunning ? state.sources : nil
        }) {
            guard let source = sources.first(where: isReady) else {
                runtime.sleep(milliseconds: 10)
                continue
            }
            do throws(StorageError) {
                try send(source)
                finish(source, failure: nil)
            } catch {
                // Otherwise the log was interrupted, and the next attempt follows at once.
                if error != .backlog { finish(source, failure: error) }
            }
        }
    }

    private func finish(_ source: any ImportSource, failure: StorageError?) {
        state.withLock { state in
            if let failure {
                if state.retries.updateValue(runtime.now + Self.retryInterval, forKey: source.name) == nil {
                    logger.error(
                        "Cannot import sessions; retrying.",
                        metadata: ["import.source": "\(source.name)", "error": "\(failure)"])
                }
            } else {
                state.sources.removeAll { $0.name == source.name }
                state.retries[source.name] = nil
            }
            let isUpgrading = state.blocksCluster
            client.setReport { $0.isUpgrading = isUpgrading }
        }
    }

    private func isReady(_ source: any ImportSource) -> Bool {
        guard let announcement = client.served?.announcement, !client.refusesWrites else { return false }
        guard state.withLock({ $0.retries[source.name] ?? .min }) <= runtime.now else { return false }
        return source.awaitedNode.map(announcement.upgraded.contains) ?? true
    }

    /// - Throws: ``StorageError/backlog`` if the log was interrupted.
    private func send(_ source: any ImportSource) throws(StorageError) {
        let (id, generation, commands) = (try source.identify(), client.generation, OutputBuffer())
        var (steps, loggedAt) = (UInt64(0), runtime.now)
        var endLevel: Logger.Level = source.isUpgrade ? .warning : .notice
        func submit(leaving bytes: Int) throws(StorageError) {
            if !commands.isEmpty { client.submit(commands, completion: nil) }
            commands.removeAll()
            let end = client.nextBatch
            while !isStopped, !client.refusesWrites, client.unconfirmedBytes > bytes, client.confirmedBatch + 1 < end {
                runtime.sleep(milliseconds: 2)
            }
            guard !isStopped, !client.refusesWrites, client.generation == generation else { throw .backlog }
        }
        try source.export { command throws(StorageError) in
            steps += 1
            Command.importStep(source: id, number: steps).append(to: commands)
            command.append(to: commands)
            guard commands.count >= Self.batchBytes else { return }
            try submit(leaving: Self.maxUnconfirmedBytes)
            guard runtime.now - loggedAt >= Self.progressInterval else { return }
            loggedAt = runtime.now
            endLevel = .warning
            logger.warning(
                "Importing sessions.", metadata: ["import.source": "\(source.name)", "import.records": "\(steps)"])
        }
        try submit(leaving: 0)
        if steps > 0 {
            Command.importEnd(source: id).append(to: commands)
            try submit(leaving: 0)
            logger.log(
                level: endLevel, "Sessions were imported.",
                metadata: ["import.source": "\(source.name)", "import.records": "\(steps)"])
        }
        try source.delete()
    }
}
