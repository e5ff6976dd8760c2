package import Archive
package import Control
package import RuleEngine
import Sinks

package enum ArchiveOperations {
    package struct Search: ControlMessage {
        package var filter: ArchiveFilter
        package var limit: Int
        package var after: ArchivePosition?
        /// Set when following.
        package var ends: [ArchivePosition]?
        /// Nil for the oldest row first.
        package var order: ArchiveOrder?
        /// Set for an ``ArchiveSummary``.
        var breaks: [ArchivePosition]?
        /// By node; nil for each node's own files.
        var scopes: [String: SearchScope]?

        /// For a folder without a node.
        package func run(in store: ArchiveStore, resources: RuleResources) throws -> ArchivePages {
            try ArchiveOperations.check(filter.archive, in: store)
            let sources = SearchSources(store, resources: resources)
            return try ArchivePages(run(sources, hidesPayloads: false), in: store, filter)
        }

        fileprivate func run(_ sources: SearchSources, hidesPayloads: Bool) throws -> ArchivePage {
            guard (1...Window.maxLimit).contains(limit) else {
                throw ControlError(.invalid, "limit must be from 1 to \(Window.maxLimit)")
            }
            if let breaks, filter.series != .trace {
                // With breaks, the node has just covered the period in a second, and must reach its end again.
                return try ArchiveSummary.page(
                    sources, filter, after: after, limit: breaks.isEmpty ? limit : .max, breaks: breaks,
                    hidesPayloads: hidesPayloads, budget: .seconds(breaks.isEmpty ? 1 : 5))
            }
            let search = ArchiveSearch(sources, filter, hidesPayloads: hidesPayloads)
            return try ends.map { try search.follow(after: $0, limit: limit) }
                ?? search.page(after: after, limit: limit, order: order ?? .oldest)
        }
    }

    package struct Name: ControlMessage {
        /// Nil for all archives.
        package var archive: String?

        package init(archive: String? = nil) {
            self.archive = archive
        }
    }
    package struct Rotated: ControlMessage {
        /// The archives that had an open file.
        package var finished: [String]
    }

    static let all: [any AnyControlOperation] = [
        query, packedQuery, PastRequests.search, searchHere, ArchiveInventory.here, rotate, ArchiveTrial.run,
    ]

    /// A caller who may not see payloads gets rows without them, and may not use SQL.
    package static let query = ControlOperation<ArchiveQuery, ArchiveResult>.query("archive.query") {
        plane, caller, query in
        try query.answer(
            now: plane.node.runtime.read().wall, resources: plane.resources(for: caller),
            ClusterSearch(plane: plane, caller: caller).page)
    }.unredacted

    package static let packedQuery = ControlOperation<ArchiveQuery, PackedResult>.query("archive.query-packed") {
        PackedResult(try query.body($0, $1, $2))
    }.unredacted

    static let searchHere = ControlOperation<Search, ArchivePage>.query("archive.search-here") {
        plane, caller, request in
        try checkAccess(to: request.filter, caller)
        if request.scopes == nil, request.after == nil, request.ends == nil { plane.archive.awaitQueuedRows() }
        return try plane.archive.search(request.scopes.map { $0[plane.nodeName] ?? SearchScope() }) {
            try request.run($0, hidesPayloads: !caller.seesPayloads)
        }
    }.unredacted.slow

    static func checkAccess(to filter: ArchiveFilter, _ caller: Caller) throws(ControlError) {
        if filter.condition != nil || filter.selection != nil { try Permission.administer.check(caller) }
        // The record of an invalid message has member names of its payload.
        if filter.series == .trace, filter.outcomes == nil { try Permission.administer.check(caller) }
    }

    /// - Throws: if the folder has no archive of that name.
    static func check(_ archive: String?, in store: ArchiveStore) throws {
        guard archive != nil else { return }
        try ArchiveInventory.check(archive, among: Set(store.own.files().map(\.file.name.archive)))
    }

    /// Returns when the files are compressed.
    package static let rotate = ControlOperation<Name, Rotated>.change("archive.rotate", audit: { $0.archive ?? "" }) {
        plane, _, name in
        let sinks = plane.archive.sinks.map(\.archive).filter { (name.archive ?? $0.settings.name) == $0.settings.name }
        guard !sinks.isEmpty else {
            throw ControlError(
                .notFound, "no such archive is running\nNext: write `archive: {flow: {}}` into a rule file")
        }
        plane.archive.awaitQueuedRows()
        return Rotated(finished: try sinks.filter { try $0.finishOpenFile() }.map(\.settings.name))
    }
}
