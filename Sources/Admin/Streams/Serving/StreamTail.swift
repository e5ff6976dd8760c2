import Access
import Archive
import Broker
import Buffers
import Logging
import Synchronization

/// A node's shared reader of one stream, and the subscribers of that stream. Its thread runs while it has subscribers.
///
/// Live messages come from the archive too, and a subscriber joins only at the shared reader's exact position, so the seam
/// has no gap and no repeat. [ADR-0075]
///
/// `@unchecked Sendable`: `followers` and the variables are under `monitor`, which a round holds while it
/// hands out rows. Shards use only `roster`.
final class StreamTail: @unchecked Sendable {
    private struct Roster {
        var subscribers: [UInt64: Subscriber] = [:]
        var lastID: UInt64 = 0
        var isStopped = false
    }

    private static let pollMilliseconds: Int64 = 50
    /// Milliseconds between two maps, and between two attempts of a reader that keeps failing.
    private static let mapInterval: Int64 = 10_000
    private static let retryInterval: Int64 = 3000
    /// Polls without a subscriber after which the thread ends.
    private static let maxIdlePolls = 200

    let source: any StreamSource
    private let name: String
    private let lines: LogThrottle
    private let roster = Mutex(Roster())
    private let monitor = Monitor()
    private let followers = Followers()
    private var head: StreamHead?
    /// They wait for the next map.
    private var parked: [CatchUp] = []
    /// Falls while readers are parked.
    private var maxMapAge = mapInterval
    private var silent: Set<String> = []
    private let bucket = Mutex<(base: StreamMap, since: Int64, map: Result<StreamMap, any Error>)?>(nil)

    init(_ name: String, source: any StreamSource, lines: LogThrottle) {
        self.name = name
        self.source = source
        self.lines = lines
    }

    // MARK: Shards

    /// - Returns: nil if it has stopped.
    func add(
        _ request: StreamRequest, from cursor: StreamCursor, stream: StreamDefinition,
        receive: @escaping @Sendable ([StreamEvent]) -> Void
    ) throws(StreamRefusal) -> Subscriber? {
        let now = source.now
        let subscriber = try roster.withLock { roster throws(StreamRefusal) -> Subscriber? in
            guard !roster.isStopped else { return nil }
            guard roster.subscribers.count < stream.maxReaders else { throw .tooManyReaders(limit: stream.maxReaders) }
            roster.lastID += 1
            let subscriber = Subscriber(request, from: cursor, maxAge: stream.maxAge, now: now, receive: receive) {
                [self, id = roster.lastID] in
                self.roster.withLock { $0.subscribers[id] = nil }
            }
            roster.subscribers[roster.lastID] = subscriber
            return subscriber
        }
        guard let subscriber else { return nil }
        CatchUp(subscriber, from: subscriber.firstCursor, tail: self).resume()
        return subscriber
    }

    /// What one scan of a ``CatchUp`` may read. Many readers get smaller pages.
    var pageBytes: Int { min(max((32 << 20) / max(1, roster.withLock { $0.subscribers.count }), 16 << 10), 256 << 10) }

    /// Its thread ends after the present round.
    func stop() { roster.withLock { $0.isStopped = true } }

    // MARK: Catching up

    func head(orPark reader: CatchUp) -> StreamHead? {
        monitor.withLock {
            if head == nil { parked.append(reader) }
            return head
        }
    }

    /// The reader is resumed when there is a new map.
    /// - Parameter isUrgent: the map is probably outdated.
    func park(_ reader: CatchUp, isUrgent: Bool) {
        monitor.withLock {
            parked.append(reader)
            maxMapAge = min(maxMapAge, isUrgent ? 0 : Self.retryInterval)
        }
    }

    /// - Returns: false if the shared reader has moved on.
    func join(_ subscriber: Subscriber, at reached: StreamHead) -> Bool {
        monitor.withLock {
            guard head?.isAtSamePlace(as: reached) == true else { return false }
            followers.add(subscriber)
            return true
        }
    }

    /// A map with the bucket's files, which is no older than `base`. Readers share it, and also its failure. Blocks.
    func bucketMap(for cursor: StreamCursor, beside base: StreamMap) throws(LaneFailure) -> StreamMap {
        let silent = monitor.withLock { self.silent }
        let since = cursor.earliestUnread
        let map = bucket.withLock { cached in
            if let cached, cached.base === base, cached.since <= since { return cached.map }
            let map = Result {
                guard let stream else { throw ArchiveError("the stream has been removed") }
                return try source.map(of: stream, excluding: silent, bucketSince: since)
            }
            cached = (base, since, map)
            return map
        }
        return try map.mapError(LaneFailure.unreadable).get()
    }

    func logFailure(_ error: any Error) {
        lines.warning("Cannot read a stream; retrying.", metadata: ["archive.name": "\(name)", "error": "\(error)"])
    }

    // MARK: Its thread

    private var stream: StreamDefinition? { source.streams.first { $0.name == name } }

    func run() {
        let front = StreamFront(name, source: source)
        var idlePolls = 0
        while let stream, keepsRunning(idlePolls: &idlePolls) {
            var hasMore = false
            do { hasMore = try round(front, stream) } catch {
                logFailure(error)
                for reader in monitor.withLock({ head == nil ? exchange(&parked, with: []) : [] }) {
                    reader.fail(error)
                }
            }
            if !hasMore { monitor.withLock { monitor.wait(milliseconds: Self.pollMilliseconds) } }
        }
        // A node that stops is about to disconnect its clients, so they are not told.
        let isRemoved = roster.withLock { !exchange(&$0.isStopped, with: true) }
        for subscriber in roster.withLock({ Array($0.subscribers.values) }) {
            if isRemoved { subscriber.end() } else { subscriber.close() }
        }
        // They refer to this object.
        monitor.withLock {
            parked = []
            _ = followers.removeStragglers(changing: [], hasRows: false, now: 0)
            head = nil
        }
    }

    private func keepsRunning(idlePolls: inout Int) -> Bool {
        roster.withLock { roster in
            idlePolls = roster.subscribers.isEmpty ? idlePolls + 1 : 0
            if idlePolls > Self.maxIdlePolls { roster.isStopped = true }
            return !roster.isStopped
        }
    }

    /// - Returns: whether more rows can be read at once.
    private func round(_ front: StreamFront, _ stream: StreamDefinition) throws -> Bool {
        var gaps: [StreamGap] = []
        let hasScanned = try front.advance(stream, maxMapAge: monitor.withLock { maxMapAge }) { gap, error in
            gaps.append(gap)
            logFailure(error)
        }
        guard hasScanned, let merge = front.merge else { return false }
        gaps += merge.takeGaps()
        let silent = front.silent
        let resumed = monitor.withLock {
            self.silent = silent
            return handOut(merge, front, gaps: gaps)
        }
        for reader in resumed { reader.resume() }
        return merge.readers.contains(where: \.needsScan)
    }

    /// - Returns: the readers that go on by themselves.
    private func handOut(_ merge: StreamMerge, _ front: StreamFront, gaps: [StreamGap]) -> [CatchUp] {
        let now = source.now
        let previous = head
        let stragglers = previous.map { previous in
            followers.removeStragglers(
                changing: previous.lanes(changedBy: merge), hasRows: merge.nextTime != nil, now: now
            )
            .map { CatchUp($0, from: $0.cursor(at: previous.cursor), tail: self) }
        }
        let stalledSince = merge.readers.filter { $0.lane.state == .down }.map(\.mark.start).min() ?? .max
        merge.takeRows(while: front.isDue) {
            followers.offer($0, at: merge.cursor, stalledSince: stalledSince, now: now)
        }
        guard let current = front.makeHead() else { return [] }
        head = current
        let hasNewMap = current.map !== previous?.map
        followers.flush(at: current, gaps: gaps, hasNewMap: hasNewMap, now: now)
        guard hasNewMap else { return stragglers ?? [] }
        maxMapAge = Self.mapInterval
        return (stragglers ?? []) + exchange(&parked, with: [])
    }
}
