import Control

/// The time for which a backfill has all messages. Milliseconds since 1970.
struct BackfillPeriod: ControlMessage {
    /// A time of which the archive may lack rows.
    struct Hole: ControlMessage, Equatable {
        /// `min` for the time before the archive's first row.
        var since: Int64
        var until: Int64
    }

    enum Verdict { case whole, outside, cutAtStart, cutAtEnd, incomplete }

    /// Nil for the beginning of the archive.
    var since: Int64?
    /// Not included.
    var until: Int64
    /// When the archives began. No timer runs before that.
    var began: Int64?
    /// In order, and apart from each other.
    private(set) var holes: [Hole] = []

    /// - Parameter time: the rows before it have been read, so nothing can take them away.
    mutating func add(_ found: [Hole], from time: Int64) {
        let all = holes + found.map { Hole(since: max($0.since, time), until: $0.until) }.filter { $0.since < $0.until }
        holes = all.sorted { $0.since < $1.since }.reduce(into: []) { merged, hole in
            guard let last = merged.last, hole.since <= last.until else { return merged.append(hole) }
            merged[merged.count - 1].until = max(last.until, hole.until)
        }
    }

    /// The holes within the period. The time before the archive's first row counts only if that is all of it.
    var gaps: [Hole] {
        holes.filter { $0.until > since ?? .min && $0.since < until && ($0.since != .min || $0.until >= until) }
    }

    /// The first hole that ends after this time.
    func hole(after time: Int64) -> Hole? { holes.first { $0.until > time } }

    /// - Parameters:
    ///   - lead: for how long before its start a message would have changed it, as in a session.
    ///   - grace: for how long after its end the window takes messages.
    func verdict(on window: Range<Int64>, lead: Int64, grace: Int64) -> Verdict {
        guard window.upperBound > since ?? .min, window.lowerBound < until else { return .outside }
        guard window.lowerBound >= since ?? .min else { return .cutAtStart }
        guard window.upperBound <= until else { return .cutAtEnd }
        guard let hole = hole(after: window.lowerBound - lead), hole.since < window.upperBound + grace else {
            return .whole
        }
        return hole.since == .min && hole.until < window.upperBound ? .cutAtStart : .incomplete
    }
}
