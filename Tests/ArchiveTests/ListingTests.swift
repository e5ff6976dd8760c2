import Archive
import Foundation
import Testing

/// A node whose files, one of each hour, are only in a bucket.
struct `The listing of a bucket` {
    private static let hour: Int64 = 3_600_000
    private static let start = SampleArchive.start / (24 * hour) * (24 * hour)

    private let bucket = MemoryBucket()
    private let listings = ObjectListings()
    private var keys: [String] = []
    private var report = NodeReport(node: "n1", instance: "n1", cluster: "1", isCore: true, time: .max)

    /// The ledger has the names of the last 95.
    private mutating func offload(files count: Int) throws {
        var record = CoverageRecord(archive: "flow", node: "n1", earlier: .idle, now: 1)
        record.enter(.recording, events: [RecordedEvent(RecordedEvent.publish, topics: ["#"])], during: 1...1)
        for number in 0..<count {
            let first = Self.start + Int64(number) * Self.hour + 60_000
            let time = Date(timeIntervalSince1970: Double(first) / 1000).ISO8601Format()
            let stem = time.filter { $0 != "-" && $0 != ":" } + "-" + String(1_000_001 + number).dropFirst()
            let name = "flow/date=\(time.prefix(10))/node=n1/\(stem)"
            // The first row need not be the earliest.
            let line = "2 100 0 10 \(first - Int64(number % 3) * 1500) \(first + 5000) 0 \(name)"
            record.files.add([try JSONDecoder().decode(FileEntry.self, from: JSONEncoder().encode(line))])
            keys.append("p/\(name).jsonl.zst")
            bucket.objects[keys[number]] = (Array(repeating: 0, count: 100), "")
        }
        report.coverage = [try JSONDecoder().decode(CoverageRecord.self, from: JSONEncoder().encode(record))]
    }

    /// The keys that a search reads, and the number of files that it reports as deleted.
    private func search() throws -> (keys: [String], deleted: Int) {
        let (filter, target) = (ArchiveFilter(), try MemoryBucket.target())
        var files = try listings.files(of: "flow", in: target, for: filter, token: 0) { bucket }
        var coverage = SearchCoverage(running: [report], absent: [])
        coverage.buckets["flow"] = .listed(target)
        coverage.files = files
        files += try listings.unlistedFiles(
            of: "flow", in: target, for: filter,
            missing: { [coverage] in coverage.unlistedFiles(of: "flow", for: filter, besides: $0) }, connect: { bucket }
        )
        coverage.files = files
        #expect(files.allSatisfy { $0.bytes == 100 })
        let deleted = coverage.check(filter).gaps.filter { $0.cause == .deleted }.compactMap(\.count).reduce(0, +)
        return (Set(files.map { "p/\($0.name).jsonl.zst" }).sorted(), deleted)
    }

    @Test mutating func `begins after a marker that is not a folder's name`() throws {
        try offload(files: 48)
        bucket.listed = { keys, marker in keys.filter { !$0.hasPrefix(marker) } }
        var filter = ArchiveFilter()
        filter.since = Self.start + 24 * Self.hour
        let files = try listings.files(of: "flow", in: MemoryBucket.target(), for: filter, token: 0) { bucket }
        #expect(files.count == 24)
    }

    @Test mutating func `may omit recent objects, which are found by their keys`() throws {
        try offload(files: 10)
        bucket.listed = { _, _ in [] }
        #expect(try search() == (keys, 0))
    }

    @Test mutating func `is continued where it was cut short, also among older objects`() throws {
        try offload(files: 200)
        bucket.listed = { keys, _ in Array(keys.prefix(7)) }
        #expect(try search() == (keys, 0))
    }

    @Test mutating func `leaves a reported gap if it always omits an older object`() throws {
        try offload(files: 200)
        let omitted = keys[20]
        bucket.listed = { keys, _ in keys.filter { $0 != omitted } }
        #expect(try search() == (keys.filter { $0 != omitted }, 1))
    }

    @Test mutating func `may lack expired objects, which are reported and asked for once`() throws {
        try offload(files: 200)
        for key in keys.prefix(150) { bucket.objects[key] = nil }
        #expect(try search() == (Array(keys[150...]), 150))
        let reads = bucket.reads
        #expect(try search().deleted == 150 && bucket.reads == reads)
    }
}
