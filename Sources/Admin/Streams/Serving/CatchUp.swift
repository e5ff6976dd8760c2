import Archive
import Broker

/// Reads for one subscriber, a page at a time and as fast as its client takes them, until it can join the shared reader.
///
/// `@unchecked Sendable`: one step runs at a time, and schedules the next as its last act.
final class CatchUp: @unchecked Sendable {
    /// Files move, so a failure or two only mean that the map is outdated.
    private static let failuresBeforePause = 3

    let subscriber: Subscriber
    private let tail: StreamTail
    private let merge: StreamMerge
    private var readsBucket = false
    private var failures = 0

    init(_ subscriber: Subscriber, from cursor: StreamCursor, tail: StreamTail) {
        self.subscriber = subscriber
        self.tail = tail
        merge = StreamMerge(from: cursor, filter: subscriber.filter, source: tail.source)
    }

    /// Runs the next step when the client has room for it.
    func resume() {
        subscriber.whenBelow(bytes: tail.pageBytes) { [self] in
            tail.source.submit(readsBucket: readsBucket) { [self] in step() }
        }
    }

    /// Waits for the next map.
    func fail(_ error: any Error) {
        guard !subscriber.isClosed else { return }
        failures += 1
        if failures == Self.failuresBeforePause { subscriber.events.append(.paused) }
        if failures >= Self.failuresBeforePause { tail.logFailure(error) }
        subscriber.flush()
        tail.park(self, isUrgent: failures < Self.failuresBeforePause)
    }

    private func step() {
        guard !subscriber.isClosed, let head = tail.head(orPark: self) else { return }
        do throws(LaneFailure) {
            defer { merge.releaseMap() }
            try read(upTo: head)
            if merge.isExhausted, try join(at: head) { return }
            failures = 0
        } catch {
            if case .unreadable(let cause) = error { return fail(cause) }
            readsBucket = true
        }
        subscriber.flush()
        resume()
    }

    private func read(upTo head: StreamHead) throws(LaneFailure) {
        try adoptMap(of: head)
        for reader in merge.readers { reader.limit = head.limit(in: reader.lane) }
        // Each request to a bucket takes long, whatever its size.
        try merge.scan(maxBytes: tail.pageBytes * (readsBucket ? 4 : 1)) { _, failure throws(LaneFailure) in
            throw failure
        }
        for gap in merge.takeGaps() { subscriber.report(gap) }
        let builder = MessageBuilder()
        let now = tail.source.now
        merge.takeRows { line in
            guard let row = builder.begin(line), subscriber.wants(builder) else { return }
            switch builder.load(row, now: now) {
            case .ready:
                let message = builder.message(at: merge.cursor, isLive: subscriber.catchesUpAt == nil)
                subscriber.events.append(.message(message))
            case .unavailable(let gap): subscriber.events.append(.gap(gap))
            case .skipped: break
            }
        }
    }

    private func adoptMap(of head: StreamHead) throws(LaneFailure) {
        guard readsBucket || !head.map.lacksBucket(since: merge.cursor.time) else { throw .needsBucket }
        let map = readsBucket ? try tail.bucketMap(for: merge.cursor, beside: head.map) : head.map
        merge.adopt(map)
        subscriber.adopt(map, now: tail.source.now)
    }

    /// Where a node is down, it may be behind the shared reader; after a move from another node, ahead of it.
    private func join(at head: StreamHead) throws(LaneFailure) -> Bool {
        // A map with the bucket is not the shared reader's, which would not notice when the node answers again.
        let running = head.map.lanes.filter { $0.state == .running }.map(\.id)
        if let blocked = merge.readers.first(where: { $0.isBlocked && running.contains($0.lane.id) }) {
            throw .unreadable(ArchiveError("\(blocked.lane.node) did not answer"))
        }
        subscriber.ownMarks = merge.cursor.marks.filter { entry in
            guard head.cursor[entry.lane] != nil, let lane = head.map.lanes.first(where: { $0.id == entry.lane }) else {
                return entry.mark.start >= head.cursor.floor
            }
            return !lane.isSame(entry.mark, lane.mark(of: head.cursor))
        }
        subscriber.noteCaughtUp(at: head)
        subscriber.flush()
        return tail.join(subscriber, at: head)
    }
}
