import Buffers
import MQTTCodec

/// Sends the messages of streams to the clients of one shard, with the room that live messages leave. They raise no rule
/// events. Confined to its shard. [ADR-0075]
final class StreamSender {
    /// A session's streams use this many packet identifiers, and fewer than half of them at a time.
    private static let identifierRange: UInt64 = 16_384
    /// Milliseconds between two saves of a session's positions, and between two attempts to open a reader.
    private static let reviewInterval: Int64 = 1000

    private let context: ShardContext
    private let source: StreamAccess
    private let scheduler: TaskScheduler
    private let records: (any SessionRecording)?
    /// Those that have feeds, by id.
    private var sessions: [UInt64: Session] = [:]
    private var nextReview: Int64 = 0

    init(
        source: StreamAccess, scheduler: TaskScheduler,
        records: (any SessionRecording)?, context: ShardContext
    ) {
        self.context = context
        self.source = source
        self.scheduler = scheduler
        self.records = records
    }

    // MARK: Starting and stopping

    /// Begins to read for a new subscription, or reads on for one that has taken over another's stream.
    func start(_ subscription: Subscription) throws(StreamRefusal) {
        guard let stream = subscription.stream, subscription.session.connection != nil else { return }
        if let feed = subscription.session.streams?.feeds.first(where: { $0.stream === stream }) {
            feed.closeReader()
            feed.subscription = subscription
            return reopen(feed)
        }
        let feed = StreamFeed(subscription, stream)
        try open(feed)
        add(feed)
    }

    /// A client has resumed the session.
    func resume(_ session: Session) {
        guard session.streamCount > 0 else { return }
        for subscription in session.subscriptions.values {
            guard let stream = subscription.stream else { continue }
            stream.isResumed = true
            let feed = StreamFeed(subscription, stream)
            add(feed)
            reopen(feed)
        }
    }

    /// Its messages in flight stay until they are acknowledged.
    func stop(_ stream: StreamSubscription, of session: Session) {
        guard let streams = session.streams, let index = streams.feeds.firstIndex(where: { $0.stream === stream })
        else { return }
        streams.feeds.remove(at: index).closeReader()
    }

    /// The connection has ended. The next one reads the unacknowledged messages again.
    func stop(_ session: Session) {
        guard let streams = session.streams.take() else { return }
        for feed in streams.feeds {
            feed.closeReader()
            feed.stream.position = .cursor(feed.stream.position.cursor)
        }
        session.hasStreamBacklog = false
        session.inflight.discardStreamed()
        sessions[session.id] = nil
    }

    func stopAll() { for session in sessions.values { stop(session) } }

    private func add(_ feed: StreamFeed) {
        let session = feed.subscription.session
        let streams = session.streams ?? SessionStreams(random: &context.random)
        streams.feeds.append(feed)
        session.streams = streams
        sessions[session.id] = session
    }

    private func open(_ feed: StreamFeed) throws(StreamRefusal) {
        let session = feed.subscription.session
        guard let service = source.service() else { throw .unknownStream }
        guard let filter = source.mount(feed.stream.filter, session.publisher) else {
            throw .invalidFilter
        }
        let request = StreamRequest(
            stream: feed.stream.name, filter: filter, cursor: feed.sentPosition.cursor,
            excludedClient: feed.subscription.options.noLocal ? session.clientID : nil)
        let receive = scheduler.callback { [self, generation = feed.generation] (events: [StreamEvent]) in
            if feed.generation == generation { self.receive(events, for: feed) }
        }
        feed.adopt(try service.open(request, receive: receive))
    }

    /// A subscription that has been granted is not refused later. It is paused, and ``timerTick()`` tries again.
    private func reopen(_ feed: StreamFeed) {
        do throws(StreamRefusal) {
            try open(feed)
            feed.isPaused = false
        } catch {
            pause(feed, because: error)
        }
    }

    private func pause(_ feed: StreamFeed, because refusal: StreamRefusal) {
        guard !exchange(&feed.isPaused, with: true) else { return }
        context.lines.warning(
            "A subscription to a stream is paused.",
            metadata: [
                "client.id": "\(feed.subscription.session.clientID.escaped)",
                "mqtt.filter": "\(feed.subscription.filter.bounded)", "error": "\(refusal)",
            ])
        feed.append([.paused])
        feed.subscription.session.hasStreamBacklog = true
    }

    /// Call it twice a second.
    func timerTick() {
        guard context.now >= nextReview else { return }
        nextReview = context.now + Self.reviewInterval
        for session in sessions.values {
            var hasMoved = false
            for feed in session.streams?.feeds ?? [] {
                if feed.reader == nil, feed.backlog.isEmpty { reopen(feed) }
                hasMoved = exchange(&feed.hasMoved, with: false) || hasMoved
            }
            if hasMoved, session.isPersistent { records?.save(session) }
            if session.hasStreamBacklog { sendQueued(of: session) }
        }
    }

    // MARK: Sending

    private func receive(_ events: [StreamEvent], for feed: StreamFeed) {
        if case .closed = events.last {
            feed.closeReader()
            pause(feed, because: .unknownStream)
        } else {
            feed.append(events)
        }
        sendQueued(of: feed.subscription.session)
    }

    /// The client has acknowledged a message of a stream, or has refused it.
    func acknowledged(_ identifier: UInt16, of session: Session) {
        _ = session.streams?.feeds.first { $0.acknowledge(identifier) }
    }

    func sendQueued(of session: Session) {
        guard let streams = session.streams, let writer = session.writer else { return }
        streams.turn &+= 1
        var hasBacklog = false
        for offset in streams.feeds.indices {
            let feed = streams.feeds[(streams.turn + offset) % streams.feeds.count]
            let qos = feed.subscription.options.qos
            while let cost = feed.backlog.first?.cost, hasRoom(for: cost, qos: qos, session, writer),
                let event = feed.takeEvent()
            {
                handle(event, of: feed, session, writer)
            }
            hasBacklog = hasBacklog || !feed.backlog.isEmpty
        }
        session.hasStreamBacklog = hasBacklog
        if hasBacklog { context.hasThrottledClient = true }
    }

    /// Half of the client's buffer is left to live messages, which would be queued or dropped otherwise.
    private func hasRoom(for bytes: Int, qos: UInt8, _ session: Session, _ writer: PacketWriter) -> Bool {
        guard !writer.isClosed, writer.backlog < writer.highWaterMark / 2, writer.hasRoom(for: bytes) else {
            return false
        }
        return qos == 0
            || session.hasWindow(on: writer) && !session.hasWaiting && !session.inflight.hasResends
                && session.inflight.count < Self.identifierRange / 2
    }

    private func handle(_ event: StreamEvent, of feed: StreamFeed, _ session: Session, _ writer: PacketWriter) {
        if case .message(let message) = event { return send(message, of: feed, session, writer) }
        var identifier: UInt16?
        if feed.stream.wantsNotices, let notice = StreamNotice.message(for: event, of: feed.subscription, context) {
            identifier = transmit(notice, of: feed, session, writer)
        }
        var position = feed.sentPosition
        switch event {
        case .gap(let gap) where identifier == nil: feed.add(gap)
        // A resumed session would not learn of the gaps before its position.
        case .caughtUp(let cursor), .progress(let cursor): if feed.gaps.isEmpty { position = .cursor(cursor) }
        default: break
        }
        feed.advance(to: position, awaiting: identifier ?? 0)
    }

    private func send(_ message: StreamMessage, of feed: StreamFeed, _ session: Session, _ writer: PacketWriter) {
        let traits = message.content.traits
        guard traits.expiresAt > context.wall else { return }
        var identifier: UInt16?
        if !feed.gaps.isEmpty {
            identifier = transmit(StreamNotice.message(message, with: feed.gaps, context), of: feed, session, writer)
            if identifier != nil { feed.removeGaps() }
        }
        guard let identifier = identifier ?? transmit(message.content, of: feed, session, writer) else {
            let gap = StreamGap("too_large", since: traits.receivedAt, until: traits.receivedAt + 1)
            return handle(.gap(gap), of: feed, session, writer)
        }
        feed.advance(to: .after(message), awaiting: identifier)
        if identifier == 0 { feed.hasMoved = true }
        session.statistics.delivered += 1
    }

    /// - Returns: its packet identifier, which is 0 for QoS 0; nil if it exceeds the client's Maximum Packet Size.
    private func transmit(_ message: Message, of feed: StreamFeed, _ session: Session, _ writer: PacketWriter)
        -> UInt16?
    {
        let options = feed.subscription.options
        let identifiers = SubscriptionIdentifiers(first: options.subscriptionIdentifier)
        let identifier = options.qos == 0 ? 0 : freeIdentifier(of: session)
        let fits = withExtendedLifetime(message) {
            writer.send(
                message.view, qos: options.qos, isRetained: false, isDuplicate: false, packetIdentifier: identifier,
                identifiers: identifiers)
        }
        guard fits else { return nil }
        if identifier != 0 {
            session.inflight.add(
                message, qos: 1, isRetained: false, identifiers: identifiers, identifier: identifier,
                position: InflightEntry.streamed)
        }
        return identifier
    }

    /// A persistent session's queue has fixed identifiers, which a client may still answer on its next connection. These
    /// are far from them.
    private func freeIdentifier(of session: Session) -> UInt16 {
        guard let streams = session.streams else { preconditionFailure("A session that has a feed has its streams.") }
        let first = (session.registration?.sentBelow ?? 0) + 3 * Self.identifierRange / 2
        while true {
            streams.identifierCount += 1
            let identifier = UInt16((first + streams.identifierCount % Self.identifierRange) % 65_535 + 1)
            if session.inflight.canAdd(identifier) { return identifier }
        }
    }
}
