/// What one node has in its archives. Cores store the last report of each node, so that they can tell what is missing when
/// it is down or gone. Times are milliseconds since 1970.
package struct NodeReport: Sendable, Codable {
    package var node: String
    /// Tells the data directories of one node name apart.
    package var instance: String
    package var cluster: String
    package var isCore: Bool
    /// When it was made.
    package var time: Int64
    /// The node's rows up to this time are in the listed files.
    package var completeUntil: Int64
    /// It has written its last row, and is stopping or has left.
    package var isFinal = false
    /// It does not count as a holder of files, and takes no copies.
    package var isLeaving = false
    /// Set by the core that stores it: when the node stopped being a member.
    package var endedAt: Int64?
    /// For archives without `copies`, by the cores that the node knows. Nil in a report that version 0.3 has stored.
    package var defaultCopies: Int?
    package var archives: [String: ArchiveState] = [:]
    /// Nil from a version without coverage records.
    package var coverage: [CoverageRecord]?
    /// Whether some of its rules or actions cannot run on it, which may be an archive's.
    package var hasBrokenRules: Bool?
    package var unfinished: [FileEntry] = []
    /// Nil on the way to a node that has the list with this ``digest``.
    package var finished: [FileEntry]?
    package var digest = ""

    package init(node: String, instance: String, cluster: String, isCore: Bool, time: Int64) {
        self.node = node
        self.instance = instance
        self.cluster = cluster
        self.isCore = isCore
        self.time = time
        completeUntil = time
    }

    package var files: [FileEntry] { (finished ?? []) + unfinished }

    package mutating func setFiles(_ files: [FileEntry]) {
        let complete = files.filter { $0.form == .finished }
        unfinished = files.filter { $0.form != .finished }
        finished = complete
        digest = "\(complete.hashValue)"
    }

    /// With only the files that a search may need.
    package func limited(to filter: ArchiveFilter) -> NodeReport {
        var report = self
        report.finished = finished?.filter(filter.mayMatch)
        report.unfinished = unfinished.filter(filter.mayMatch)
        return report
    }
}
