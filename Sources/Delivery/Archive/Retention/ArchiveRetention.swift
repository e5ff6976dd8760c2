/// Decides which of one archive's files a node deletes, the oldest first. It does no I/O.
package struct ArchiveRetention: Sendable {
    package enum Cause: String, Sendable {
        case maxAge = "max_age"
        case maxBytes = "max_bytes"
        case minFree = "min_free"
        /// A copy of a file that its own node has deleted by `max_age` or `max_bytes`.
        case origin
    }

    struct Deletion {
        let listed: ListedFile
        let cause: Cause
    }

    /// A file with the time from which its age counts.
    private struct Candidate {
        let listed: ListedFile
        var time: Int64
    }

    private static let filesInMaxBytes = 16

    package var maxAge: Duration?
    /// Of the node's own files. The copies that no member lists as its own have the same limit, together.
    package var maxBytes: Int?
    /// Nil for 5 % of the file system, from 32 MiB, which lets the WAL recover, to 1 GiB.
    package var minFreeBytes: Int?

    package init() {}

    /// The size on disk at which a file is finished. Files are deleted whole, so each must be a small part of ``maxBytes``.
    package var maxFileSize: Int { max(64 << 10, (maxBytes ?? .max) / Self.filesInMaxBytes) }

    package func isExpired(_ time: Int64, now: Int64) -> Bool {
        maxAge.map { Double(now) - Double(time) > $0 / .milliseconds(1) } ?? false
    }

    /// What `max_age` and `max_bytes` delete.
    /// - Parameters:
    ///   - files: of one archive, with the copies.
    ///   - origins: nil to leave the copies alone.
    func due(_ files: [ListedFile], origins: ArchiveStore.Origins?, now: Int64) -> [Deletion] {
        let own = due(among: files.filter { !$0.entry.isCopy }, now: now)
        guard let origins else { return own }
        var orphans = files.filter { $0.entry.isCopy && !origins.listed.contains($0.file.name) }
        let count = orphans.partition { listed in
            origins.states[listed.file.name.node]?[listed.file.name.archive]?.hasExpired(listed.entry) == true
        }
        return own + orphans[count...].map { Deletion(listed: $0, cause: .origin) }
            + due(among: Array(orphans[..<count]), now: now)
    }

    /// The order in which a lack of space deletes files: the uploaded ones first.
    func byDispensability(_ files: [ListedFile], now: Int64) -> [ListedFile] {
        let all = Self.candidates(files, now: now).map(\.listed)
        return all.filter(\.entry.isUploaded) + all.filter { !$0.entry.isUploaded }
    }

    private func due(among files: [ListedFile], now: Int64) -> [Deletion] {
        // An open file may shrink to a tenth when it is finished.
        let maxOpenBytes = (maxBytes ?? .max) / Self.filesInMaxBytes
        var total = files.reduce(0) { $0 + min($1.entry.bytes, $1.file.form == .open ? maxOpenBytes : .max) }
        var deletions: [Deletion] = []
        for candidate in Self.candidates(files, now: now) {
            let isExpired = isExpired(candidate.time, now: now)
            guard isExpired || total > maxBytes ?? .max else { break }
            deletions.append(Deletion(listed: candidate.listed, cause: isExpired ? .maxAge : .maxBytes))
            total -= candidate.listed.entry.bytes
        }
        return deletions
    }

    /// The files that are not open, oldest first.
    private static func candidates(_ files: [ListedFile], now: Int64) -> [Candidate] {
        var all: [Candidate] = []
        for group in Dictionary(grouping: files.filter { $0.file.form != .open }, by: \.file.name.node).values {
            let rows = dated(group.filter { $0.file.name.series == .rows }, now: now)
            let byStart = rows.sorted { $0.listed.entry.earliest < $1.listed.entry.earliest }
            var next = 0
            var time = Int64.min
            // A trace file stays as long as the rows that it is about.
            for trace in dated(group.filter { $0.file.name.series == .trace }, now: now).sorted(by: {
                $0.time < $1.time
            }) {
                while next < byStart.count, byStart[next].listed.entry.earliest <= trace.listed.entry.latest {
                    time = max(time, byStart[next].time)
                    next += 1
                }
                all.append(Candidate(listed: trace.listed, time: max(time, trace.time)))
            }
            all += rows
        }
        return all.sorted {
            ($0.time, $0.listed.file.name.series == .trace ? 1 : 0, $0.listed.file.name.number)
                < ($1.time, $1.listed.file.name.series == .trace ? 1 : 0, $1.listed.file.name.number)
        }
    }

    /// A node's own file is no older than its predecessors, even if the clock was behind when it was written.
    private static func dated(_ files: [ListedFile], now: Int64) -> [Candidate] {
        var floor = Int64.min
        return files.sorted { $0.file.name.number < $1.file.name.number }.map { listed in
            guard !listed.entry.isCopy else { return Candidate(listed: listed, time: listed.entry.latest) }
            if listed.entry.latest <= now { floor = max(floor, listed.entry.latest) }
            return Candidate(listed: listed, time: max(floor, listed.entry.latest))
        }
    }
}
