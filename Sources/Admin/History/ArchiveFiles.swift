package import Archive
package import Control

/// Lists the archives' files of rows.
package enum ArchiveFiles {
    /// Times are milliseconds since 1970. An open file has neither `rows` nor `earliest`.
    package struct File: ControlMessage {
        package var archive: String
        /// The node that wrote it.
        package var node: String
        /// On the first of its holders, or in the bucket.
        package var path: String
        package var finished: Bool
        package var bytes: Int
        package var rows: Int?
        package var earliest: Int64?
        package var latest: Int64
        /// The nodes that have it; of an open file, also a part of it.
        package var holders: [String] = []
        /// Whether a bucket has it.
        package var uploaded: Bool?
        /// The same on all nodes.
        var name: String?

        init(_ entry: FileEntry, path: String, holder: String?) {
            archive = entry.name.archive
            node = entry.name.node
            self.path = path
            finished = entry.form == .finished
            bytes = entry.bytes
            rows = entry.rows
            earliest = entry.rows == nil ? nil : entry.earliest
            latest = entry.latest
            holders = holder.map { [$0] } ?? []
            uploaded = entry.isUploaded
            name = entry.name.description
        }
    }

    package struct Request: ControlMessage {
        /// Nil for all archives.
        var archive: String?
        /// Whether to add the other nodes' files that the node holds.
        var copies: Bool?

        package init(archive: String? = nil, copies: Bool? = nil) {
            self.archive = archive
            self.copies = copies
        }
    }

    package struct List: ControlMessage {
        /// Each once.
        package var files: [File]
        /// As in ``ArchiveResult``, like the next three.
        package var missingNodes: [String] = []
        package var gaps: [ArchiveGap] = []
        package var damage: [String] = []
        package var coverage: [CoverageGap]?
        /// What each archive records at present.
        package var recordings: [ArchiveRecording]?

        package init(in store: ArchiveStore, _ request: Request) throws {
            try ArchiveOperations.check(request.archive, in: store)
            files = try ArchiveFiles.files(in: store, request, holder: nil)
            add(try SearchCoverage(in: store), of: request.archive)
        }

        fileprivate mutating func add(_ found: SearchCoverage, of archive: String?) {
            let all = found.recordings(of: archive)
            recordings = all
            // Each on its own, so that one archive does not hide another's gaps.
            coverage = Set(all.map(\.archive) + files.map(\.archive)).sorted().flatMap { name in
                var filter = ArchiveFilter()
                filter.archive = name
                return AnswerCoverage(found, filter).gaps(isEmpty: false)
            }
        }

        fileprivate init(files: [File]) { self.files = files }
    }

    static let all: [any AnyControlOperation] = [here, list]

    package static let here = ControlOperation<Request, [File]>.query("archive.files") { plane, _, request in
        try files(in: plane.archive.store, request, holder: plane.nodeName)
    }

    package static let list = ControlOperation<Request, List>.query("archive.list") { plane, caller, request in
        var filter = ArchiveFilter()
        filter.archive = request.archive
        let inventory = try ArchiveInventory(
            .init(filter: filter, settles: false, checksFiles: true), plane, caller, excluding: [], listsObjects: true)
        let (plan, missing) = inventory.plan(reader: plane.nodeName, avoiding: [])
        let gathered = try plane.gather(
            here, .init(archive: request.archive, copies: true), as: caller,
            on: inventory.reports.map(\.node))
        let targets = plane.archive.uploadTargets
        let objects = inventory.objects.map {
            File($0, path: targets[$0.name.archive]?.location(of: $0.name) ?? "", holder: nil)
        }
        var list = List(files: merged(gathered.values.flatMap { $0 } + objects))
        list.missingNodes = Set(missing + gathered.missingNodes).sorted()
        list.gaps = plan.gaps
        list.damage = inventory.notes.damage
        list.add(inventory.coverage, of: request.archive)
        list.coverage? += inventory.unarchived.map(\.withMessage)
        return list
    }.slow

    private static func files(in store: ArchiveStore, _ request: Request, holder: String?) throws -> [File] {
        try (request.copies == true ? store.files() : store.own.files())
            .filter {
                $0.file.name.series == .rows && (request.archive ?? $0.file.name.archive) == $0.file.name.archive
            }
            .map { File($0.entry, path: $0.file.path, holder: holder) }
    }

    private static func merged(_ files: [File]) -> [File] {
        Dictionary(grouping: files) { $0.name ?? "\($0.node) \($0.path)" }.values.map { copies in
            func merit(_ file: File) -> (Int, Int, Int) {
                (file.finished ? 1 : 0, file.holders == [file.node] ? 1 : 0, file.holders.count)
            }
            let sorted = copies.sorted { merit($0) > merit($1) }
            var file = sorted[0]
            file.holders = sorted.filter { $0.finished == file.finished }.flatMap(\.holders)
            file.uploaded = copies.contains { $0.uploaded == true }
            return file
        }.sorted { ($0.node, $0.name ?? $0.path) < ($1.node, $1.name ?? $1.path) }
    }
}
