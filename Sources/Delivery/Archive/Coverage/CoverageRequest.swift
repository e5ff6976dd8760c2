import Topics

/// What a search asks of the archives' coverage.
package struct CoverageRequest {
    private let filter: ArchiveFilter

    package init(_ filter: ArchiveFilter) { self.filter = filter }

    /// The filter for the files that tell whether any of this one's are missing.
    package var fileFilter: ArchiveFilter {
        var wider = ArchiveFilter()
        wider.archive = filter.archive
        wider.series = filter.series
        wider.since =
            period.lowerBound > FileLedger.margin ? period.lowerBound - FileLedger.margin : nil
        wider.until = filter.until.map { min($0, 1 << 48) + FileLedger.margin }
        return wider
    }

    /// Of a search for a message's arrival, the millisecond in its id.
    var period: Range<Int64> {
        if let time = filter.publishedAt, (1..<1 << 48).contains(time) { return time..<time + 1 }
        let start = min(max(0, filter.since ?? 0), 1 << 48)
        return start..<max(start + 1, filter.until ?? .max)
    }

    var questions: [CoverageCheck.Question] {
        let topic = filter.topic
        if let sources = filter.sources {
            let filters = sources.filters.compactMap { filter in
                topic == nil ? filter : topic.flatMap { FilterRelation.intersection(filter, $0) }
            }
            return filters.map { .init(event: RecordedEvent.publish, topic: $0) }
                + sources.events.map { .init(event: $0, topic: nil) }
        }
        if let events = filter.events { return Set(events).map { .init(event: $0, topic: topic) } }
        guard topic == nil, filter.id == nil else { return [.init(event: nil, topic: topic)] }
        let isTimeline = filter.client != nil && filter.text == nil && filter.condition == nil
        return [.init(event: nil, topic: nil)] + (isTimeline ? [.init(event: "client.connected", topic: nil)] : [])
    }
}
