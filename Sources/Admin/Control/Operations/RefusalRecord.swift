package import Access

/// The refusals of one cause: of a listener since its node started, or of a session.
package struct RefusalRecord: ControlMessage {
    /// A ``RefusalKind``, and a ``RefusalCause``. They are texts, because a later version may have more.
    package var kind: String
    package var cause: String
    package var message: String
    package var count: Int
    /// The newest first.
    package var latest: [Refusal]

    init(_ entry: RefusalTally.Entry) {
        kind = entry.cause.kind.rawValue
        cause = entry.cause.rawValue
        message = entry.cause.message
        count = entry.count
        latest = entry.latest
    }
}

extension [RefusalRecord] {
    package func count(of kind: RefusalKind) -> Int { reduce(0) { $0 + ($1.kind == kind.rawValue ? $1.count : 0) } }

    /// By the name of each kind.
    package var counts: [String: Int] {
        Dictionary(uniqueKeysWithValues: RefusalKind.allCases.map { ($0.rawValue, count(of: $0)) })
    }

    /// One record for each cause, the most recent first.
    package var merged: [RefusalRecord] {
        Dictionary(grouping: self, by: \.cause).values.map { records in
            var sum = records[0]
            sum.count = records.reduce(0) { $0 + $1.count }
            sum.latest = [Refusal](records.flatMap(\.latest).sorted { $0.at > $1.at }.prefix(RefusalTally.maxLatest))
            return sum
        }.sorted { ($0.latest.first?.at ?? 0, $0.cause) > ($1.latest.first?.at ?? 0, $1.cause) }
    }
}
