/// A part of a query's result.
package struct ArchivePage: Sendable, Codable {
    package struct Match: Sendable, Codable {
        package var position: ArchivePosition
        /// One JSON object.
        package var json: String
    }

    package struct Statistics: Sendable, Codable {
        package var scannedFrames = 0
        /// Excluded by the index.
        package var skippedFrames = 0
        package var scannedRows = 0
        /// Rows for which the SQL raised an error, such as a path into a payload that is not JSON.
        package var failedRows = 0
        /// The files in the period, and those that have been searched. Nil in a page for which none were listed.
        package var files: Int?
        package var filesDone: Int?
        /// From object storage, without its listings.
        package var fetchedBytes: Int?

        package init() {}

        package static func += (sum: inout Self, more: Self) {
            sum.scannedFrames += more.scannedFrames
            sum.skippedFrames += more.skippedFrames
            sum.scannedRows += more.scannedRows
            sum.failedRows += more.failedRows
            sum.fetchedBytes = (sum.fetchedBytes ?? 0) + (more.fetchedBytes ?? 0)
        }
    }

    /// Bounds a page, unless its first row is larger.
    static let maxBytes = 4 << 20

    package var matches: [Match] = []
    /// All matches up to here have been listed; nil at the end.
    package var next: ArchivePosition?
    /// When following: by node and archive, the last row that has been read.
    package var ends: [ArchivePosition] = []
    /// Nil unless a node has summarised its matches.
    var summary: ArchiveSummary?
    package var statistics = Statistics()
    /// One sentence for each damaged or unreadable file.
    package var damage: [String] = []
    package var warnings: [String] = []
    /// The files that ``damage`` is about.
    package var unreadable: [ArchiveFileName] = []
    /// Files of the search's scope that had been deleted from the node.
    package var moved: [ArchiveFileName] = []

    package init() {}

    /// Merges the pages that several nodes have for the same position.
    package init(merging pages: [ArchivePage], limit: Int, order: ArchiveOrder = .oldest) {
        for page in pages {
            matches += page.matches
            ends += page.ends
            statistics += page.statistics
            damage += page.damage.filter { !damage.contains($0) }
            warnings += page.warnings.filter { !warnings.contains($0) }
        }
        statistics.files = pages.compactMap(\.statistics.files).reduce(0, +)
        statistics.filesDone = pages.compactMap(\.statistics.filesDone).reduce(0, +)
        next = pages.compactMap(\.next).min(by: order.precedes)
        trim(to: limit, order)
    }

    package var hasMaxBytes: Bool { matches.reduce(0) { $0 + $1.json.utf8.count } >= Self.maxBytes }

    /// Adds the page that continues this one.
    package mutating func append(_ later: ArchivePage, _ order: ArchiveOrder) {
        let files = max(statistics.files ?? 0, later.statistics.files ?? 0)
        let unread = (later.statistics.files ?? 0) - (later.statistics.filesDone ?? 0)
        next = nil
        self = ArchivePage(merging: [self, later], limit: .max, order: order)
        statistics.files = files
        statistics.filesDone = files - unread
    }

    /// Sorts the matches, and keeps the first ones up to ``next``, the limit and the page's size.
    mutating func trim(to limit: Int, _ order: ArchiveOrder = .oldest) {
        matches.sort { order.precedes($0.position, $1.position) }
        if let next { matches.removeAll { order.precedes(next, $0.position) } }
        guard limit < .max else { return }
        var bytes = 0
        let kept = matches.prefix(limit).prefix { match in
            defer { bytes += match.json.utf8.count }
            return bytes < Self.maxBytes
        }
        guard kept.count < matches.count else { return }
        next = kept.last?.position
        matches = Array(kept)
    }
}
