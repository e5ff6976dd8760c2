import Archive
import Dispatcher
import RuleSets
import Streams
import Synchronization

/// Finds up to when this node has written the messages of a stream. Any thread but a shard's.
///
/// An archive writes its rows in the order in which it gets them. So when it has written as many as it had got at some time,
/// it has all that were acknowledged before that time.
final class WriteProgress: Sendable {
    /// Times are milliseconds since 1970.
    private struct Samples {
        /// The rows that each of the archive's actions had got by a time, while some of them are unwritten. Oldest first.
        var pending: [(time: Int64, received: [String: Int])] = []
        var completeUntil: Int64 = 0
    }

    private static let maxSamples = 64

    private let archive: LocalArchive
    private let rules: ActiveRules
    private let samples = Mutex<[String: Samples]>([:])

    init(_ archive: LocalArchive, rules: ActiveRules) {
        self.archive = archive
        self.rules = rules
    }

    func status(of stream: String) -> LaneStatus {
        let now = rules.environment.runtime.read().wall
        rules.settle()
        let completeUntil = samples.withLock { samples in
            let sinks = archive.handles(of: stream).map { (id: $0.id, status: $0.status()) }
            return Self.advance(&samples[stream, default: Samples()], sinks, now: now)
        }
        // After the counters, so that the end follows every row that they count as written.
        return LaneStatus(end: archive.store.end(of: stream), time: now, completeUntil: completeUntil)
    }

    private static func advance(_ samples: inout Samples, _ sinks: [(id: String, status: SinkStatus)], now: Int64)
        -> Int64
    {
        if samples.pending.count == maxSamples { samples.pending.removeLast() }
        samples.pending.append((now, Dictionary(sinks.map { ($0.id, $0.status.receivedFrames) }) { $1 }))
        while let sample = samples.pending.first {
            let isWritten = sinks.allSatisfy { id, status in
                let unwritten = status.counters.queuing + status.counters.inflight
                // Counters begin again when an action is restarted or reset.
                return status.receivedFrames - unwritten >= min(sample.received[id] ?? 0, status.receivedFrames)
            }
            guard isWritten else { break }
            samples.completeUntil = samples.pending.removeFirst().time
        }
        return samples.completeUntil
    }
}
