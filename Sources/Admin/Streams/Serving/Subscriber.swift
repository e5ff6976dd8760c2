import Broker
import Buffers
import Synchronization

/// One client's subscription: its filter and start, the gaps that it knows of, and the size of its unsent events.
///
/// `@unchecked Sendable`: the plain variables belong to its reader, which is either its ``CatchUp`` or the
/// stream's ``Followers``. It is handed between them under a lock.
final class Subscriber: StreamReading, @unchecked Sendable {
    private struct Window {
        var unreleased = 0
        /// Runs when `unreleased` has fallen below `bytes`.
        var waiter: (bytes: Int, resume: @Sendable () -> Void)?
    }

    /// `-24h` on a stream with `max_age: 24h` lacks nothing, although a moment passes before it is opened.
    private static let ageTolerance: Int64 = 1000

    /// A gap can become known after its end, so a resumed reader hears again of those that ended this recently.
    private static let gapOverlap: Int64 = 60_000

    let filter: String
    /// Where it begins, within `max_age`.
    let firstCursor: StreamCursor
    /// Earlier messages are not wanted. Times are milliseconds since 1970.
    let since: Int64
    /// It has caught up when it has the messages up to this time; nil once it has.
    var catchesUpAt: Int64?
    /// While it follows the shared reader: its marks in the lanes in which it is elsewhere.
    var ownMarks: [StreamCursor.LaneMark] = []
    /// For the next ``flush()``.
    var events: [StreamEvent] = []

    private let excludedClient: [UInt8]?
    /// It begins at a time, and not at `earliest` or a cursor.
    private let isFromTime: Bool
    /// Of the last map; nil before the first.
    private var known: (gaps: [StreamGap], recordingRevision: Int, hasDownLane: Bool)?
    private var knownGapsOfFilter: [StreamGap] = []
    private let window = Mutex(Window())
    private let closed = Atomic(false)
    private let receive: @Sendable ([StreamEvent]) -> Void
    private let onClose: @Sendable () -> Void

    init(
        _ request: StreamRequest, from wanted: StreamCursor, maxAge: Duration?, now: Int64,
        receive: @escaping @Sendable ([StreamEvent]) -> Void, onClose: @escaping @Sendable () -> Void
    ) {
        filter = request.filter
        isFromTime = wanted.marks.isEmpty && wanted.since > 0
        let oldest = maxAge.map { now - Int64($0 / .milliseconds(1)) } ?? 0
        var cursor = wanted
        cursor.since = max(wanted.since, oldest)
        cursor.time = max(wanted.time, oldest - 1)
        if wanted.time > 0, wanted.time < oldest - Self.ageTolerance {
            events = [.gap(StreamGap("max_age", since: wanted.time, until: oldest))]
        }
        firstCursor = cursor
        since = cursor.since
        catchesUpAt = now
        excludedClient = request.excludedClient.map { Array($0.utf8) }
        self.receive = receive
        self.onClose = onClose
    }

    // MARK: Any thread

    var isClosed: Bool { closed.load(ordering: .relaxed) }
    var unreleasedBytes: Int { window.withLock { $0.unreleased } }

    func close() {
        guard !closed.exchange(true, ordering: .relaxed) else { return }
        window.withLock { $0.waiter = nil }
        onClose()
    }

    /// The stream has ceased to exist.
    func end() {
        receive([.closed])
        close()
    }

    func release(bytes: Int) {
        let resume = window.withLock { window in
            window.unreleased -= bytes
            return window.unreleased < window.waiter?.bytes ?? .min ? window.waiter.take()?.resume : nil
        }
        resume?()
    }

    /// Calls `resume` at once or later, when fewer bytes are unreleased.
    func whenBelow(bytes: Int, resume: @escaping @Sendable () -> Void) {
        window.withLock { if !isClosed { $0.waiter = (bytes, resume) } }
        release(bytes: 0)
    }

    // MARK: Its reader

    /// For a row whose topic matches.
    func wants(_ row: MessageBuilder) -> Bool {
        row.time >= since && excludedClient?.elementsEqual(row.clientID.bytes) != true
    }

    /// A lane may be far behind the others, so a gap may precede the time of the cursor.
    func report(_ gap: StreamGap) {
        guard gap.until ?? .max > since else { return }
        events.append(.gap(StreamGap(gap.cause, since: max(gap.since, since), until: gap.until)))
    }

    /// Reports the map's new gaps. The time before the first file is a gap only for a subscription from a time; a cursor's
    /// missing files are found as they are skipped.
    func adopt(_ map: StreamMap, now: Int64) {
        var gaps = map.gaps
        var reported = known?.gaps ?? []
        if map.recordingRevision != known?.recordingRevision {
            gaps = map.gaps(of: filter).filter { $0.since > 0 || isFromTime && known == nil }
            reported += exchange(&knownGapsOfFilter, with: gaps)
        }
        for gap in gaps where !reported.contains(gap) && gap.until ?? .max > firstCursor.time - Self.gapOverlap {
            report(gap)
        }
        // The client learns when it has the rest of the nodes that were down.
        if known?.hasDownLane == true, !map.hasDownLane { catchesUpAt = now }
        known = (map.gaps, map.recordingRevision, map.hasDownLane)
    }

    /// For a subscriber that has come up to the head. The time moves on without messages too, so that a quiet stream does not
    /// seem to have a gap beyond `max_age`.
    func restingCursor(at head: StreamHead) -> String {
        var cursor = cursor(at: head.cursor)
        cursor.time = max(cursor.time, head.completeUntil - 1)
        return cursor.text
    }

    /// Its position while it follows the shared reader.
    func cursor(at head: StreamCursor) -> StreamCursor {
        var cursor = head
        cursor.since = since
        cursor.bind(to: filter)
        for mark in ownMarks { cursor.set(mark) }
        return cursor
    }

    /// For a subscriber that has come up to the head.
    /// - Returns: whether that ends its catching up.
    @discardableResult
    func noteCaughtUp(at head: StreamHead) -> Bool {
        guard let time = catchesUpAt, time < head.completeUntil else { return false }
        catchesUpAt = nil
        events.append(.caughtUp(cursor: restingCursor(at: head)))
        return true
    }

    /// Hands the events to the client's shard.
    func flush() {
        guard !events.isEmpty else { return }
        let cost = events.reduce(0) { $0 + $1.cost }
        window.withLock { $0.unreleased += cost }
        receive(exchange(&events, with: []))
    }
}
