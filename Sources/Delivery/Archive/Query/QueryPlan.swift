/// A period in which some of a node's rows may be missing from an answer. Times are milliseconds since 1970.
package struct ArchiveGap: Sendable, Codable, Hashable {
    package enum Cause: String, Sendable, Codable, CaseIterable {
        /// No node that answered has these files.
        case noCopy = "no_copy"
        /// The node went down without handing over its last rows.
        case notHandedOver = "not_handed_over"
    }

    package let node: String
    package let cause: Cause
    package let since: Int64
    /// Nil while the node is a member that does not answer.
    package let until: Int64?
}

/// Gives each file of a query to one node that has it, so that each row is found once, and finds what no node has. It does
/// no I/O. [ADR-0038]
package struct QueryPlan {
    /// A place from which a file can be read.
    package struct Source: Hashable, Sendable {
        let name: ArchiveFileName
        let node: String

        package init(_ name: ArchiveFileName, on node: String) {
            self.name = name
            self.node = node
        }
    }

    private struct Option {
        let entry: FileEntry
        let node: String
        let isObject: Bool
        /// The highest is read: the most rows, then a disk before a bucket, then the file's own node.
        let merit: (Int, Int, Int)
    }

    /// By node.
    package private(set) var scopes: [String: SearchScope] = [:]
    package private(set) var gaps: [ArchiveGap] = []
    private var options: [ArchiveFileName: [Option]] = [:]
    private var chosen: [ArchiveFileName: FileEntry] = [:]

    /// - Parameters:
    ///   - reports: of the nodes that have answered.
    ///   - objects: the files in buckets. Their own nodes read them, and `reader` those of the other nodes.
    ///   - avoided: has failed, and is used only if there is no other.
    package init(reports: [NodeReport], objects: [FileEntry], reader: String, avoided: Set<Source> = []) {
        let nodes = Set(reports.map(\.node))
        func add(_ entry: FileEntry, _ node: String, isObject: Bool) {
            let isAvoided = !avoided.isEmpty && avoided.contains(Source(entry.name, on: isObject ? "" : node))
            // An open file may have grown since its node has listed it.
            let version = entry.form == .open ? .max - 2 : entry.version
            let place = isObject ? 0 : entry.isCopy ? 1 : 2
            options[entry.name, default: []].append(
                Option(entry: entry, node: node, isObject: isObject, merit: (isAvoided ? 0 : 1, version, place)))
        }
        for report in reports { for entry in report.files { add(entry, report.node, isObject: false) } }
        for entry in objects { add(entry, nodes.contains(entry.name.node) ? entry.name.node : reader, isObject: true) }
        for (name, options) in options {
            guard let best = options.max(by: { $0.merit < $1.merit }) else { continue }
            chosen[name] = best.entry
            if best.isObject {
                scopes[best.node, default: SearchScope()].objects.append(best.entry)
            } else {
                scopes[best.node, default: SearchScope()].files.append(name)
            }
        }
    }

    /// Where the node was to read the file, if it can be read elsewhere too.
    package func replaceableSource(of name: ArchiveFileName, on node: String) -> Source? {
        guard options[name]?.count ?? 0 > 1 else { return nil }
        return Source(name, on: scopes[node]?.files.contains(name) == true ? node : "")
    }

    /// Adds what is missing of the nodes that have not answered.
    /// - Parameters:
    ///   - absent: their last reports, limited to the filter.
    ///   - isDeleted: whether retention accounts for missing rows of that time. Only the retention of `owner` counts, if
    ///     there is one.
    package mutating func findGaps(
        of absent: [NodeReport], in filter: ArchiveFilter,
        isDeleted: (_ archive: String, _ node: String, Int64, _ owner: NodeReport?) -> Bool
    ) {
        var uncopied: [FileEntry] = []
        var tails: [ArchiveGap] = []
        for report in absent {
            var since = report.completeUntil
            for entry in report.files where isMissing(entry) {
                let owner = report.endedAt == nil && !entry.isCopy ? report : nil
                guard !isDeleted(entry.name.archive, entry.name.node, entry.latest, owner) else { continue }
                if let start = startOfTail(entry, in: report) {
                    since = min(since, start)
                } else {
                    uncopied.append(entry)
                }
            }
            let archives = report.archives.keys.filter { (filter.archive ?? $0) == $0 }
            let end = report.endedAt
            guard !report.isFinal,
                end.map({ time in archives.contains { !isDeleted($0, report.node, time, nil) } }) ?? true
            else { continue }
            tails.append(ArchiveGap(node: report.node, cause: .notHandedOver, since: since, until: end))
        }
        for (node, files) in Dictionary(grouping: uncopied, by: \.name.node).sorted(by: { $0.key < $1.key }) {
            let until = files.map(\.latest).max() ?? 0
            add(ArchiveGap(node: node, cause: .noCopy, since: files.map(\.earliest).min() ?? 0, until: until), filter)
        }
        for gap in tails { add(gap, filter) }
    }

    private func isMissing(_ entry: FileEntry) -> Bool {
        entry.version > 0 && chosen[entry.name].map { $0.form == .partial && $0.version < entry.version } ?? true
    }

    /// From when on rows may be missing of a file that was being copied when its node crashed; nil for any other file.
    private func startOfTail(_ entry: FileEntry, in report: NodeReport) -> Int64? {
        guard !report.isFinal, !entry.isCopy else { return nil }
        guard let copy = chosen[entry.name] else {
            return entry.form == .open && report.archives[entry.name.archive]?.copies != 1 ? entry.earliest : nil
        }
        // A copy that lacks less than a chunk was complete when the round of its last write began.
        let isClose = entry.form != .finished && entry.length - copy.length <= CopyChunk.targetBytes
        return isClose ? max(entry.earliest, copy.latest - (report.time - report.completeUntil) - 2000) : entry.earliest
    }

    private mutating func add(_ gap: ArchiveGap, _ filter: ArchiveFilter) {
        if filter.overlaps(gap.since, gap.until ?? .max) { gaps.append(gap) }
    }
}
