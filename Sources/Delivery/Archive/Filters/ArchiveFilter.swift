import Buffers
package import RuleEngine
import Topics

/// Which rows are wanted. All conditions must hold.
package struct ArchiveFilter: Sendable, Codable {
    /// What a rule's FROM takes.
    package struct Sources: Sendable, Codable {
        /// Publishes to these topic filters.
        package private(set) var filters: [String] = []
        package private(set) var events: [String] = []

        package init(filters: [String], events: [String]) { (self.filters, self.events) = (filters, events) }

        package init(_ topics: some Sequence<RuleTopic>) {
            for topic in topics {
                switch topic {
                case .filter(let filter): filters.append(filter)
                case .event(let event): events.append(event.rawValue)
                case .source(let id): events.append(RuleTopic.sourcePrefix + id)
                case .invalid: break
                }
            }
        }
    }

    package var archive: String?
    /// Milliseconds since 1970; `since` is included and `until` is not.
    package var since: Int64?
    package var until: Int64?
    package var client: String?
    /// A topic filter.
    package var topic: String?
    /// Any of these.
    package var events: [String]?
    package var id: String?
    /// A part of the payload, topic or client id.
    package var text: String?
    package var sources: Sources?
    /// Rule SQL: what follows WHERE, and what follows SELECT.
    package var condition: String?
    package var selection: String?
    /// It is nil until ``version`` is set, as in a replay that version 0.4 has saved.
    private var versionNumber: Int?
    /// Nil for the rows. Of the other conditions, only the archive, the period and the id apply to trace records.
    package var series: ArchiveSeries?
    /// Only for trace records.
    package var outcomes: OutcomeFilter?

    package init() {}

    /// Of ``condition`` and ``selection``; without these, version 1.
    package var version: RuleVersion {
        get { (condition ?? selection).flatMap { _ in versionNumber.flatMap(RuleVersion.init(number:)) } ?? .v1 }
        set { versionNumber = newValue.number }
    }

    /// The time in ``id``.
    package var publishedAt: Int64? {
        id.flatMap { Array($0.uppercased().utf8).withUnsafeBytes(ArchiveRow.time(ofID:)) }
    }

    /// The first and the last millisecond that a match may have. Events about a message are not earlier than it, except by
    /// the difference between the nodes' clocks.
    package var period: (earliest: Int64, latest: Int64) {
        (
            max(since ?? .min, publishedAt.map { $0 - 3_600_000 } ?? .min), until.map { max($0, .min + 1) - 1 } ?? .max
        )
    }

    var dates: ClosedRange<String> {
        ArchiveFileName.date(min(period.earliest, period.latest))...ArchiveFileName.date(period.latest)
    }

    package func overlaps(_ first: Int64, _ last: Int64) -> Bool {
        let period = period
        return last >= period.earliest && first <= period.latest
    }

    package func mayMatch(_ entry: FileEntry) -> Bool {
        entry.name.series == series ?? .rows && (archive ?? entry.name.archive) == entry.name.archive
            && overlaps(entry.bounds.earliest, entry.bounds.latest)
    }

    /// Without the times that earlier pages have covered.
    package func resumed(after position: ArchivePosition?, _ order: ArchiveOrder) -> ArchiveFilter {
        guard let position else { return self }
        var filter = self
        switch order {
        case .oldest: filter.since = max(since ?? .min, position.time)
        // A position without a row lies between two milliseconds.
        case .newest: filter.until = min(until ?? .max, min(position.time, .max - 1) + (position.row < 0 ? 0 : 1))
        }
        return filter
    }
}

/// A filter's conditions other than SQL, for frames and for rows.
struct RowMatcher {
    let earliest: Int64
    let latest: Int64
    private let client: [UInt8]?
    private let topic: [UInt8]?
    private let events: [[UInt8]]?
    private let id: (text: [UInt8], time: Int64?, key: UInt64)?
    private let text: TextSearch?
    private let outcomes: OutcomeMatcher?
    private let sources: (filters: [[UInt8]], events: [[UInt8]])?
    /// A frame with a matching row has all of them.
    private let keys: [UInt64]

    init(_ filter: ArchiveFilter, payloads: PayloadCatalog = .empty, hidesPayloads: Bool = false) throws(ArchiveError) {
        text = try filter.text.flatMap { text throws(ArchiveError) in
            text.isEmpty ? nil : try TextSearch(text, includesPayloads: !hidesPayloads, payloads: payloads)
        }
        sources = filter.sources.map { sources in
            let filters = sources.filters.map(ArchiveRow.escaped).filter { $0.withUnsafeBytes(TopicSyntax.isFilter) }
            return (filters, sources.events.map(ArchiveRow.escaped))
        }
        outcomes = filter.outcomes.map(OutcomeMatcher.init)
        (earliest, latest) = filter.period
        (client, topic) = (filter.client.map(ArchiveRow.escaped), filter.topic.map(ArchiveRow.escaped))
        events = filter.events?.map(ArchiveRow.escaped)
        id = filter.id.map { ArchiveRow.escaped($0.uppercased()) }.map { text in
            text.withUnsafeBytes { (text, ArchiveRow.time(ofID: $0), BloomFilter.key(id: $0)) }
        }
        guard topic?.withUnsafeBytes(TopicSyntax.isFilter) ?? true else {
            throw ArchiveError("\"\(filter.topic ?? "")\" is not a topic filter")
        }
        guard filter.id.map({ $0.utf8.count == 32 && $0.allSatisfy(\.isHexDigit) }) ?? true else {
            throw ArchiveError("the message id \"\(filter.id ?? "")\" is not 32 hexadecimal digits")
        }
        let levels = (topic?.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false) ?? []).enumerated()
            .filter { !$0.element.elementsEqual("+".utf8) && !$0.element.elementsEqual("#".utf8) }
        keys =
            levels.map { position, level in level.withUnsafeBytes { BloomFilter.key(level: $0, at: position) } }
            + (client.map { [$0.withUnsafeBytes(BloomFilter.key(client:))] } ?? [])
    }

    var usesFilters: Bool { !keys.isEmpty || id != nil }

    func mayMatch(_ frame: Frame, of index: FileIndex) -> Bool {
        guard frame.latest >= earliest, frame.earliest <= latest, keys.allSatisfy({ index.mayContain($0, in: frame) })
        else {
            return false
        }
        guard let id else { return true }
        return id.time.map { frame.earliest <= $0 && $0 <= frame.latest } == true || index.mayContain(id.key, in: frame)
    }

    func matches(_ row: ArchiveRow) -> Bool {
        guard row.timestamp >= earliest, row.timestamp <= latest else { return false }
        if let client, !row.clientID.equals(client) { return false }
        if let id, !row.id.equals(id.text) { return false }
        if let events, !events.contains(where: row.event.equals) { return false }
        if let topic, !Self.matches(topic, row) { return false }
        if let sources, !sources.events.contains(where: row.event.equals) {
            guard row.event.equals("message.publish"), sources.filters.contains(where: { Self.matches($0, row) })
            else { return false }
        }
        return text?.matches(row) ?? true
    }

    func matches(_ record: TraceLine) -> Bool {
        record.timestamp >= earliest && record.timestamp <= latest && id.map { record.id.equals($0.text) } ?? true
            && outcomes?.matches(record.line) ?? true
    }

    /// For a filter that has no conditions but on the event and on that column.
    func matches(_ group: FileCounts.Group, of column: FileCounts.Column) -> Bool {
        if let events, !events.contains(where: group.event.equals) { return false }
        return switch column {
        case .reason: true
        case .topic: topic.map { Self.matches($0, topic: group.value) } ?? true
        case .client: client.map(group.value.equals) ?? true
        }
    }

    private static func matches(_ filter: [UInt8], _ row: ArchiveRow) -> Bool { matches(filter, topic: row.topic) }

    private static func matches(_ filter: [UInt8], topic: Bytes) -> Bool {
        filter.withUnsafeBytes { !topic.isEmpty && TopicSyntax.matches(filter: $0, topic: topic) }
    }
}
