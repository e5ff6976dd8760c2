import RowQueue

/// The ``SteadySubscriber``s, and the `message.dropped` events of the topics that have no other subscriber. No message that
/// its subscriber has got is reported as dropped.
final class OutageAudit {
    static let sql = #"SELECT topic, payload, reason FROM "$events/message_dropped" WHERE topic =~ 'live/#'"#
    static let body = "dropped ${topic} ${payload} ${reason}"

    /// No persistent session gets their messages, so QoS 1 is acknowledged without a commit.
    let streams = ["a", "b"].flatMap {
        [Stream("live/\($0)/1", qos: .atLeastOnce), Stream("live/\($0)/2", qos: .exactlyOnce)]
    }

    private unowned let world: World
    private var subscribers: [SteadySubscriber] = []
    private var received: Set<Row> = []
    /// With their reasons.
    private var dropped: [(row: Row, reason: String)] = []

    init(in world: World) { self.world = world }

    /// - Parameter stored: streams that persistent sessions get too.
    func start(stored: [Stream]) {
        subscribers = [
            SteadySubscriber("live-a", streams: Array(streams[..<2]), hasKeepAlive: true, in: world),
            SteadySubscriber("live-b", streams: Array(streams[2...]), hasKeepAlive: false, in: world),
        ]
        for subscriber in subscribers {
            subscriber.onMessage = { [unowned self] in received.insert(Row(topic: $0.topic, number: $1)) }
        }
        subscribers.append(SteadySubscriber("live-stored", streams: stored, hasKeepAlive: false, in: world))
    }

    /// - Returns: false if it is not the row of a drop.
    func receive(_ frame: RowFrame) -> Bool {
        let words = String(decoding: frame.body, as: UTF8.self).split(separator: " ").map(String.init)
        guard words.count == 4, words[0] == "dropped", let number = Int(words[2]) else { return false }
        dropped.append((Row(topic: words[1], number: number), words[3]))
        return true
    }

    /// Once the publishers are idle.
    func finish() throws(Violation) {
        try world.run(atMost: Workload.maxDrainTime) { subscribers.allSatisfy(\.isComplete) }
        for (row, reason) in dropped where received.contains(row) {
            // Another transmission may have been dropped.
            guard streams.first(where: { $0.topic == row.topic })?.messages[row.number].transmissions == 1 else {
                continue
            }
            world.report(
                .dropUntrue, "message \(row.number) of \(row.topic) has arrived, and was dropped for \(reason)")
        }
    }
}
