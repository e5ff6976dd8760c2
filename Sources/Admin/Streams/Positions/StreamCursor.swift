package import Archive
import Buffers

/// How far a reader has come in each node's files. Any node can resume from it. Times are milliseconds since 1970.
///
/// Its text is Base64 with the URL alphabet, which a topic filter may hold. Integers are little-endian:
///
///     0x70 · stream (2) · filter (2) · since (8) · time (8) · floor in seconds (4) · mark count (1)
///     for each mark: lane · start in seconds · file number · row (4 each)
package struct StreamCursor: Sendable, Equatable {
    /// Identifies a node by its name.
    package typealias LaneID = UInt32

    package struct LaneMark: Sendable, Equatable {
        package let lane: LaneID
        package var mark: RowMark
    }

    /// Makes the text begin with "c".
    private static let version: UInt8 = 0x70
    /// A cursor of more nodes leaves out former members, whose messages a resumed reader gets again.
    private static let maxMarks = 255
    static let maxTime: Int64 = 1 << 48

    /// A hash of the stream's name.
    private let stream: UInt16
    /// A hash of the filter whose reader has skipped other messages on its way; 0 if the cursor suits any filter.
    private var filter: UInt16 = 0
    /// Earlier messages are not wanted; 0 for all.
    package var since: Int64
    /// Of the last message that the reader has passed. It locates gaps, and is no part of the position.
    var time: Int64
    /// In a lane without a mark, the files that began before this time have been read.
    var floor: Int64 = 0
    package var marks: [LaneMark] = []

    package init(stream: String, since: Int64) {
        self.stream = Self.hash(stream)
        self.since = min(max(0, since), Self.maxTime)
        time = max(0, self.since - 1)
    }

    /// Nil for any other text.
    package init?(_ text: String) {
        guard let bytes = Base64.decodeURL(text), let cursor = bytes.withUnsafeBytes({ Self(bytes: $0) }) else {
            return nil
        }
        self = cursor
    }

    private init?(bytes: Bytes) {
        var reader = StoredReader(bytes)
        guard reader.byte() == Self.version else { return nil }
        stream = reader.integer()
        filter = reader.integer()
        since = reader.integer()
        time = reader.integer()
        floor = Int64(reader.integer(UInt32.self)) * 1000
        marks = (0..<reader.byte()).map { _ in
            LaneMark(
                lane: reader.integer(),
                mark: RowMark(
                    start: Int64(reader.integer(UInt32.self)) * 1000, number: Int(reader.integer(UInt32.self)),
                    row: Int(reader.integer(UInt32.self))))
        }
        guard reader.isComplete, 0...Self.maxTime ~= since, 0...Self.maxTime ~= time else { return nil }
    }

    package static func lane(of node: String) -> LaneID { LaneID(truncatingIfNeeded: node.fnv1a ^ node.fnv1a >> 32) }

    private static func hash(_ text: String) -> UInt16 { max(1, UInt16(truncatingIfNeeded: lane(of: text))) }

    mutating func bind(to filter: String) { self.filter = Self.hash(filter) }

    func suits(stream: String, filter: String) -> Bool {
        self.stream == Self.hash(stream) && (self.filter == 0 || self.filter == Self.hash(filter))
    }

    /// No file that has unread rows ends before this time.
    var earliestUnread: Int64 { max(since, marks.reduce(time) { min($0, $1.mark.start) }) }

    package subscript(lane: LaneID) -> RowMark? { marks.first { $0.lane == lane }?.mark }

    mutating func set(_ mark: LaneMark) {
        if let index = marks.firstIndex(where: { $0.lane == mark.lane }) {
            marks[index] = mark
        } else {
            marks.append(mark)
        }
    }

    package var text: String {
        let output = OutputBuffer()
        appendText(to: output, scratch: OutputBuffer())
        return output.description
    }

    func appendText(to output: OutputBuffer, scratch: OutputBuffer) {
        scratch.removeAll()
        scratch.append(Self.version)
        scratch.append(littleEndian: stream)
        scratch.append(littleEndian: filter)
        scratch.append(littleEndian: since)
        scratch.append(littleEndian: min(max(0, time), Self.maxTime))
        scratch.append(littleEndian: UInt32(clamping: floor / 1000))
        scratch.append(UInt8(min(marks.count, Self.maxMarks)))
        for entry in marks.prefix(Self.maxMarks) {
            scratch.append(littleEndian: entry.lane)
            scratch.append(littleEndian: UInt32(clamping: entry.mark.start / 1000))
            scratch.append(littleEndian: UInt32(clamping: entry.mark.number))
            scratch.append(littleEndian: UInt32(clamping: entry.mark.row))
        }
        Base64.appendURL(scratch.bytes, to: output)
    }
}
