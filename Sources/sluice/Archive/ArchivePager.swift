import Archive
import ArgumentParser
import Buffers
import Control
import History

/// Runs a query page by page. Progress, problems and the summary go to standard error.
struct ArchivePager {
    let search: (ArchiveQuery) throws -> ArchiveResult
    let limit: Int?
    let allowsPartial: Bool
    let zone: LocalZone
    var isJSON = false
    var requiresCoverage = false

    func run(_ first: ArchiveQuery, rows handle: ([String]) throws -> Void) throws {
        var (query, count, statistics) = (first, 0, ArchivePage.Statistics())
        var report = SearchReport(zone: zone, isJSON: isJSON)
        var period: (since: Int64?, until: Int64?)
        let progress = ProgressLine()
        repeat {
            query.limit = min(Window.maxLimit, (limit ?? .max) - count)
            let page = try search(query)
            progress.clear()
            report.add(
                missing: page.missingNodes, gaps: page.gaps, damage: page.damage, warnings: page.warnings,
                coverage: page.coverage)
            let rows = Array(page.rows.prefix((limit ?? .max) - count))
            try handle(rows)
            count += rows.count + (page.omittedRows ?? 0)
            query.cursor = page.cursor
            period = (page.since, page.until)
            statistics += page.statistics
            if let time = page.reached {
                progress.show("at \(zone.text(time)): \(count.counting("row")) found, \(statistics.scannedRows) read")
            }
            if query.follow == true, rows.isEmpty { blockingSleep(seconds: 0.25) }
        } while query.cursor != nil && count < limit ?? .max
        progress.clear()
        report.print(since: period.since, until: period.until)
        report.print(statistics, found: count)
        if let cursor = query.cursor, query.follow != true {
            Problems.print(line: "To continue, add: --cursor \(cursor)")
        }
        try report.requireComplete(unless: allowsPartial)
        if requiresCoverage { try report.requireCoverage() }
    }
}
