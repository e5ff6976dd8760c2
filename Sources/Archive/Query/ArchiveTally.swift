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

/// Counts rows. It allocates only for a new group.
struct GroupCounter {
    private let grouping: ArchiveTally.Grouping
    private let seed = UInt64.random(in: .min ... .max)
    /// Each key is a range of ``keys``, escaped as in the row.
    private(set) var groups: [(time: Int64, key: Range<Int>, hash: UInt64, messages: Int, bytes: Int)] = []
    private let keys = OutputBuffer()
    /// An open hash table of indexes of ``groups``; -1 is free.
    private var slots = [Int32](repeating: -1, count: 1024)

    init(_ grouping: ArchiveTally.Grouping) { self.grouping = grouping }

    mutating func add(_ row: ArchiveRow) {
        let key: Bytes =
            switch grouping.by {
            case .topic: row.topic
            case .client: row.clientID
            case .event: row.event
            case .reason: row.reason
            case nil: Bytes(start: nil, count: 0)
            }
        if key.isEmpty, grouping.by == .reason { return }
        let time = grouping.startOfPeriod(at: row.timestamp)
        let index = group(time: time, key: key)
        groups[index].messages += 1
        groups[index].bytes += row.payloadSize
    }

    private mutating func group(time: Int64, key: Bytes) -> Int {
        let hash = Self.hash(key, seed: seed ^ UInt64(truncatingIfNeeded: time))
        var slot = Int(truncatingIfNeeded: hash) & (slots.count - 1)
        while case let index = Int(slots[slot]), index >= 0 {
            if groups[index].hash == hash, groups[index].time == time,
                compareBytes(Bytes(rebasing: keys.bytes[groups[index].key]), key) == 0
            {
                return index
            }
            slot = (slot + 1) & (slots.count - 1)
        }
        slots[slot] = Int32(groups.count)
        groups.append((time, keys.count..<keys.count + key.count, hash, 0, 0))
        keys.append(key)
        if groups.count > slots.count / 2 { grow() }
        return groups.count - 1
    }

    /// Eight bytes a step. The last step overlaps the one before it.
    private static func hash(_ key: Bytes, seed: UInt64) -> UInt64 {
        guard key.count >= 8 else { return BloomFilter.hash(key, seed: seed) }
        var hash = seed &+ UInt64(key.count)
        for offset in stride(from: 0, to: key.count, by: 8) {
            let word = key.loadUnaligned(fromByteOffset: min(offset, key.count - 8), as: UInt64.self)
            let product = (hash ^ word).multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
            hash = product.high ^ product.low
        }
        return hash
    }

    private mutating func grow() {
        slots = [Int32](repeating: -1, count: slots.count * 4)
        for (index, group) in groups.enumerated() {
            var slot = Int(truncatingIfNeeded: group.hash) & (slots.count - 1)
            while slots[slot] >= 0 { slot = (slot + 1) & (slots.count - 1) }
            slots[slot] = Int32(index)
        }
    }

    var result: [ArchiveTally.Group] {
        let text = OutputBuffer()
        return groups.map { group in
            text.removeAll()
            JSONEscapes.appendUnescaped(Bytes(rebasing: keys.bytes[group.key]), to: text)
            return .init(
                time: grouping.every == nil ? nil : group.time, key: text.description, messages: group.messages,
                bytes: group.bytes)
        }
    }
}
