import FoundationEssentials
import Synchronization

/// A node's coverage records, each in a file in its archive's folder. A change counts at once, and ``save()`` stores it. Any
/// thread. [ADR-0052]
package final class CoverageBook: Sendable {
    private struct State {
        var records: [String: CoverageRecord] = [:]
        var changed: Set<String> = []
    }

    private static let prefix = ".coverage-"

    private let store: ArchiveStore
    private let state = Mutex(State())
    /// Held while files are written.
    private let disk = Mutex(())

    package init(_ store: ArchiveStore) { self.store = store }

    /// By archive.
    package var records: [CoverageRecord] { state.withLock { $0.records.values }.sorted { $0.archive < $1.archive } }

    /// Reads the node's records, before any archive is opened. An archive without one has an unknown past.
    /// - Returns: why records could not be read.
    package func load(node: String, now: Int64) -> [ArchiveError] {
        var problems: [ArchiveError] = []
        do throws(ArchiveError) {
            for (archive, directory) in try Self.archives(in: store) {
                var record = CoverageRecord(archive: archive, node: node, earlier: .unknown, now: now)
                do throws(ArchiveError) { record = try Self.read(Self.path(directory, node), archive) ?? record } catch
                {
                    record = CoverageRecord(archive: archive, node: node, earlier: .forgotten, now: now)
                    problems.append(error)
                }
                state.withLock { $0.records[archive] = record }
            }
        } catch { problems.append(error) }
        return problems
    }

    /// Adds the record unless its archive has one.
    package func add(_ record: CoverageRecord) {
        state.withLock { if $0.records[record.archive] == nil { $0.records[record.archive] = record } }
    }

    /// Does nothing if the archive has no record.
    /// - Parameter isStored: false if the change alone is no reason to write the file.
    package func update(_ archive: String, isStored: Bool = true, _ change: (inout CoverageRecord) -> Void) {
        state.withLock { state in
            guard var record = state.records[archive] else { return }
            change(&record)
            if state.records.updateValue(record, forKey: archive) != record, isStored { state.changed.insert(archive) }
        }
    }

    /// Has the next ``save()`` write the archive's record.
    package func setNeedsSave(_ archive: String) { state.withLock { _ = $0.changed.insert(archive) } }

    /// Notes rows that the archive's buffer has lost, and stores the beginning of a loss at once.
    /// - Parameter loss: without `since` if the rows' times are unknown.
    package func note(_ loss: CoverageGap, of archive: String) {
        var isNew = false
        update(archive) { record in
            var loss = loss
            loss.since = loss.since ?? min(record.writtenUntil, (loss.until ?? .max) - 1)
            isNew = record.add(loss: loss)
        }
        // The next periodic save tries again, and reports the error.
        if isNew { try? save() }
    }

    /// Expects the node's own files from then on.
    package func note(_ files: [FileEntry]) {
        for (archive, files) in Dictionary(grouping: files.filter { !$0.isCopy }, by: \.name.archive) {
            for (series, files) in Dictionary(grouping: files, by: \.name.series) {
                update(archive) { record in
                    let own = files.filter { $0.name.node == record.node }
                    record[series].add(own)
                }
            }
        }
    }

    /// Before retention deletes a file that no bucket has.
    /// - Parameter key: of `retention`.
    func noteExpiry(of entry: FileEntry, by key: String, until time: Int64) {
        guard !entry.isCopy else { return }
        update(entry.name.archive) { record in
            record.deletedUntil[key] = max(time, record.deletedUntil[key] ?? 0)
            guard entry.name.node == record.node else { return }
            record[entry.name.series].forget(through: entry.name.number)
        }
    }

    /// The records with the result of a listing, which has all files that they expect.
    package func records<Listing>(around list: () throws(ArchiveError) -> Listing) throws(ArchiveError) -> (
        [CoverageRecord], Listing
    ) {
        let earlier = records
        let listing = try list()
        return (Self.limited(records, toFilesOf: earlier), listing)
    }

    static func limited(_ records: [CoverageRecord], toFilesOf earlier: [CoverageRecord]) -> [CoverageRecord] {
        records.map { record in
            var record = record
            let known = earlier.first { $0.archive == record.archive && $0.node == record.node }
            for series in ArchiveSeries.allCases {
                record[series] = record[series].without(filesAfter: known?[series] ?? FileLedger())
            }
            return record
        }
    }

    /// Forgets the removed archives whose folders have been deleted.
    package func prune() throws(ArchiveError) {
        for record in records where record.periods.last?.state == .removed {
            guard try Folder.names(in: store.directory(of: record.archive)).isEmpty else { continue }
            state.withLock { if $0.records[record.archive] == record { $0.records[record.archive] = nil } }
        }
    }

    /// Writes the records that have changed. One that fails is written by the next call.
    package func save() throws(ArchiveError) {
        try disk.withLock { _ throws(ArchiveError) in
            var failure: ArchiveError?
            for record in state.withLock({ state in exchange(&state.changed, with: []).compactMap { state.records[$0] }
            }) {
                do throws(ArchiveError) {
                    guard let data = try? JSONEncoder().encode(record) else {
                        preconditionFailure("A record has only texts and integers.")
                    }
                    try SmallFile.replace(
                        Self.path(store.directory(of: record.archive), record.node), with: Array(data))
                } catch {
                    setNeedsSave(record.archive)
                    failure = error
                }
            }
            if let failure { throw failure }
        }
    }

    // MARK: Files

    /// The name has the node, so that the folders of several nodes can be copied into one.
    private static func path(_ directory: String, _ node: String) -> String {
        "\(directory)/\(prefix)\(ArchiveFileName.encoded(node))"
    }

    /// The store's root is one archive, or a folder of archives.
    static func archives(in store: ArchiveStore) throws(ArchiveError) -> [(name: String, directory: String)] {
        func isArchive(_ path: String) throws(ArchiveError) -> Bool {
            try Folder.names(in: path).contains { $0.hasPrefix("date=") || $0.hasPrefix(prefix) || $0 == ".state" }
        }
        let root = store.own.root
        var paths = try isArchive(root) ? [root] : []
        for name in try paths.isEmpty ? Folder.names(in: root) : [] where try isArchive("\(root)/\(name)") {
            paths.append("\(root)/\(name)")
        }
        return paths.map { (ArchiveFileName.decoded($0.split(separator: "/").last ?? ""), $0) }
    }

    /// Those of all nodes in one archive's folder.
    /// - Returns: also why records could not be read.
    static func records(of archive: String, in directory: String) throws(ArchiveError) -> (
        records: [CoverageRecord], problems: [ArchiveError]
    ) {
        var (records, problems) = ([CoverageRecord](), [ArchiveError]())
        for name in try Folder.names(in: directory) where name.hasPrefix(prefix) {
            do throws(ArchiveError) {
                // An interrupted save leaves a temporary file.
                guard let record = try read("\(directory)/\(name)", archive),
                    path(directory, record.node) == "\(directory)/\(name)"
                else { continue }
                records.append(record)
            } catch { problems.append(error) }
        }
        return (records, problems)
    }

    private static func read(_ path: String, _ archive: String) throws(ArchiveError) -> CoverageRecord? {
        guard let bytes = try SmallFile.read(path) else { return nil }
        // Foundation's decoder traps on some invalid bytes.
        guard String(validating: bytes, as: UTF8.self) != nil, !bytes.contains(0),
            var record = try? JSONDecoder().decode(CoverageRecord.self, from: Data(bytes)),
            record.periods.first?.since == 0
        else { throw ArchiveError("the coverage record \(path) is damaged") }
        record.archive = archive
        return record
    }
}
