import Archive
import Broker
import Buffers

/// Finds the rows that the members have newly committed to a stream, and decides when each is due. Confined to the thread of
/// its ``StreamTail``. Times are milliseconds.
final class StreamFront {
    private static let minMapInterval: Int64 = 200
    /// The longest time for which a row waits until the other nodes have written their earlier rows.
    private static let maxHold: Int64 = 2000
    /// How long cursors keep the mark of a node that has left.
    private static let markLifetime: Int64 = 3_600_000
    private static let maxScanBytes = 256 << 10

    private let name: String
    private let source: any StreamSource
    private let watcher: LaneWatcher
    /// Nil before the first map.
    private(set) var merge: StreamMerge?
    private var answers: [String: LaneWatcher.Answer] = [:]
    /// By member, the end of the file that it was writing before the map was created.
    private var mapped: [String: RowMark?] = [:]
    private var mappedStream: StreamDefinition?
    /// By the monotonic clock.
    private var mappedAt: Int64?
    /// Set from the first map until the first head.
    private var startedAt: (wall: Int64, monotonic: Int64)?
    private var needsMap = true
    private var readsBucket = false
    /// A scan has failed, and a new map has not helped so far.
    private var isFailing = false

    init(_ name: String, source: any StreamSource) {
        self.name = name
        self.source = source
        watcher = LaneWatcher(name, source: source)
    }

    /// The members that do not answer.
    var silent: Set<String> { Set(source.members.filter { answers[$0] == nil }) }

    /// Polls the members and scans their lanes.
    /// - Parameters:
    ///   - maxMapAge: it gets a new map then, which shows new copies and new gaps.
    ///   - skipped: told of each lane that cannot be read, and is left out until the next map.
    /// - Returns: false if it has to wait for a new map.
    func advance(_ stream: StreamDefinition, maxMapAge: Int64, skipped: (StreamGap, any Error) -> Void) throws -> Bool {
        answers = watcher.poll()
        let files = answers.mapValues { $0.status.end?.at(row: RowMark.endOfFile) }
        let age = mappedAt.map { MonotonicClock.milliseconds - $0 } ?? .max
        needsMap = needsMap || files != mapped || stream != mappedStream
        let isDue = age >= maxMapAge || hasUnmappedMember && age >= 1000
        let renewsMap = (needsMap || isDue) && age >= Self.minMapInterval
        if renewsMap {
            try renewMap(stream)
            mapped = files
            mappedStream = stream
        }
        guard !needsMap, let merge else { return false }
        for reader in merge.readers { reader.limit = limit(in: reader.lane) }
        return scan(merge, isAfterNewMap: renewsMap, skipped: skipped)
    }

    /// Whether a member answers the polls, but did not answer for the map.
    private var hasUnmappedMember: Bool {
        answers.keys.contains { node in
            merge?.readers.contains { $0.lane.node == node && $0.lane.state == .running } != true
        }
    }

    private func renewMap(_ stream: StreamDefinition) throws {
        mappedAt = MonotonicClock.milliseconds
        // If the bucket fails, the next attempt goes without it, and so skips only the lane that needs it.
        // The other readers use this map too, so it has the files of all times.
        let since: Int64? = exchange(&readsBucket, with: false) ? 0 : nil
        let map = try source.map(of: stream, excluding: silent, bucketSince: since)
        if merge == nil { startedAt = (source.now, MonotonicClock.milliseconds) }
        let merge = merge ?? StreamMerge(from: startingCursor(in: map), filter: nil, source: source)
        merge.adopt(map, raisingFloorTo: min(merge.cursor.time, source.now) - Self.markLifetime)
        self.merge = merge
        needsMap = false
    }

    /// At the end of each lane. Of a node that is down, it reads the last copy to find its end.
    private func startingCursor(in map: StreamMap) -> StreamCursor {
        var cursor = StreamCursor(stream: name, since: 0)
        cursor.time = source.now
        cursor.marks = map.lanes.map { lane in
            guard lane.state != .running, let last = lane.files.last, last.entry.form != .finished,
                lane.state == .down || last.start.start > cursor.time - Self.markLifetime
            else {
                return .init(lane: lane.id, mark: limit(in: lane))
            }
            return .init(lane: lane.id, mark: last.start)
        }
        return cursor
    }

    private func limit(in lane: Lane) -> RowMark {
        guard lane.state == .running, let committed = answers[lane.node]?.status.end else { return lane.settledEnd }
        // The map may have a file that was begun or finished after the poll.
        return lane.precedes(committed, lane.settledEnd) ? lane.settledEnd : committed
    }

    private func scan(_ merge: StreamMerge, isAfterNewMap: Bool, skipped: (StreamGap, any Error) -> Void) -> Bool {
        var hasFailed = false
        do throws(LaneFailure) {
            try merge.scan(maxBytes: Self.maxScanBytes) { reader, failure throws(LaneFailure) in
                hasFailed = true
                var cause: any Error = ArchiveError("its bucket cannot be listed")
                if case .unreadable(let error) = failure { cause = error } else { readsBucket = true }
                guard isFailing else { throw failure }
                skipped(StreamGap("unreadable", since: reader.mark.start, until: nil), cause)
            }
        } catch {
            isFailing = true
            needsMap = true
            return false
        }
        if isAfterNewMap { isFailing = hasFailed }
        return true
    }

    /// A publisher that has changed nodes may have an earlier row in another node's queue.
    func isDue(_ lane: Lane, time: Int64) -> Bool {
        guard answers.count > 1, let own = answers[lane.node]?.status else { return true }
        // A time far from that of its own node is from a backlog, or from a clock that was set.
        guard abs(own.time - time) < Self.maxHold else { return true }
        return answers.allSatisfy { $0.key == lane.node || time < $0.value.status.completeUntil }
    }

    /// Call it after the rows that are due have been taken.
    /// - Returns: nil at the start, until it has passed the rows that were still queued then. Others may have been written
    ///   before them, and a reader that stopped between the two would get a publisher's messages out of order.
    func makeHead() -> StreamHead? {
        guard let merge, let map = merge.map else { return nil }
        var complete = min(answers.values.map(\.completeUntil).min() ?? 0, merge.nextTime ?? .max)
        let hasMore = merge.readers.contains(where: \.needsScan)
        if hasMore { complete = min(complete, merge.cursor.time) }
        if let startedAt {
            let isOverdue = MonotonicClock.milliseconds - startedAt.monotonic > Self.maxHold
            guard isOverdue || complete > startedAt.wall || map.lanes.count == 1 && !hasMore else { return nil }
            self.startedAt = nil
        }
        return StreamHead(cursor: merge.cursor, map: map, completeUntil: complete)
    }
}
