import Archive
import Buffers
import ConfigSchema
import Control
import Sinks

/// What the nodes and the buckets have for one query, and what an answer from that lacks. [ADR-0038]
struct ArchiveInventory {
    struct Request: ControlMessage {
        var filter: ArchiveFilter
        /// Whether to wait for the rows that are being written.
        var settles: Bool
        /// Whether to look for files that somebody has deleted.
        var checksFiles: Bool?
        /// Whether to look for matching messages that wait for their delay.
        var findsDelayed: Bool?
    }

    struct Part: ControlMessage {
        var own: NodeReport
        /// The last reports of nodes that are down or gone.
        var absent: [NodeReport]
        var linked: [String]
        /// All that run or have files.
        var archives: [String]
        /// With `checksFiles`: the files of these reports that lie just outside the filter.
        var nearby: [FileEntry]?
        /// With `findsDelayed`.
        var delayed: DelayedMatches?
    }

    static let here = ControlOperation<Request, Part>.query("archive.inventory") { plane, _, request in
        // Before the rows, so that a message that becomes due is either reported or found.
        let delayed = request.findsDelayed == true ? DelayedMatches(request.filter, on: plane.node) : nil
        let isBehind = request.settles && !plane.archive.awaitQueuedRows()
        let own = try plane.archive.report(plane.archiveCopier?.identity, isBehind: isBehind)
        let absent = plane.archiveCopier?.absent ?? []
        let names =
            own.files.map(\.name.archive) + own.archives.keys + (own.coverage ?? []).map(\.archive)
            + plane.archive.sinks.map(\.archive.settings.name)
        let wider = CoverageRequest(request.filter).fileFilter
        return Part(
            own: own.limited(to: request.filter),
            absent: absent.map { $0.limited(to: request.filter) },
            linked: Array((plane.cluster?.alive ?? [:]).keys), archives: Array(Set(names)),
            nearby: request.checksFiles == true
                ? ([own] + absent).flatMap(\.files).filter { wider.mayMatch($0) && !request.filter.mayMatch($0) } : nil,
            delayed: delayed)
    }.unredacted.with(peerTimeout: .seconds(10))

    let filter: ArchiveFilter
    let reports: [NodeReport]
    private(set) var objects: [FileEntry] = []
    /// Has the warnings and the damage that planning has found.
    private(set) var notes = ArchivePage()
    private(set) var coverage: SearchCoverage
    /// What no archive's record can tell: that there is no archive, or that messages are delayed.
    private(set) var unarchived: [CoverageGap] = []
    /// The last reports of nodes that are down or gone.
    let absent: [NodeReport]
    /// The members that have not answered.
    let silent: [String]
    /// Milliseconds since 1970.
    private let now: Int64
    private let linked: Set<String>
    private let settings: [String: ArchiveSink.Settings]
    /// The archives whose buckets have answered.
    private var listed: Set<String> = []

    /// - Parameters:
    ///   - excluded: members that are not asked.
    ///   - listsObjects: false to leave out the buckets.
    init(
        _ request: Request, _ plane: ControlPlane, _ caller: Caller, excluding excluded: Set<String>, listsObjects: Bool
    ) throws {
        filter = request.filter
        now = plane.node.runtime.read().wall
        let members = plane.members
        let parts = try plane.gather(Self.here, request, as: caller, on: members.filter { !excluded.contains($0) })
            .requiringAnswer().values
        let reports = parts.map(\.own)
        self.reports = reports
        silent = members.filter { member in !reports.contains { $0.node == member } }
        linked = Set(parts.flatMap(\.linked))
        absent = Dictionary(grouping: parts.flatMap(\.absent), by: \.instance).values
            .compactMap { $0.max { $0.time < $1.time } }
            .filter { stored in !reports.contains { $0.instance == stored.instance } }.sorted { $0.node < $1.node }
        settings = Dictionary(plane.archive.sinks.map { ($0.archive.settings.name, $0.archive.settings) }) { $1 }
        coverage = SearchCoverage(running: reports, absent: absent)
        coverage.hasSilentNodes = !silent.isEmpty
        if request.checksFiles == true {
            coverage.files = (reports + absent).flatMap(\.files) + parts.flatMap { $0.nearby ?? [] }
            coverage.listedFilter = filter
        }
        let known = Set(parts.flatMap(\.archives) + absent.flatMap(\.archives.keys))
        if silent.isEmpty { try Self.check(filter.archive, among: known) }
        if known.isEmpty, silent.isEmpty {
            unarchived = [CoverageGap(.noArchive, since: nil, until: nil)]
        } else if let gap = DelayedMatches.gap(of: parts.compactMap(\.delayed)) {
            unarchived = [gap]
        }
        for archive in known.sorted() where listsObjects && (filter.archive ?? archive) == archive {
            listObjects(of: archive, plane)
        }
    }

    /// - Throws: if no node has an archive, or files of one.
    static func requireArchive(_ plane: ControlPlane, _ caller: Caller) throws {
        guard plane.archive.sinks.isEmpty else { return }
        let request = Request(filter: ArchiveFilter(), settles: false)
        let inventory = try ArchiveInventory(request, plane, caller, excluding: [], listsObjects: false)
        guard inventory.unarchived.contains(where: { $0.cause == .noArchive }) else { return }
        throw ControlError(.notFound, "there is no archive\nNext: write `archive: {flow: {}}` into a rule file")
    }

    /// - Throws: if an archive is named, and no node has it or its files.
    static func require(_ archive: String?, _ plane: ControlPlane, _ caller: Caller) throws(ControlError) {
        guard let archive, !plane.archive.sinks.contains(where: { $0.archive.settings.name == archive }) else { return }
        var filter = ArchiveFilter()
        filter.archive = archive
        let request = Request(filter: filter, settles: false)
        do { _ = try ArchiveInventory(request, plane, caller, excluding: [], listsObjects: false) } catch {
            throw ControlError(error)
        }
    }

    static func check(_ archive: String?, among known: Set<String>) throws(ControlError) {
        guard let archive, !known.contains(archive) else { return }
        let next =
            didYouMean(archive, known.sorted()).map { "did you mean \"\($0)\"?" }
            ?? (known.isEmpty
                ? "write `archive: {flow: {}}` into a rule file"
                : "the archives are \(known.sorted().joined(separator: ", "))")
        throw ControlError(.notFound, "there is no archive \"\(archive)\"\nNext: \(next)")
    }

    /// - Returns: the plan, and the nodes whose rows are or may be missing from it.
    func plan(reader: String, avoiding avoided: Set<QueryPlan.Source>) -> (plan: QueryPlan, missing: [String]) {
        var plan = QueryPlan(reports: reports, objects: objects, reader: reader, avoided: avoided)
        plan.findGaps(of: absent, in: filter, isDeleted: isDeleted)
        let unknown = silent.filter { node in
            linked.contains(node) || !absent.contains { $0.node == node && $0.endedAt == nil }
        }
        // Nothing can bring back the last seconds of a former member, so they do not make every later answer fail.
        let lacking = plan.gaps.filter { $0.cause == .noCopy || $0.until == nil }.map(\.node)
        return (plan, Set(unknown + lacking).sorted())
    }

    // MARK: Retention and buckets

    private func latest(_ time: (ArchiveState) -> Int64, of archive: String, on node: String? = nil) -> Int64 {
        (reports + absent).filter { (node ?? $0.node) == $0.node }.compactMap { $0.archives[archive].map(time) }.max()
            ?? 0
    }

    private func isDeleted(_ archive: String, _ node: String, _ time: Int64, owner: NodeReport?) -> Bool {
        func latest(_ time: (ArchiveState) -> Int64, of archive: String, on node: String? = nil) -> Int64 {
            owner.map { $0.archives[archive].map(time) ?? 0 } ?? self.latest(time, of: archive, on: node)
        }
        return time <= max(latest(\.deletedUntil, of: archive), latest(\.expiredUntil, of: archive, on: node))
            || listed.contains(archive) && time <= latest(\.offloadedUntil, of: archive)
            || settings[archive].map {
                $0.upload == nil && $0.retention.isExpired(time, now: now)
            } == true
    }

    /// The files that a node which is down has written, unless retention has deleted them since.
    func remainingFiles(of report: NodeReport) -> [FileEntry] {
        report.files.filter { !$0.isCopy && !isDeleted($0.name.archive, $0.name.node, $0.latest, owner: report) }
    }

    /// Whether the query reaches back to that time.
    private func reaches(_ time: Int64) -> Bool { time > 0 && time >= filter.publishedAt ?? filter.since ?? .min }

    private mutating func add(_ found: [FileEntry]) {
        objects += found.filter(filter.mayMatch)
        coverage.files? += found
    }

    private mutating func listObjects(of archive: String, _ plane: ControlPlane) {
        guard let target = settings[archive]?.upload else { return }
        let token = reports.map { "\($0.instance) \($0.archives[archive]?.offloads ?? 0)" }.hashValue
        let wanted = coverage.files == nil ? filter : CoverageRequest(filter).fileFilter
        do throws(ArchiveError) {
            let found = try plane.archive.objects(of: archive, in: target, for: wanted, token: token)
            add(found)
            let unlisted = try plane.archive.unlistedObjects(of: archive, in: target, for: filter, coverage)
            if !unlisted.isEmpty { add(Array(Set(unlisted).subtracting(found))) }
            coverage.buckets[archive] = .listed(target)
            listed.insert(archive)
        } catch {
            coverage.buckets[archive] = .failed
            let sentence = "the uploaded files of \(archive) cannot be listed: \(error)"
            // Otherwise the nodes still have all that they have uploaded of the period.
            if reaches(latest(\.offloadedUntil, of: archive)) {
                notes.damage.append(sentence)
            } else {
                notes.warnings.append(sentence)
            }
        }
    }
}
