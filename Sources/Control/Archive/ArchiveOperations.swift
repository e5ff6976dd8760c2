package import Archive
import Broker
import Buffers
import ConfigSchema
import RuleEngine
import Sinks

/// A search of the archive. All conditions must hold.
package struct ArchiveQuery: ControlMessage {
    /// The archive's name; nil for all.
    package var archive: String?
    /// A duration before the present such as `2h`, a date, or an RFC 3339 time. `until` is not included.
    package var since: String?
    package var until: String?
    package var client: String?
    package var topic: String?
    package var events: [String]?
    package var id: String?
    /// A part of the payload, topic or client id.
    package var text: String?
    package var `where`: String?
    package var select: String?
    /// Nil means the cursor's order, or else the oldest row first.
    package var order: ArchiveOrder?
    /// Of one page.
    package var limit: Int?
    package var cursor: String?
    /// Whether to list rows in the order in which they were written, with a cursor that never ends.
    package var follow: Bool?

    package init() {}

    package func filter() throws(ControlError) -> ArchiveFilter {
        var filter = ArchiveFilter()
        (filter.archive, filter.client, filter.topic, filter.id, filter.condition, filter.selection) = (
            archive, client, topic, id, self.where, select
        )
        filter.text = text
        filter.since = try since.map { text throws(ControlError) in try PastTime.milliseconds(text, of: "since") }
        filter.until = try until.map { text throws(ControlError) in try PastTime.milliseconds(text, of: "until") }
        filter.events = try events?.map { name throws(ControlError) in
            let names = EventName.allCases.map(\.rawValue)
            guard let event = names.first(where: { $0 == name || $0.replacing(".", with: "_") == name }) else {
                throw ControlError(
                    .invalid, "there is no event \"\(name)\"; there are \(names.joined(separator: ", "))")
            }
            return event
        }
        do { try ArchiveSearch.check(filter) } catch { throw ControlError(.invalid, error.description) }
        return filter
    }

    /// Runs one page.
    /// - Parameter search: returns the pages of the nodes that answered, and the names of the others.
    package func run(_ search: (ArchiveOperations.Search) throws -> (pages: [ArchivePage], missing: [String])) throws
        -> ArchiveResult
    {
        guard (1...Window.maxLimit).contains(limit ?? 1) else {
            throw ControlError(.invalid, "a page has 1 to \(Window.maxLimit) rows")
        }
        var request = ArchiveOperations.Search(filter: try filter(), limit: limit ?? 100)
        if follow == true { request.filter.since = request.filter.since ?? WallClock.microseconds / 1000 }
        var position =
            try cursor.map(Cursor.init)
            ?? Cursor(since: request.filter.since, until: request.filter.until, order: order)
        request.order = try checkedOrder(position)
        (request.filter.since, request.filter.until, request.after) = (position.since, position.until, position.after)
        if follow == true { request.ends = position.ends ?? [] }
        let (pages, missing) = try search(request)
        var page = ArchivePage(
            merging: pages, limit: follow == true ? .max : request.limit, order: request.order ?? .oldest)
        if follow != true { position.countFiles(&page.statistics) }
        position.after = page.next
        position.ends = request.ends.map {
            $0.filter { old in !page.ends.contains { $0.node == old.node && $0.archive == old.archive } } + page.ends
        }
        return ArchiveResult(
            rows: page.matches.map(\.json), cursor: page.next != nil || follow == true ? try position.text() : nil,
            reached: page.next?.time, statistics: page.statistics, damage: page.damage, warnings: page.warnings,
            missingNodes: missing)
    }

    private func checkedOrder(_ position: Cursor) throws(ControlError) -> ArchiveOrder {
        let active = position.order ?? .oldest
        guard order ?? active == active else {
            throw ControlError(.invalid, "the cursor is of a query that lists the \(active.rawValue) row first")
        }
        guard follow != true || active == .oldest else {
            throw ControlError(.invalid, "follow lists rows as they are written, so not the newest first")
        }
        return active
    }

    /// It fixes the period, so that `2h` does not move between pages.
    struct Cursor: ControlMessage {
        var since: Int64?
        var until: Int64?
        var after: ArchivePosition?
        var ends: [ArchivePosition]?
        var order: ArchiveOrder?
        var files: UInt32?
        var filesDone: UInt32?

        /// A page counts only the files from its start on; this makes the counts those of all pages so far.
        mutating func countFiles(_ statistics: inout ArchivePage.Statistics) {
            let (found, done) = (statistics.files ?? 0, statistics.filesDone ?? 0)
            let total = max(Int(files ?? 0), found)
            let allDone = min(total, max(Int(filesDone ?? 0), total - (found - done)))
            (statistics.files, statistics.filesDone) = (total, allDone)
            (files, filesDone) = (UInt32(clamping: total), UInt32(clamping: allDone))
        }

        func text() throws(ControlError) -> String { try CursorText.encode(self) }
    }
}

extension ArchiveQuery.Cursor {
    init(_ text: String) throws(ControlError) {
        guard let cursor = CursorText.decode(Self.self, from: text) else {
            throw ControlError(.invalid, "the cursor is not one of an archive query")
        }
        self = cursor
    }
}

package struct ArchiveResult: ControlMessage {
    /// One JSON text per row, by time. A page may be empty and still have a cursor.
    package var rows: [String]
    /// For the next page; nil at the end.
    package var cursor: String?
    /// The time up to which the search has come, in milliseconds since 1970.
    package var reached: Int64?
    package var statistics: ArchivePage.Statistics
    /// One sentence for each damaged file.
    package var damage: [String]
    package var warnings: [String]
    package var missingNodes: [String]
}

package enum ArchiveOperations {
    package struct Search: ControlMessage {
        package var filter: ArchiveFilter
        package var limit: Int
        package var after: ArchivePosition?
        /// Set when following.
        package var ends: [ArchivePosition]?
        /// Nil for the oldest row first.
        package var order: ArchiveOrder?

        package func run(in directory: String, cache: IndexCache, hidesPayloads: Bool = false) throws(ControlError)
            -> ArchivePage
        {
            guard (1...Window.maxLimit).contains(limit) else {
                throw ControlError(.invalid, "a page has 1 to \(Window.maxLimit) rows")
            }
            let search = ArchiveSearch(directory, filter, cache: cache, hidesPayloads: hidesPayloads)
            do {
                return try ends.map { try search.follow(after: $0, limit: limit) }
                    ?? search.page(after: after, limit: limit, order: order ?? .oldest)
            } catch {
                throw ControlError(.rejected, "\(error)")
            }
        }
    }

    /// Times are milliseconds since 1970. An open file has neither `rows` nor `earliest`.
    package struct File: ControlMessage {
        package var archive: String
        package var node: String
        package var path: String
        package var finished: Bool
        package var bytes: Int
        package var rows: Int?
        package var earliest: Int64?
        package var latest: Int64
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

    static let all: [any AnyControlOperation] = [query, searchHere, files, rotate, ArchiveTrial.run]

    /// A caller who may not see payloads gets rows without them, and may not use SQL.
    package static let query = ControlOperation<ArchiveQuery, ArchiveResult>.query("archive.query") {
        plane, caller, query in
        try query.run { try search($0, plane, caller) }
    }.unredacted

    static func search(_ request: Search, _ plane: ControlPlane, _ caller: Caller) throws -> (
        pages: [ArchivePage], missing: [String]
    ) {
        let gathered = try plane.gather(searchHere, request, as: caller).requiringAnswer()
        // A node of an earlier version ignores these options, so its answer does not count.
        let usesNewOptions = request.order == .newest || request.filter.text != nil
        let outdated = gathered.answers.filter { usesNewOptions && $0.value.statistics.files == nil }.map(\.node)
        return (gathered.answers.filter { !outdated.contains($0.node) }.map(\.value), gathered.missingNodes + outdated)
    }

    static let searchHere = ControlOperation<Search, ArchivePage>.query("archive.search-here") {
        plane, caller, request in
        if request.filter.condition != nil || request.filter.selection != nil {
            try Permission.administer.check(caller)
        }
        if request.after == nil, request.ends == nil { plane.archive.awaitQueuedRows() }
        return try plane.archive.search(request, hidesPayloads: !caller.seesPayloads)
    }.unredacted.slow

    package static let files = ControlOperation<Name, [File]>.query("archive.files") { plane, _, name in
        try files(in: plane.archive.directory, name)
    }

    package static func files(in directory: String, _ name: Name) throws(ControlError) -> [File] {
        do {
            return try ArchiveSummary.all(in: directory).filter { (name.archive ?? $0.file.archive) == $0.file.archive }
                .map {
                    File(
                        archive: $0.file.archive, node: $0.file.node, path: $0.file.path, finished: $0.file.isFinished,
                        bytes: $0.bytes, rows: $0.rows,
                        earliest: $0.earliest, latest: $0.latest)
                }
        } catch { throw ControlError(.rejected, error.description) }
    }

    /// Returns when the files are compressed.
    package static let rotate = ControlOperation<Name, Rotated>.change("archive.rotate", audit: { $0.archive ?? "" }) {
        plane, _, name in
        let sinks = plane.archive.sinks.map(\.archive).filter { (name.archive ?? $0.name) == $0.name }
        guard !sinks.isEmpty else {
            throw ControlError(
                .notFound, "no such archive is running\nNext: write `archive: {flow: {}}` into a rule file")
        }
        plane.archive.awaitQueuedRows()
        return Rotated(finished: try sinks.filter { try $0.finishOpenFile() }.map(\.name))
    }
}
