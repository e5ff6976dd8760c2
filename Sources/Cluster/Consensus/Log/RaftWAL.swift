import Buffers
import Storage

/// A member's ballot and entries on disk, as records of a ``SegmentLog``. It only grows: an entry replaces the earlier
/// entries from its index on. docs/reference/log-format.md has the records. All calls block.
///
/// `@unchecked Sendable`: it belongs to whoever runs the group's current write, and the group starts one at a time.
final class RaftWAL: @unchecked Sendable {
    enum Record: Sendable {
        case ballot(Ballot)
        case entry(RaftEntry, index: UInt64)
        /// An installed snapshot has replaced all entries; the next one has this index.
        case restart(at: UInt64)
    }

    private enum RecordType: UInt8 { case ballot = 1, entry, restart }

    private let log: SegmentLog
    private let batch = LogBatch()
    /// Oldest first, each with the highest index that it may still be needed for.
    private var segments: [(segment: Segment, lastIndex: UInt64)]
    /// The last one that was appended.
    private(set) var ballot = Ballot()
    /// The segments of the last ballot record, and of the last one that is synced.
    private var ballotSegment: (appended: UInt32, synced: UInt32) = (0, 0)

    /// Reads the entries into `entries`.
    init(folder: String, _ configuration: RaftConfiguration, into entries: inout RaftLog) throws(StorageError) {
        var options = LogOptions(directory: folder)
        options.durability = .fsync
        options.segmentBytes = configuration.segmentBytes
        options.reserveBytes = 2 * configuration.segmentBytes
        options.stopsAtDamage = true
        options.hasThreads = false
        var ballot = Ballot()
        var lastIndexes: [UInt32: UInt64] = [:]
        var invalid: LogLocation?
        var ballotSegment: UInt32 = 0
        let opened = try SegmentLog.open(options: options, files: configuration.files) { record in
            switch Self.decode(record) {
            case .ballot(let read):
                ballot = read
                ballotSegment = record.location.segment
            case .entry(let entry, let index):
                entries.put(entry, at: index)
                lastIndexes[record.location.segment] = max(index, lastIndexes[record.location.segment] ?? 0)
            case .restart(let index): entries.restart(at: index)
            case nil: invalid = invalid ?? record.location
            }
        }
        log = opened.log
        segments = opened.segments.map { ($0, lastIndexes[$0.number] ?? 0) }
        self.ballot = ballot
        self.ballotSegment.appended = ballotSegment
        if let invalid {
            log.close()
            throw .damaged(Finding(.damaged, file: "segment \(invalid.segment) of \(folder)", offset: invalid.offset))
        }
    }

    private static func decode(_ record: LogRecord) -> Record? {
        var input = StoredReader(record.payload)
        let first = input.integer(UInt64.self)
        switch RecordType(rawValue: record.type) {
        case .ballot: return .ballot(Ballot(term: first, vote: input.integer()))
        case .entry where first > 0:
            return RaftEntry(term: input.integer(), kind: input.byte(), data: ArraySlice(input.rest))
                .map { .entry($0, index: first) }
        case .restart where first > 0: return .restart(at: first)
        default: return nil
        }
    }

    /// Appends the records, and syncs them together with all earlier ones.
    /// - Throws: ``StorageError/diskFull`` if they have to wait: the next call continues with them.
    func write(_ records: some Sequence<Record>) throws(StorageError) {
        for record in records { try append(record) }
        // After the first failure the reserve has been released.
        do { try log.sync(through: log.committed) } catch .diskFull { try log.sync(through: log.committed) }
        ballotSegment.synced = ballotSegment.appended
    }

    private func append(_ record: Record) throws(StorageError) {
        let buffer = batch.buffer
        var index: UInt64 = 0
        switch record {
        case .ballot(let ballot):
            batch.begin(RecordType.ballot.rawValue)
            buffer.append(littleEndian: ballot.term)
            buffer.append(littleEndian: ballot.vote)
            self.ballot = ballot
        case .entry(let entry, let entryIndex):
            batch.begin(RecordType.entry.rawValue)
            buffer.append(littleEndian: entryIndex)
            buffer.append(littleEndian: entry.term)
            buffer.append(entry.kind.rawValue)
            entry.data.withUnsafeBytes { buffer.append($0) }
            index = entryIndex
        case .restart(let next):
            batch.begin(RecordType.restart.rawValue)
            buffer.append(littleEndian: next)
        }
        batch.end()
        let segment = try log.append(batch).segment
        let isNewSegment = segments.last?.segment !== segment
        if isNewSegment { segments.append((segment, 0)) }
        segments[segments.count - 1].lastIndex = max(index, segments[segments.count - 1].lastIndex)
        if case .ballot = record {
            ballotSegment.appended = segment.number
        } else if isNewSegment {
            // So that the earlier segments can be deleted without a write, also on a full disk.
            try append(.ballot(ballot))
        }
    }

    /// Deletes the oldest segments, as far as they have no entry from `index` on.
    func deleteSegments(before index: UInt64) throws(StorageError) {
        while let (segment, lastIndex) = segments.first, lastIndex < index, segment.number < ballotSegment.synced {
            try log.delete(segment)
            segments.removeFirst()
        }
    }

    func close() { log.close() }
}
