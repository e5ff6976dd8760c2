import Archive
import Broker
import Buffers

/// Why a lane cannot be read with the present map.
enum LaneFailure: Error {
    case needsBucket
    case unreadable(any Error)
}

/// Reads the matching rows of one lane, in their order, one scan at a time. Confined to its ``StreamMerge``.
final class LaneReader {
    /// What the scans of one step have in common.
    struct Scans {
        let source: any StreamSource
        let map: StreamMap
        let filter: String?
        /// Milliseconds since 1970.
        let since: Int64
        let maxBytes: Int
        let isLive: Bool
    }

    private(set) var lane: Lane
    /// Precedes the next row.
    private(set) var mark: RowMark
    /// Rows after it are not read.
    var limit = RowMark.beginning
    /// The time of the next row, if that has been read.
    private(set) var nextTime: Int64?
    /// Nothing more can be read until the next map.
    private(set) var isBlocked = false
    /// The last scan's rows, of which those from `offset` on have not been taken.
    private var rows: [UInt8] = []
    private var offset = 0
    /// Follows `rows`.
    private var scannedUntil = RowMark.beginning

    init(_ lane: Lane, at mark: RowMark) {
        self.lane = lane
        self.mark = mark
    }

    /// Whether it has to scan before the merge can tell which row is next.
    var needsScan: Bool { nextTime == nil && !isBlocked && lane.precedes(mark, limit) }

    func adopt(_ lane: Lane) {
        self.lane = lane
        isBlocked = false
        if nextTime == nil { mark = lane.placing(mark) }
    }

    func releaseFiles() { lane.removeFiles() }

    func block() { isBlocked = true }

    /// Goes on to the next file with rows to read, and scans it once.
    /// - Parameter gaps: gets the periods that it skips.
    func scan(_ scans: Scans, gaps: inout [StreamGap]) throws(LaneFailure) {
        let wantsOldest = mark == .beginning && scans.since == 0
        do throws(LaneFailure) { try scanNextFile(scans, gaps: &gaps) } catch {
            // If retention has just deleted the oldest file, the next one is the oldest.
            if wantsOldest { mark = .beginning }
            throw error
        }
    }

    private func scanNextFile(_ scans: Scans, gaps: inout [StreamGap]) throws(LaneFailure) {
        while needsScan {
            if lane.mayHideFiles(after: mark) { return block() }
            guard let file = lane.file(after: mark), !lane.precedes(limit, file.start) else {
                try skip(to: limit, scans, gaps: &gaps)
                continue
            }
            if !lane.isInSameFile(mark, file.start) {
                try skip(to: file.start, scans, gaps: &gaps)
            } else if let unwanted = lane.lastFile(after: mark, endingBefore: scans.since) {
                mark = end(of: unwanted)
            } else if file.holders.isEmpty {
                if file.entry.isUploaded, scans.map.unlistedUntil != nil { throw .needsBucket }
                isBlocked = true
            } else {
                return try scan(file, scans, gaps: &gaps)
            }
        }
    }

    private func end(of file: Lane.File) -> RowMark { lane.precedes(limit, file.end) ? limit : file.end }

    private func skip(to next: RowMark, _ scans: Scans, gaps: inout [StreamGap]) throws(LaneFailure) {
        // A missing file of `next` may have rows up to the present.
        let until = next.row == 0 ? next.start + 1000 : .max
        let since = max(scans.since, mark.start)
        if until > since, lane.lacksFiles(between: mark, and: next) {
            if scans.map.lacksBucket(since: since) { throw .needsBucket }
            // A crash leaves a number without a file. Files that others have deleted are among the map's gaps.
            if let deletion = scans.map.deletion, let deletedUntil = deletion.until, deletedUntil > since {
                gaps.append(StreamGap(deletion.cause, since: since, until: min(until, deletedUntil)))
            }
        }
        mark = next
    }

    private func scan(_ file: Lane.File, _ scans: Scans, gaps: inout [StreamGap]) throws(LaneFailure) {
        let end = end(of: file)
        let result = try read(mark.row..<end.row, of: file, scans)
        if result.isDamaged {
            gaps.append(StreamGap("damaged", since: file.entry.earliest, until: file.entry.latest + 1))
        }
        // The node has the rest, which is read if it returns. A replicant leaves the cluster whenever it stops.
        let mayGrow = lane.state == .down || lane.state == .left && file == lane.files.last
        let isCutShort = mayGrow && file.entry.form != .finished && result.nextRow < end.row
        scannedUntil = result.isAtEnd && !isCutShort ? end : file.start.at(row: result.nextRow)
        isBlocked = result.isAtEnd && isCutShort
        rows = result.rows
        offset = 0
        moveToNextRow()
    }

    /// Tries the holders in turn. A damaged file is read as far as possible if no other is intact.
    private func read(_ rows: Range<Int>, of file: Lane.File, _ scans: Scans) throws(LaneFailure) -> FileScan.Result {
        var outcomes: [Result<FileScan.Result, any Error>] = []
        for holder in file.holders {
            let scan = FileScan(
                holder.entry, isObject: holder.node == nil, rows: rows, since: scans.since, topic: scans.filter,
                maxBytes: scans.maxBytes)
            outcomes.append(Result { try scans.source.run(scan, on: holder.node, isLive: scans.isLive) })
            if case .success(let result) = outcomes.last, !result.isDamaged { return result }
        }
        for case .failure(let error) in outcomes { throw .unreadable(error) }
        return try outcomes[0].mapError(LaneFailure.unreadable).get()
    }

    /// Moves past the next row, and then calls `body` with its line.
    @inline(__always)
    func takeRow(_ body: (Bytes) -> Void) {
        let rows = rows
        rows.withUnsafeBytes { bytes in
            guard let row = ScannedRow(Bytes(rebasing: bytes[offset...])) else {
                preconditionFailure("A row is taken only after its time has been read.")
            }
            offset += row.size
            moveToNextRow()
            body(row.line)
        }
    }

    private func moveToNextRow() {
        let next = rows.withUnsafeBytes { bytes in
            ScannedRow(Bytes(rebasing: bytes[offset...])).map { (number: $0.number, time: $0.time) }
        }
        nextTime = next?.time
        guard let next else {
            mark = scannedUntil
            rows = []
            return
        }
        mark.row = next.number
    }
}
