import MQTTClient
import MQTTCodec

/// Counts what the subscribers receive. Confined to the run's event loop.
final class DeliveryAudit {
    private struct Key: Hashable {
        var receiver: Int
        var run: UInt32
        var publisher: UInt32
    }

    private struct Stream {
        let tracker = SequenceTracker()
        var isReliable: Bool
    }

    /// Pairs of a receiver and a publisher. Messages of further pairs are counted as unchecked.
    private static var maxStreams: Int { 2_000_000 }

    /// Set when this process also publishes: stamps of other runs are then foreign.
    private let run: UInt32?
    private var streams: [Key: Stream] = [:]
    /// Messages arrive in batches from one publisher, so this saves most look-ups.
    private var recent: (key: Key, tracker: SequenceTracker)?
    private var spareGaps = 4_000_000
    /// Set by ``freeze()``: the count of distinct messages at which no gap is left.
    private var completeAt: Int?
    private(set) var counts = BenchReport.Receiving()

    init(run: UInt32?) { self.run = run }

    /// - Parameter receiver: identifies a subscriber, or all members of a shared subscription.
    /// - Returns: the stamp of a message that arrived for the first time.
    func record(_ message: PublishView, receiver: Int, now: Nanoseconds) -> Stamp? {
        if completeAt != nil, !isInsideStream(message, receiver: receiver) { return nil }
        if counts.received == 0 { counts.firstTime = now }
        counts.lastTime = now
        counts.received += 1
        counts.bytes += message.payload.count
        // The flag marks a message that was stored before the subscription. [MQTT-3.3.1-12]
        guard !message.isRetained else {
            counts.foreign += 1
            return nil
        }
        guard let stamp = Stamp(message.payload) else {
            counts.unstamped += 1
            return nil
        }
        guard run == nil || run == stamp.run else {
            counts.foreign += 1
            return nil
        }
        let key = Key(receiver: receiver, run: stamp.run, publisher: stamp.publisher)
        switch tracker(key, qos: message.qos)?.record(stamp.sequence, spareGaps: &spareGaps) ?? .unknown {
        case .inOrder: break
        case .reordered: counts.reordered += 1
        case .duplicate:
            counts.duplicated += 1
            if message.qos == .exactlyOnce { counts.duplicatedAtQoS2 += 1 }
            return nil
        case .unknown:
            counts.unchecked += 1
            return stamp
        }
        counts.distinct += 1
        counts.latency.record(now - stamp.time)
        return stamp
    }

    /// The messages missing inside the streams, and how many of them belong to streams of QoS 1 or 2.
    func gaps() -> (all: Int, reliable: Int) {
        streams.values.reduce((0, 0)) { sum, stream in
            (sum.0 + stream.tracker.missing, sum.1 + (stream.isReliable ? stream.tracker.missing : 0))
        }
    }

    /// Ignores all further messages except those inside the streams, so that gaps can close but not open.
    func freeze() { completeAt = counts.distinct + gaps().all }

    var hasClosedGaps: Bool { counts.distinct == completeAt }

    private func isInsideStream(_ message: PublishView, receiver: Int) -> Bool {
        guard let stamp = Stamp(message.payload) else { return false }
        let key = Key(receiver: receiver, run: stamp.run, publisher: stamp.publisher)
        return streams[key]?.tracker.spans(stamp.sequence) ?? false
    }

    private func tracker(_ key: Key, qos: QoS) -> SequenceTracker? {
        if let recent, recent.key == key { return recent.tracker }
        var stream = streams[key]
        if stream == nil, streams.count < Self.maxStreams {
            stream = Stream(isReliable: qos != .atMostOnce)
            streams[key] = stream
        }
        recent = stream.map { (key, $0.tracker) }
        return stream?.tracker
    }
}
