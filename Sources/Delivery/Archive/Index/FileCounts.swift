import Buffers

/// A finished file's rows and payload bytes by period, event and one more column, so that statistics need not read the
/// rows. They are a zstd frame inside one that zstd skips. Its integers are big-endian, and its texts, which are escaped as
/// in the rows, begin with their length (4):
///
///     0x184D2A5C, length (little-endian, 4 each) · compressed: number of events (1) · events · tables
///     table: column (1) · length (4) · per group: number of its period (4) · event (1) · rows (4) · bytes (4) · value
///
/// A table that would save little is left out.
enum FileCounts {
    enum Column: UInt8, CaseIterable {
        case reason, topic, client

        /// Periods are numbered from 1970 on. Reasons are few, so theirs can be short.
        var periodMilliseconds: Int64 { self == .reason ? 60_000 : 3_600_000 }
    }

    struct Group {
        /// Milliseconds since 1970.
        let period: Range<Int64>
        let event: Bytes
        let value: Bytes
        let rows: Int
        let bytes: Int
    }

    fileprivate static let magic: UInt32 = 0x184D_2A5C

    /// - Parameter stored: the skippable frame.
    /// - Returns: false, without a call of `body`, if it has no such table or is damaged.
    static func forEachGroup(of column: Column, in stored: Bytes, _ body: (Group) -> Void) -> Bool {
        let content = OutputBuffer()
        defer { withExtendedLifetime(content) {} }
        var header = StoredReader(stored)
        // The rows themselves give the same answer.
        guard header.bigEndian(UInt32.self) == magic.byteSwapped,
            (try? ZstdDecompressor().expand(Bytes(rebasing: stored.dropFirst(8)), into: content)) != nil
        else { return false }
        var fields = StoredReader(content.bytes)
        let events = (0..<fields.byte()).map { _ in fields.take(fields.size()) }
        while !fields.isAtEnd {
            let isWanted = fields.byte() == column.rawValue
            var table = StoredReader(fields.take(fields.size()))
            guard isWanted, !fields.hasFailed else { continue }
            while !table.isAtEnd {
                let start = Int64(table.size()) * column.periodMilliseconds
                let event = Int(table.byte())
                let rows = table.size()
                let bytes = table.size()
                let value = table.take(table.size())
                guard event < events.count else { continue }
                body(
                    Group(
                        period: start..<start + column.periodMilliseconds, event: events[event], value: value,
                        rows: rows, bytes: bytes))
            }
            return true
        }
        return false
    }
}

/// Makes the ``FileCounts`` of one file. Confined to one thread.
struct FileCounter {
    /// A rule may put anything into the column `event`.
    private static let maxEvents = 64
    private static let maxEventBytes = 1024
    /// Of one table, like the next. With these, it takes at most about 20 MB of memory.
    private static let maxGroups = 250_000
    private static let maxKeyBytes = 8 << 20

    /// Numbers them.
    private var events = KeyCounter()
    private var rows = 0
    /// Nil once it has exceeded a bound, like the next two.
    private var reasons: KeyCounter? = KeyCounter()
    private var topics: KeyCounter? = KeyCounter()
    private var clients: KeyCounter? = KeyCounter()

    mutating func add(_ row: RowKeys) {
        guard let event = number(ofEvent: row.event), (0..<60_000 << 32).contains(row.timestamp) else {
            return dropTables()
        }
        rows += 1
        let bytes = row.payloadSize
        @inline(__always)
        func add(_ key: Bytes, _ column: FileCounts.Column, to table: inout KeyCounter?) {
            table?.add(tag: (row.timestamp / column.periodMilliseconds) << 8 | event, key: key, rows: 1, bytes: bytes)
            if table?.groups.count ?? 0 > Self.maxGroups || table?.keyBytes ?? 0 > Self.maxKeyBytes { table = nil }
        }
        add(row.reason, .reason, to: &reasons)
        add(row.topic, .topic, to: &topics)
        add(row.clientID, .client, to: &clients)
    }

    /// For a file with a line that is not a row, which statistics have to report.
    mutating func dropTables() {
        reasons = nil
        topics = nil
        clients = nil
    }

    private mutating func number(ofEvent event: Bytes) -> Int64? {
        guard events.groups.count < Self.maxEvents, event.count <= Self.maxEventBytes else { return nil }
        return Int64(events.index(tag: 0, key: event))
    }

    func append(to output: OutputBuffer) throws(ArchiveError) {
        let content = OutputBuffer()
        let compressed = OutputBuffer()
        defer { withExtendedLifetime((content, compressed)) {} }
        content.append(UInt8(events.groups.count))
        for event in events.groups.map(events.key) {
            content.append(bigEndian: UInt32(event.count))
            content.append(event)
        }
        for (column, table) in zip(FileCounts.Column.allCases, [reasons, topics, clients]) {
            if let table, table.groups.count <= max(16, rows / 8) { Self.append(table, of: column, to: content) }
        }
        let size = try FrameCompressor().append(content.bytes, to: compressed)
        output.append(bigEndian: FileCounts.magic.byteSwapped)
        output.append(bigEndian: UInt32(size).byteSwapped)
        output.append(compressed.bytes)
    }

    private static func append(_ table: KeyCounter, of column: FileCounts.Column, to output: OutputBuffer) {
        guard table.groups.allSatisfy({ $0.bytes <= UInt32.max && $0.rows <= UInt32.max }) else { return }
        output.append(column.rawValue)
        output.append(bigEndian: UInt32(17 * table.groups.count + table.keyBytes))
        for group in table.groups {
            let key = table.key(of: group)
            output.append(bigEndian: UInt32(group.tag >> 8))
            output.append(UInt8(truncatingIfNeeded: group.tag))
            output.append(bigEndian: UInt32(group.rows))
            output.append(bigEndian: UInt32(group.bytes))
            output.append(bigEndian: UInt32(key.count))
            output.append(key)
        }
    }
}
