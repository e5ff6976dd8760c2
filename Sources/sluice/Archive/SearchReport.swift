import Archive
import ArgumentParser
import Control

/// Tells on standard error what a search has covered and what its answer lacks, each thing once.
struct SearchReport {
    private let zone: LocalZone
    private var reported: Set<String> = []
    private var gaps: [ArchiveGap] = []
    private var isComplete = true
    private var coverage: CoverageReport

    init(zone: LocalZone, isJSON: Bool = false) {
        self.zone = zone
        coverage = CoverageReport(zone: zone, isJSON: isJSON)
    }

    func print(since: Int64?, until: Int64?) {
        let start = since.map { zone.text(max(0, $0)) } ?? "the first row"
        Problems.print(line: "Period: from \(start) to \(until.map { zone.text(max(0, $0)) } ?? "the present").")
    }

    mutating func add(
        missing: [String], gaps found: [ArchiveGap], damage: [String], warnings: [String] = [],
        coverage unrecorded: [CoverageGap]? = nil
    ) {
        let warnings = warnings.filter { warning in unrecorded?.contains { $0.message == warning } != true }
        defer { coverage.add(unrecorded ?? []) }
        // Later pages see less of the same gap.
        gaps += found.filter { gap in !gaps.contains { $0.node == gap.node && $0.cause == gap.cause } }
        let lines = ArchiveGap.sentences(missing: missing, gaps: gaps) { zone.text(max(0, $0)) } + damage + warnings
        for line in lines where reported.insert(line).inserted { Problems.print(line: line) }
        isComplete = isComplete && missing.isEmpty && damage.isEmpty
    }

    func print(_ statistics: ArchivePage.Statistics, found count: Int) {
        let failed = statistics.failedRows > 0 ? ", \(statistics.failedRows) failed in the SQL" : ""
        let fetched = statistics.fetchedBytes.flatMap { $0 > 0 ? " From object storage: \($0) bytes." : nil } ?? ""
        Problems.print(
            line: "Rows: \(count) found, \(statistics.scannedRows) read\(failed). "
                + "Frames: \(statistics.scannedFrames) read, \(statistics.skippedFrames) skipped.\(fetched)")
    }

    func print(_ recordings: [ArchiveRecording]) { coverage.print(recordings) }

    func requireCoverage() throws(ExitCode) {
        guard coverage.gaps.isEmpty else { throw ExitCode(1) }
    }

    func requireComplete(unless allowsPartial: Bool = false) throws(ExitCode) {
        guard isComplete || allowsPartial else { throw ExitCode(1) }
    }
}
