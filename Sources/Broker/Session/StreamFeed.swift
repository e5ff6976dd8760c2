import DequeModule

/// One connection's reading of one ``StreamSubscription``. Confined to the connection's shard.
final class StreamFeed {
    private static let maxGaps = 32
    /// The reader hears of sent bytes in steps of this size, since telling it takes a lock.
    private static let releaseStep = 8192

    let stream: StreamSubscription
    var subscription: Subscription
    /// Nil while it has to be opened again.
    private(set) var reader: (any StreamReading)?
    /// Rises when the reader is closed, so that its late events are ignored.
    private(set) var generation = 0
    private(set) var backlog = Deque<StreamEvent>()
    /// The next message carries them.
    private(set) var gaps: [StreamGap] = []
    /// Whether the stream's position has passed a message since the session was saved.
    var hasMoved = false
    /// Whether the client and the operator have been told that it has no reader.
    var isPaused = false
    /// In the order of sending, with the position that the acknowledgement of each and of all before it reaches.
    private var unacknowledged = Deque<(identifier: UInt16, position: StreamSubscription.Position)>()
    private var unreleasedBytes = 0

    init(_ subscription: Subscription, _ stream: StreamSubscription) {
        self.subscription = subscription
        self.stream = stream
    }

    /// Follows all that has been sent.
    var sentPosition: StreamSubscription.Position { unacknowledged.last?.position ?? stream.position }

    func adopt(_ reader: any StreamReading) {
        assert(self.reader == nil, "A feed has one reader.")
        self.reader = reader
    }

    /// Drops the backlog. The next reader begins at ``sentPosition``, and finds the gaps again.
    func closeReader() {
        reader.take()?.close()
        generation += 1
        backlog = []
        gaps = []
        unreleasedBytes = 0
    }

    func append(_ events: [StreamEvent]) { backlog.append(contentsOf: events) }

    func takeEvent() -> StreamEvent? {
        guard let event = backlog.popFirst() else { return nil }
        unreleasedBytes += event.cost
        if backlog.isEmpty || unreleasedBytes >= Self.releaseStep {
            reader?.release(bytes: exchange(&unreleasedBytes, with: 0))
        }
        return event
    }

    /// Beyond ``maxGaps``, a gap is merged with an earlier one of its cause.
    func add(_ gap: StreamGap) {
        guard gaps.count >= Self.maxGaps, let index = gaps.lastIndex(where: { $0.cause == gap.cause }) else {
            return gaps.append(gap)
        }
        gaps[index].since = min(gaps[index].since, gap.since)
        gaps[index].until = gaps[index].until.flatMap { until in gap.until.map { max(until, $0) } }
    }

    func removeGaps() { gaps.removeAll() }

    /// - Parameter identifier: of the packet that the client has to acknowledge first; 0 for none.
    func advance(to position: StreamSubscription.Position, awaiting identifier: UInt16 = 0) {
        if identifier != 0 {
            unacknowledged.append((identifier, position))
        } else if unacknowledged.isEmpty {
            stream.position = position
        } else {
            unacknowledged[unacknowledged.count - 1].position = position
        }
    }

    /// - Returns: false if the packet is not one of this feed.
    func acknowledge(_ identifier: UInt16) -> Bool {
        guard let index = unacknowledged.firstIndex(where: { $0.identifier == identifier }) else { return false }
        let position = unacknowledged.remove(at: index).position
        if index == 0 { stream.position = position } else { unacknowledged[index - 1].position = position }
        hasMoved = true
        return true
    }
}

/// The feeds of a session's connection. Confined to its shard.
final class SessionStreams {
    var feeds: [StreamFeed] = []
    /// Rises with each round of sending, so that the feeds take turns to go first.
    var turn = 0
    /// Rises with each packet identifier that is tried. It begins anywhere, so that a late PUBACK for an earlier connection is
    /// unlikely to meet another message.
    var identifierCount: UInt64

    init(random: inout some RandomNumberGenerator) { identifierCount = .random(in: 0..<65_536, using: &random) }
}
