/// The files that one node has written to one series of an archive, and that retention has not ended. A file that it lists and
/// that nobody has was deleted by somebody else. Times are milliseconds since 1970.
///
/// The newest files have a run each. Older ones share runs, whose files have consecutive numbers and lie on consecutive
/// days. A listing of a period with a ``margin`` therefore shows which of a run's files in that period are gone.
package struct FileLedger: Sendable, Hashable, Codable {
    private struct Run: Hashable, Codable {
        var first: UInt32
        var last: UInt32
        var earliest: Int64
        var latest: Int64
        /// Of a run of one finished file: its size, and the seconds from `earliest` to the time in its name, unless 0.
        var bytes: Int?
        var offset: Int16?

        init(_ entry: FileEntry) {
            let start = entry.name.start
            first = UInt32(clamping: entry.name.number)
            last = first
            // A file is finished at the next full hour at the latest.
            (earliest, latest) = (start, FileLedger.endOfHour(entry))
            guard entry.rows != nil else { return }
            (earliest, latest) = (FileLedger.earliest(of: entry), max(entry.latest, start))
            bytes = entry.bytes
            if case let seconds = start / 1000 - earliest / 1000, seconds != 0 { offset = Int16(clamping: seconds) }
        }

        func has(_ name: ArchiveFileName) -> Bool {
            // A new data directory begins with the same numbers again.
            name.number >= first && name.number <= last && name.start + 1000 > earliest && name.start <= latest
        }

        func isContinued(by next: Run) -> Bool {
            Int(last) + 1 == next.first && (0...1).contains(next.earliest / day - latest / day)
        }
    }

    /// Consecutive files of one run that are missing.
    struct Hole {
        let gap: CoverageGap
        /// Of the first file.
        let number: Int
        /// The time in its name and its size, if the ledger has them.
        let file: (start: Int64, bytes: Int)?
    }

    /// By how much the listing for ``missing(in:among:)`` must exceed the period on both sides.
    package static let margin = 2 * day

    private static let maxRuns = 96
    private static let day = ArchiveFileName.day
    private static let hour: Int64 = 3_600_000

    /// By number.
    private var runs: [Run] = []
    /// Files up to this number are not expected.
    private var floor = 0

    /// - Parameter files: the node's own, which need not be new.
    package mutating func add(_ files: [FileEntry]) {
        for entry in files.sorted(by: { $0.name.number < $1.name.number }) where entry.name.number > floor {
            let run = Run(entry)
            if run.first > runs.last?.last ?? 0 {
                if entry.rows ?? entry.length > 0 {
                    let previous = runs.last.map { Int($0.last) }
                    append(run, hasPredecessor: files.contains { $0.name.number == previous })
                }
            } else if entry.rows != nil,
                let index = runs.suffix(8).lastIndex(where: { $0.first == $0.last && $0.has(entry.name) })
            {
                runs[index] = run
            }
        }
    }

    /// A file that was not written by a node may be named for an earlier second than that of its first row.
    private static func earliest(of entry: FileEntry) -> Int64 {
        entry.earliest < entry.name.start + 1000 ? entry.earliest : entry.name.start
    }

    private static func endOfHour(_ entry: FileEntry) -> Int64 {
        max(entry.name.start, min((entry.latest / hour + 1) * hour, entry.name.dayStart + day) - 1)
    }

    private mutating func append(_ run: Run, hasPredecessor: @autoclosure () -> Bool) {
        // The end of a file that was deleted while it was open is an estimate.
        if let last = runs.last, (last.latest + 1) % Self.hour == 0, run.earliest >= last.earliest, !hasPredecessor() {
            runs[runs.count - 1].latest = min(last.latest, run.earliest + 999)
        }
        runs.append(run)
        guard runs.count > Self.maxRuns else { return }
        guard let index = (0..<Self.maxRuns - 8).first(where: { runs[$0].isContinued(by: runs[$0 + 1]) }) else {
            return forget(through: Int(runs[0].last))
        }
        let next = runs.remove(at: index + 1)
        runs[index].last = next.last
        (runs[index].bytes, runs[index].offset) = (nil, nil)
        runs[index].earliest = min(runs[index].earliest, next.earliest)
        runs[index].latest = max(runs[index].latest, next.latest)
    }

    /// Stops expecting the files up to that number.
    package mutating func forget(through number: Int) {
        floor = max(floor, number)
        runs.removeAll { $0.last <= floor }
        if let run = runs.first, run.first <= floor { runs[0].first = UInt32(floor) + 1 }
    }

    /// Without the files that have been added since `earlier`, which a listing between the two may lack.
    func without(filesAfter earlier: FileLedger) -> FileLedger {
        var ledger = self
        ledger.runs.removeAll { $0.last > earlier.runs.last?.last ?? 0 }
        return ledger
    }

    /// - Parameter present: the node's files wherever they are, at least of the period with its ``margin``.
    package func missing(in period: Range<Int64>, among present: [FileEntry]) -> [CoverageGap] {
        holes(in: period, among: present).map(\.gap).reduce(into: []) { joined, gap in
            // Adjacent files make one gap.
            if let end = joined.last?.until,
                !present.contains(where: { ($0.name.start + 1000 > end) && $0.name.start < gap.since ?? 0 })
            {
                joined[joined.count - 1].merge(gap)
            } else {
                joined.append(gap)
            }
        }
    }

    func holes(in period: Range<Int64>, among present: [FileEntry]) -> [Hole] {
        let sorted = present.sorted { ($0.name.number, $1.rows ?? -1) < ($1.name.number, $0.rows ?? -1) }
        var holes: [Hole] = []
        // A report from another node may hold any numbers.
        for run in runs where (0..<1 << 48).contains(run.earliest) && (run.earliest..<1 << 48).contains(run.latest) {
            var next = (number: Int(run.first), since: run.earliest)
            let start = run.earliest + 1000 * Int64(run.offset ?? 0)
            let file = run.bytes.flatMap { (1..<1 << 48).contains($0) ? (start, $0) : nil }
            func noteMissing(before number: Int, until: Int64) {
                guard number > next.number else { return }
                let gap = CoverageGap(
                    .deleted, since: min(next.since, until - 1), until: until, count: number - next.number)
                if gap.overlaps(period) { holes.append(Hole(gap: gap, number: next.number, file: file)) }
            }
            for entry in sorted where run.has(entry.name) && entry.name.number >= next.number {
                // Of an object, only the second of its first row is known.
                let isExact = entry.rows != nil
                noteMissing(before: entry.name.number, until: isExact ? entry.earliest : entry.name.start + 1000)
                next = (entry.name.number + 1, isExact ? min(entry.latest, run.latest) + 1 : entry.name.start)
            }
            noteMissing(before: Int(run.last) + 1, until: run.latest + 1)
        }
        return holes
    }
}
