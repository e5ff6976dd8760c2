/// Collects what the nodes know of their archives' coverage, of retention and of missing files, for one search. It does no
/// I/O, except for a folder without a node. Times are milliseconds since 1970. [ADR-0052]
package struct SearchCoverage: Sendable {
    /// What a search has made of an archive's bucket.
    package enum Bucket: Sendable {
        /// Files may have gone to another target before.
        case listed(UploadTarget)
        /// The answer reports that as damage.
        case failed
    }

    /// By archive; nothing for a bucket that is not searched.
    package var buckets: [String: Bucket] = [:]
    /// The files on all disks and in all buckets, for ``CoverageRequest/fileFilter``; nil to check no files.
    package var files: [FileEntry]?
    /// The filter that ``files`` were listed for, which for a later page is narrower than that of the search.
    package var listedFilter: ArchiveFilter?
    /// Whether files may be on members that have not answered.
    package var hasSilentNodes = false
    /// Of a folder: why records could not be read.
    package private(set) var problems: [String] = []

    private var running: [NodeReport]
    private let absent: [NodeReport]

    /// - Parameter absent: the last reports of nodes that are down or gone.
    package init(running: [NodeReport], absent: [NodeReport]) {
        self.running = running
        self.absent = absent
    }

    /// For a folder without a node.
    package init(in store: ArchiveStore) throws(ArchiveError) {
        self.init(running: [], absent: [])
        let archives = try CoverageBook.archives(in: store)
        var earlier: [CoverageRecord] = []
        for (name, directory) in archives { earlier += try CoverageBook.records(of: name, in: directory).records }
        files = try store.own.files().map(\.entry)
        var reports: [String: NodeReport] = [:]
        for (name, directory) in archives {
            let (records, problems) = try CoverageBook.records(of: name, in: directory)
            self.problems += problems.map(\.description)
            let state = try ArchiveState(in: directory)
            // The folder of an earlier version has no record, and stands for its nodes itself.
            for node in records.isEmpty ? [""] : records.map(\.node) {
                var report =
                    reports[node] ?? NodeReport(node: node, instance: "", cluster: "", isCore: true, time: .max)
                report.archives[name] = state
                report.coverage =
                    (report.coverage ?? [])
                    + CoverageBook.limited(records.filter { $0.node == node }, toFilesOf: earlier)
                reports[node] = report
            }
        }
        running = reports.count > 1 ? reports.values.filter { !$0.node.isEmpty } : Array(reports.values)
    }

    /// What the archives of the running nodes record at present.
    package func recordings(of archive: String?) -> [ArchiveRecording] {
        ArchiveRecording.all(in: running.flatMap { $0.coverage ?? [] }.filter { archive ?? $0.archive == $0.archive })
    }

    /// Whether the node has a record of archiving at that time, which versions up to 0.3 did not keep.
    package func isRecording(on node: String, at time: Int64) -> Bool {
        (running + absent).filter { $0.node == node }.flatMap { $0.coverage ?? [] }.contains {
            $0.period(at: time)?.period.state == .recording
        }
    }

    package func check(_ filter: ArchiveFilter) -> CoverageCheck {
        let period = CoverageRequest(filter).period
        let nodes = (running.map { ($0, false) } + absent.map { ($0, true) }).compactMap { report, isAbsent in
            let records = records(
                of: report, isAbsent: isAbsent, filter, CoverageRequest(listedFilter ?? filter).period)
            return records.isEmpty
                ? nil : CoverageCheck.Node(report.node, records: records, end: isAbsent ? report.time : nil)
        }
        return CoverageCheck(CoverageRequest(filter).questions, in: period, nodes: nodes)
    }

    /// The archives' backlogs, whatever their rows are.
    package func backlogs(of archive: String?, since time: Int64) -> [CoverageGap] {
        running.flatMap { $0.coverage ?? [] }.filter { archive ?? $0.archive == $0.archive }.flatMap { record in
            record.losses.filter { $0.cause == .queued && $0.until ?? .max > time }.map { loss in
                var gap = loss
                gap.archive = record.archive
                gap.nodes = running.count + absent.count > 1 ? [record.node] : nil
                return gap
            }
        }
    }

    /// The files of a search that the nodes have written, and that are neither on a running node nor among the objects so far.
    package func unlistedFiles(of archive: String, for filter: ArchiveFilter, besides found: [FileEntry])
        -> [UnlistedFiles]
    {
        guard let files else { return [] }
        let series = filter.series ?? .rows
        let offline = Set(absent.flatMap(\.files))
        let present = (files + found).filter {
            $0.name.archive == archive && $0.name.series == series && !offline.contains($0)
        }
        let start = min(max(0, filter.period.earliest), 1 << 48)
        let period = start..<max(start + 1, filter.until ?? .max)
        let records = (running + absent).flatMap { $0.coverage ?? [] }.filter { $0.archive == archive }
        return records.flatMap { record in
            record[series].holes(in: period, among: present.filter { $0.name.node == record.node }).compactMap {
                UnlistedFiles($0, of: record, series)
            }
        }
    }

    /// With retention and missing files among their losses.
    private func records(of report: NodeReport, isAbsent: Bool, _ filter: ArchiveFilter, _ period: Range<Int64>)
        -> [CoverageRecord]
    {
        let known = (report.coverage ?? []).map(boundedByJoin) + (isAbsent ? [] : unstarted(on: report))
        let names = Set(known.map(\.archive) + report.archives.keys).filter { filter.archive ?? $0 == $0 }
        return names.sorted().map { name in
            var record =
                known.first { $0.archive == name }
                ?? CoverageRecord(archive: name, node: report.node, earlier: .unknown, now: 0)
            // The answer names the node that is down.
            if isAbsent { record.losses.removeAll { $0.cause == .queued } }
            record.losses += missingFiles(filter.series ?? .rows, of: record, report, isAbsent: isAbsent, in: period)
            record.losses += deletions(of: record, report, isAbsent: isAbsent)
            return record
        }
    }

    /// A node that joined a cluster with an archive has missed nothing before its data directory existed.
    private func boundedByJoin(_ record: CoverageRecord) -> CoverageRecord {
        guard let created = record.nodeCreatedAt else { return record }
        let isLater = (running + absent).flatMap { $0.coverage ?? [] }.contains {
            $0.archive == record.archive && $0.period(at: created)?.period.state.hasBegun == true
        }
        return isLater ? record.idle(before: created) : record
    }

    /// The archives that other nodes run, and that this one has never been able to start.
    private func unstarted(on report: NodeReport) -> [CoverageRecord] {
        guard let own = report.coverage, report.hasBrokenRules == true else { return [] }
        let others = running.flatMap { $0.coverage ?? [] }.filter { other in
            !own.contains { $0.archive == other.archive } && other.periods.last?.state == .recording
        }
        return Dictionary(grouping: others, by: \.archive).compactMap { archive, records in
            records.compactMap(\.periods.last).max { $0.since < $1.since }.map { period in
                var record = CoverageRecord(archive: archive, node: report.node, earlier: .idle, now: period.since)
                record.enter(.cannotRun, events: period.events, during: period.since...period.since)
                return record
            }
        }
    }

    /// The newest time in the archive's state on the node. Any node may have deleted the copies of one that is down or gone.
    private func latest(_ time: (ArchiveState) -> Int64, of archive: String, _ report: NodeReport, _ isAbsent: Bool)
        -> Int64
    {
        min(
            (isAbsent ? running + [report] : [report]).compactMap { $0.archives[archive].map(time) }.max() ?? 0, 1 << 48
        )
    }

    private func deletions(of record: CoverageRecord, _ report: NodeReport, isAbsent: Bool) -> [CoverageGap] {
        func gap(_ cause: CoverageGap.Cause, _ time: (ArchiveState) -> Int64) -> CoverageGap? {
            let latest = latest(time, of: record.archive, report, isAbsent)
            return latest > 0 ? CoverageGap(cause, since: nil, until: latest + 1) : nil
        }
        var retention = gap(.retention, \.deletedUntil)
        if !record.deletedUntil.isEmpty {
            retention?.detail = record.deletedUntil.keys.sorted().joined(separator: ", ")
        }
        let offloaded: CoverageGap? =
            switch buckets[record.archive] {
            case .listed(let target): gap(.otherBucket) { $0.offloadedUntil(outside: target) }
            case .failed: nil
            case nil: gap(.bucketNotSearched, \.offloadedUntil)
            }
        return [retention, offloaded].compactMap(\.self)
    }

    private func missingFiles(
        _ series: ArchiveSeries, of record: CoverageRecord, _ report: NodeReport, isAbsent: Bool,
        in period: Range<Int64>
    )
        -> [CoverageGap]
    {
        guard let files, !(isAbsent && hasSilentNodes) else { return [] }
        let elsewhere = latest(
            { state in
                guard case .listed(let target) = buckets[record.archive] else { return state.offloadedUntil }
                return state.offloadedUntil(outside: target)
            }, of: record.archive, report, isAbsent)
        let accounted = max(elsewhere, latest(\.deletedUntil, of: record.archive, report, isAbsent))
        let own = files.filter {
            $0.name.archive == record.archive && $0.name.node == record.node && $0.name.series == series
        }
        return record[series].missing(in: period, among: own).filter { $0.since ?? 0 > accounted }.map { gap in
            var gap = gap
            gap.until = gap.until.map { min($0, max(report.time, (gap.since ?? 0) + 1)) }
            return gap
        }
    }
}
