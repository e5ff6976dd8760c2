import Archive
import Broker
import Buffers

/// Merges the lanes of a stream by time, and keeps each lane in the order in which it was written.
///
/// That keeps the order of a publisher that changes nodes: all rows before its last acknowledged message in the old node's
/// lane are older than its next message. Confined to one thread at a time.
final class StreamMerge {
    /// A forged or outdated cursor may name any number of lanes that the map lacks.
    private static let maxUnknownMarks = 16

    /// Follows the last row that was taken. Its first marks are those of `readers`, in their order.
    private(set) var cursor: StreamCursor
    private(set) var map: StreamMap?
    private(set) var readers: [LaneReader] = []
    private let source: any StreamSource
    private let filter: String?
    private var gaps: [StreamGap] = []

    /// - Parameter filter: nil for the shared reader, which takes all topics.
    init(from cursor: StreamCursor, filter: String?, source: any StreamSource) {
        self.cursor = cursor
        self.filter = filter
        self.source = source
        if let filter { self.cursor.bind(to: filter) }
    }

    /// Whether all lanes have been read up to their limits, or as far as they can be.
    var isExhausted: Bool { readers.allSatisfy { $0.nextTime == nil && !$0.needsScan } }

    /// Of the next row that has been read.
    var nextTime: Int64? { readers.compactMap(\.nextTime).min() }

    /// - Parameter floor: former members' lanes that have been read, and whose files all began before it, lose their marks.
    func adopt(_ map: StreamMap, raisingFloorTo floor: Int64 = 0) {
        let previous = readers
        let raised = max(cursor.floor, floor / 1000 * 1000)
        readers = map.lanes.compactMap { lane in
            let reader = previous.first { $0.lane.id == lane.id } ?? LaneReader(lane, at: lane.mark(of: cursor))
            let wasBlocked = reader.isBlocked && reader.lane.state == .left
            reader.adopt(lane)
            guard lane.state == .left else { return reader }
            let isRead = reader.nextTime == nil && (wasBlocked || lane.file(after: reader.mark) == nil)
            let isUnwanted = cursor[lane.id] == nil && lane.files.allSatisfy { $0.entry.bounds.latest < cursor.since }
            return isUnwanted || isRead && lane.files.allSatisfy { $0.start.start < raised } ? nil : reader
        }
        let unknown = cursor.marks.filter { entry in
            entry.mark.start >= raised && !map.lanes.contains { $0.id == entry.lane }
        }
        cursor.floor = raised
        cursor.marks = readers.map { .init(lane: $0.lane.id, mark: $0.mark) } + unknown.prefix(Self.maxUnknownMarks)
        self.map = map
    }

    /// Until the next ``adopt(_:raisingFloorTo:)``.
    func releaseMap() {
        map = nil
        for reader in readers { reader.releaseFiles() }
    }

    /// Scans each lane that has no row waiting.
    /// - Parameter failed: decides about a lane that cannot be read. If it returns, the lane is left out until the next map.
    func scan(maxBytes: Int, failed: (LaneReader, LaneFailure) throws(LaneFailure) -> Void) throws(LaneFailure) {
        guard let map else { preconditionFailure("A merge scans only after it has adopted a map.") }
        let scans = LaneReader.Scans(
            source: source, map: map, filter: filter, since: cursor.since,
            maxBytes: min(maxBytes, 4 * maxBytes / max(1, readers.count)), isLive: filter == nil)
        for (index, reader) in readers.enumerated() {
            defer { cursor.marks[index].mark = reader.mark }
            do throws(LaneFailure) { try reader.scan(scans, gaps: &gaps) } catch {
                try failed(reader, error)
                reader.block()
            }
        }
    }

    /// Those that the scans have found since the last call.
    func takeGaps() -> [StreamGap] { exchange(&gaps, with: []) }

    /// Calls `body` with the line of each row that is known to be next. ``cursor`` follows that row then.
    /// - Parameter isDue: false holds back the next row of that lane and time, and so all rows.
    @inline(__always)
    func takeRows(while isDue: (Lane, Int64) -> Bool = { _, _ in true }, _ body: (Bytes) -> Void) {
        guard !readers.contains(where: \.needsScan) else { return }
        while true {
            var next: (index: Int, time: Int64)?
            for index in readers.indices {
                if let time = readers[index].nextTime, time < next?.time ?? .max { next = (index, time) }
            }
            guard let next, case let reader = readers[next.index], isDue(reader.lane, next.time) else { return }
            reader.takeRow { line in
                cursor.marks[next.index].mark = reader.mark
                cursor.time = next.time
                body(line)
            }
            if reader.needsScan { return }
        }
    }
}
