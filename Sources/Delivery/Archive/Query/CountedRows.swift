import Buffers

/// Answers statistics from a file's ``FileCounts``, for each of their periods that lies within the query's period and within
/// one of the grouping's.
struct CountedRows {
    private let column: FileCounts.Column
    private let grouping: ArchiveTally.Grouping
    private let matcher: RowMatcher

    /// Nil if no table has all columns that the query needs.
    init?(_ filter: ArchiveFilter, _ grouping: ArchiveTally.Grouping, _ matcher: RowMatcher) {
        guard filter.id == nil, filter.text == nil, filter.sources == nil, filter.condition == nil,
            filter.selection == nil
        else { return nil }
        let needed = FileCounts.Column.allCases.filter { column in
            switch column {
            case .reason: grouping.by == .reason
            case .topic: grouping.by == .topic || filter.topic != nil
            case .client: grouping.by == .client || filter.client != nil
            }
        }
        guard needed.count <= 1 else { return nil }
        column = needed.first ?? .reason
        self.grouping = grouping
        self.matcher = matcher
    }

    /// - Parameter bounds: the times of the file's rows.
    /// - Returns: the periods whose rows have to be read; nil for all.
    func add(_ counts: Bytes, bounds: (earliest: Int64, latest: Int64), to counter: inout GroupCounter)
        -> [Range<Int64>]?
    {
        var uncounted: [Range<Int64>] = []
        let hasTable = FileCounts.forEachGroup(of: column, in: counts) { group in
            let first = max(group.period.lowerBound, bounds.earliest)
            let last = min(group.period.upperBound - 1, bounds.latest)
            guard last >= matcher.earliest, first <= matcher.latest, matcher.matches(group, of: column) else { return }
            guard first >= matcher.earliest, last <= matcher.latest,
                grouping.startOfPeriod(at: first) == grouping.startOfPeriod(at: last)
            else {
                if !uncounted.contains(group.period) { uncounted.append(group.period) }
                return
            }
            let key =
                grouping.by == .event ? group.event : grouping.by == nil ? Bytes(start: nil, count: 0) : group.value
            counter.add(at: first, key: key, rows: group.rows, bytes: group.bytes)
        }
        return hasTable ? uncounted : nil
    }
}
