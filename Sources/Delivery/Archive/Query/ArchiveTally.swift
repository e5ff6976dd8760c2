import Buffers

/// The rows and payload bytes that match a filter, by group.
package struct ArchiveTally: Sendable, Codable {
    package enum Dimension: String, Sendable, Codable, CaseIterable { case topic, client, event, reason }

    package struct Grouping: Sendable, Codable {
        package var by: Dimension?
        /// The length of a period in milliseconds; nil for one period.
        package var every: Int64?
        /// The time zone, in order. Periods begin at multiples of their length in it.
        package var offsets: [ZoneOffset]

        package init(by: Dimension?, every: Int64?, offsets: [ZoneOffset] = []) {
            self.by = by
            self.every = every
            self.offsets = offsets
        }

        func startOfPeriod(at time: Int64) -> Int64 {
            guard let every else { return 0 }
            let offset = offset(at: time)
            let shown = (time + offset) / every * every
            // Summer time may have begun or ended since the period's start.
            return offsets.count > 1 ? shown - self.offset(at: shown - offset) : shown - offset
        }

        private func offset(at time: Int64) -> Int64 {
            Int64((offsets.last { $0.since <= time } ?? offsets.first)?.seconds ?? 0) * 1000
        }
    }

    package struct ZoneOffset: Sendable, Codable {
        /// Milliseconds since 1970.
        package let since: Int64
        /// East of UTC.
        package let seconds: Int

        package init(since: Int64, seconds: Int) {
            self.since = since
            self.seconds = seconds
        }
    }

    package struct Group: Sendable, Codable {
        /// When its period begins.
        package var time: Int64?
        package var key: String
        package var messages = 0
        package var bytes = 0
    }

    package static let maxGroups = 100_000

    /// In no order. More than ``maxGroups`` mean that counting was cut short.
    package var groups: [Group]
    /// The files that the time did not suffice for.
    package var unread: [ArchiveFileName]
    /// The statistics and the problems.
    package var page: ArchivePage

    /// By time, and then the most messages first.
    package static func merged(_ groups: [Group]) -> [Group] {
        struct Key: Hashable {
            let time: Int64?
            let bytes: [UInt8]
        }
        let sums = Dictionary(groups.map { (Key(time: $0.time, bytes: Array($0.key.utf8)), $0) }) { a, b in
            Group(time: a.time, key: a.key, messages: a.messages + b.messages, bytes: a.bytes + b.bytes)
        }
        return sums.values.sorted { ($0.time ?? 0, $1.messages, $0.key) < ($1.time ?? 0, $0.messages, $1.key) }
    }
}

/// Counts rows by a query's grouping.
struct GroupCounter {
    private let grouping: ArchiveTally.Grouping
    /// By the start of the period, and the key as it is escaped in the row.
    private var counter = KeyCounter()

    init(_ grouping: ArchiveTally.Grouping) { self.grouping = grouping }

    /// Of the groups.
    var count: Int { counter.groups.count }

    mutating func add(_ row: ArchiveRow) {
        let key: Bytes =
            switch grouping.by {
            case .topic: row.topic
            case .client: row.clientID
            case .event: row.event
            case .reason: row.reason
            case nil: Bytes(start: nil, count: 0)
            }
        add(at: row.timestamp, key: key, rows: 1, bytes: row.payloadSize)
    }

    mutating func add(at time: Int64, key: Bytes, rows: Int, bytes: Int) {
        if key.isEmpty, grouping.by == .reason { return }
        counter.add(tag: grouping.startOfPeriod(at: time), key: key, rows: rows, bytes: bytes)
    }

    var result: [ArchiveTally.Group] {
        let text = OutputBuffer()
        return counter.groups.map { group in
            text.removeAll()
            JSONEscapes.appendUnescaped(counter.key(of: group), to: text)
            return .init(
                time: grouping.every == nil ? nil : group.tag, key: text.description, messages: group.rows,
                bytes: group.bytes)
        }
    }
}
