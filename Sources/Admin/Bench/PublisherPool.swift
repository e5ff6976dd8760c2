import Buffers
import MQTTClient
import MQTTCodec

/// Decides when each publisher sends, and counts the results. Confined to the run's event loop.
///
/// At a set rate the publishers take turns on one fixed schedule, which a slow broker does not shift.
final class PublisherPool {
    let options: PublisherOptions
    let run: UInt32
    let isStamped: Bool
    let payload = OutputBuffer()
    private(set) var counts = BenchReport.Publishing()
    private(set) var lastRejection: ReasonCode?
    private let limit: Int
    private var publishers: [Publisher] = []
    /// Publishers that may be able to send, each at most once; `batch` is the spare array for a pass over them.
    private var queue: [Publisher] = []
    private var batch: [Publisher] = []
    private var isPublishing = false
    private var startTime = Nanoseconds(0)
    /// The turns of the schedule that have passed.
    private var turns = 0

    init(_ options: PublisherOptions, client: ClientOptions, run: UInt32, limit: Int?) {
        self.options = options
        self.run = run
        self.limit = limit ?? .max
        isStamped = options.isStamped
        switch options.payload {
        case .literal(let bytes): payload.append(bytes)
        case .generated(let size): for index in 0..<size { payload.append(UInt8(97 + index % 26)) }
        }
        publishers = (0..<options.count).map {
            Publisher(index: $0, topic: client.expand(options.topic, number: $0 + 1), pool: self)
        }
    }

    subscript(index: Int) -> Publisher { publishers[index] }

    var isExhausted: Bool { counts.sent >= limit }
    var hasConnections: Bool { publishers.contains { $0.connection?.isEstablished == true } }
    var expectedDeliveries: Int { publishers.reduce(0) { $0 + ($1.sent - $1.rejected) * $1.window.fanOut } }
    var hasReceivers: Bool { publishers.contains { $0.window.fanOut > 0 } }

    /// Whether the broker has answered everything that it still can.
    var isSettled: Bool {
        publishers.allSatisfy { publisher in
            guard let connection = publisher.connection, connection.isEstablished else { return true }
            return publisher.inflight == 0 && connection.unansweredPings == 0
        }
    }

    /// - Parameter fanOut: the number of deliveries that a message to a topic should cause.
    func start(now: Nanoseconds, fanOut: (String) -> Int) {
        (isPublishing, startTime) = (true, now)
        for publisher in publishers { publisher.window.fanOut = fanOut(publisher.topic) }
        guard options.interval == 0 else { return }
        // 16 KiB for each pair of a publisher and a receiver, and 1 MiB if they are few.
        let pairs = max(1, publishers.reduce(0) { $0 + $1.window.fanOut })
        let size = max(4, max(1 << 20 / pairs, 1 << 14) / max(256, payload.count))
        for publisher in publishers {
            if isStamped, publisher.window.fanOut > 0 { publisher.window.size = size }
            publisher.window.writeOff(upTo: 0, now: now)
            publisher.due = .max
            wake(publisher)
        }
    }

    /// Ends publishing. The answer to a ping shows that the broker has read a publisher's QoS 0 messages.
    func stop(now: Nanoseconds) {
        guard isPublishing else { return }
        isPublishing = false
        counts.elapsed = now - startTime
        if options.interval > 0 { counts.unsent = min(turns, limit) - counts.sent }
        guard options.qos == .atMostOnce else { return }
        for case let connection? in publishers.map(\.connection) where connection.isEstablished {
            connection.ping(now: now)
        }
    }

    /// Releases the messages that are due and sends what flow control allows.
    /// - Returns: the time until the next call.
    func tick(now: Nanoseconds) -> Nanoseconds {
        guard options.interval > 0 else {
            sendQueued(now: now)
            return queue.isEmpty ? 1_000_000 : 20_000
        }
        let step = Double(options.interval) / Double(publishers.count)
        let passed = Int(Double(now - startTime) / step) + 1
        for turn in max(turns, passed - publishers.count)..<max(turns, passed) {
            let publisher = publishers[turn % publishers.count]
            publisher.due = turn / publishers.count + 1
            wake(publisher)
        }
        turns = max(turns, passed)
        sendQueued(now: now)
        let next = startTime + Int(Double(turns) * step) - now
        return queue.isEmpty ? max(200_000, next) : 20_000
    }

    /// The time to stamp. A message that is over 1 ms late carries its scheduled time, so that the wait counts as
    /// latency (no coordinated omission) while the timer's jitter does not.
    func sendTime(of sequence: Int, publisher: Int, now: Nanoseconds) -> Nanoseconds {
        guard options.interval > 0 else { return now }
        let offset = Int(Double(options.interval) * Double(publisher) / Double(publishers.count))
        let scheduled = startTime + sequence * options.interval + offset
        return now - scheduled > 1_000_000 ? scheduled : now
    }

    func wake(_ publisher: Publisher) {
        guard isPublishing, !publisher.isQueued, publisher.sent < publisher.due else { return }
        publisher.isQueued = true
        queue.append(publisher)
    }

    /// Gives each queued publisher one write.
    func sendQueued(now: Nanoseconds) {
        guard isPublishing, !queue.isEmpty, batch.isEmpty else { return }
        swap(&queue, &batch)
        for publisher in batch {
            publisher.isQueued = false
            let room = publisher.room
            guard room >= (options.interval > 0 ? 1 : publisher.minBatch), !isExhausted else { continue }
            counts.sent += publisher.send(min(room, publisher.due - publisher.sent, limit - counts.sent), now: now)
            if publisher.room > 0 { wake(publisher) }
        }
        batch.removeAll(keepingCapacity: true)
    }

    func completed(_ reason: ReasonCode, latency: Nanoseconds) {
        if reason.isError {
            counts.rejected += 1
            lastRejection = reason
        } else {
            counts.acknowledged += 1
            counts.latency.record(latency)
        }
    }

    func delivered(_ stamp: Stamp, now: Nanoseconds) {
        guard options.interval == 0, stamp.publisher < publishers.count else { return }
        let publisher = publishers[Int(stamp.publisher)]
        publisher.window.delivered(stamp.sequence, now: now)
        wake(publisher)
    }

    /// Reopens delivery windows that have been stuck for a second: their messages are probably lost.
    func reopenStalledWindows(now: Nanoseconds) {
        for publisher in publishers
        where publisher.window.size != nil && now - publisher.window.lastProgress > 1_000_000_000 {
            publisher.window.writeOff(upTo: publisher.sent, now: now)
            wake(publisher)
        }
    }

    func report(now: Nanoseconds) -> BenchReport.Publishing {
        var report = counts
        report.bytes = counts.sent * payload.count
        if isPublishing {
            report.elapsed = now - startTime
        } else if options.qos == .atMostOnce {
            report.unconfirmedPublishers = publishers.count { ($0.connection?.unansweredPings ?? 0) > 0 }
        }
        if options.qos != .atMostOnce { report.unacknowledged = counts.sent - counts.acknowledged - counts.rejected }
        return report
    }
}
