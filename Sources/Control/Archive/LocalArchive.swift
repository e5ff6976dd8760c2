import Archive
import Broker
import Dispatch
import Dispatcher
import Glibc
import Sinks
import Synchronization

/// This node's archives. Searches run on two threads of low priority, so that they take no time from clients.
final class LocalArchive: Sendable {
    let directory: String
    private let rules: ActiveRules
    private let cache = IndexCache()
    private let workers = WorkerPool("archive-query", threads: 2, queued: 16)

    init(dataDirectory: String, rules: ActiveRules) {
        (directory, self.rules) = (ArchiveFile.root(in: dataDirectory), rules)
    }

    var sinks: [(archive: ArchiveSink, worker: SinkHandle)] {
        rules.runtime.sinks.filter { !$0.queue.isRemoved }.sorted { $0.id < $1.id }.compactMap { sink in
            (sink.controls as? ArchiveSink).map { ($0, sink) }
        }
    }

    /// Waits up to a second for the rows that are on their way, so that what has just happened is found.
    func awaitQueuedRows() {
        rules.settle()
        let deadline = ContinuousClock.now + .seconds(1)
        for (_, worker) in sinks {
            let received = worker.status().counters.received
            while .now < deadline, case let counters = worker.status().counters,
                counters.success + counters.failed + counters.dropped < received
            { usleep(5000) }
        }
    }

    func search(_ request: ArchiveOperations.Search, hidesPayloads: Bool) throws(ControlError) -> ArchivePage {
        let (result, done) = (Outcome(), DispatchSemaphore(value: 0))
        try workers.submit { [self] in
            // On Linux this concerns only the calling thread.
            setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, 10)
            let page = Result { () throws(ControlError) in
                try request.run(in: directory, cache: cache, hidesPayloads: hidesPayloads)
            }
            result.value.withLock { $0 = page }
            done.signal()
        }
        done.wait()
        return try result.value.withLock { $0 }.get()
    }

    func stop() { workers.stop() }

    private final class Outcome: Sendable {
        let value = Mutex<Result<ArchivePage, ControlError>>(.success(ArchivePage()))
    }
}
