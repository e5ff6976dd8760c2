import Foundation
import TestSupport
import Testing

@testable import Archive

struct CoverageTests {
    private static let hour: Int64 = 3_600_000
    private static let start = SampleArchive.start / (24 * hour) * (24 * hour)

    private static func report(_ node: String, recordingSince since: Int64?, created: Int64? = nil) -> NodeReport {
        var report = NodeReport(node: node, instance: node, cluster: "1", isCore: true, time: start + 100 * hour)
        report.hasBrokenRules = since == nil
        report.coverage = [since].compactMap(\.self).map { since in
            var record = CoverageRecord(archive: "flow", node: node, earlier: .notStarted, now: since)
            record.enter(
                .recording, events: [RecordedEvent(RecordedEvent.publish, topics: ["#"])], during: since...since)
            record.nodeCreatedAt = created
            return record
        }
        return report
    }

    @Test func `a node that joins late, or cannot start the archive, lacks only its own time`() {
        let (start, hour) = (Self.start, Self.hour)
        let first = Self.report("n1", recordingSince: start, created: start - hour)
        var filter = ArchiveFilter()
        filter.topic = "t"
        filter.since = start + hour
        func gaps(with other: NodeReport) -> [String] {
            SearchCoverage(running: [first, other], absent: []).check(filter).gaps.map {
                "\($0.cause.rawValue) \($0.nodes ?? []) \($0.since.map { ($0 - start) / hour } ?? -1)"
            }
        }
        let joined = Self.report("n2", recordingSince: start + 51 * hour, created: start + 50 * hour)
        #expect(gaps(with: joined) == [#"not_started ["n2"] 50"#])
        #expect(gaps(with: Self.report("n2", recordingSince: nil)) == [#"cannot_run ["n2"] 0"#])
    }

    /// The file of one hour.
    private static func file(_ number: Int) throws -> FileEntry {
        let first = start + Int64(number) * hour
        let text = Date(timeIntervalSince1970: Double(first) / 1000).ISO8601Format()
        let stem = text.filter { $0 != "-" && $0 != ":" } + "-\(number)"
        let line = "2 100 0 10 \(first) \(first + hour - 5000) 0 flow/date=\(text.prefix(10))/node=n1/\(stem)"
        return try JSONDecoder().decode(FileEntry.self, from: JSONEncoder().encode(line))
    }

    @Test(arguments: [1...1, 100...260, 350...400] + (TestSize.isFull ? [1...30, 26...26, 399...399, 1...400] : []))
    func `a ledger finds deleted files in exactly their period, also among its merged runs`(deleted: ClosedRange<Int>)
        throws
    {
        let files = try (1...400).map(Self.file)
        var ledger = FileLedger()
        for file in files { ledger.add([file]) }
        #expect(try JSONEncoder().encode(ledger).count < 10_000)
        for file in files {
            let period = file.earliest + 2000..<file.latest
            var filter = ArchiveFilter()
            filter.since = period.lowerBound
            filter.until = period.upperBound
            let listed = CoverageRequest(filter).fileFilter
            let present = files.filter {
                !deleted.contains($0.name.number) && listed.mayMatch($0)
            }
            let gaps = ledger.missing(in: period, among: present)
            #expect(gaps.isEmpty != deleted.contains(file.name.number), "file \(file.name.number)")
        }
        let gaps = ledger.missing(in: 0..<Int64.max, among: files.filter { !deleted.contains($0.name.number) })
        #expect(gaps.map(\.count) == [deleted.count])
    }

    @Test func `a ledger does not expect the files that retention has deleted`() throws {
        let files = try (1...400).map(Self.file)
        var ledger = FileLedger()
        ledger.add(files)
        ledger.forget(through: 50)
        ledger.add(files)
        #expect(ledger.missing(in: 0..<Int64.max, among: Array(files[50...])).isEmpty)
    }

    private static func gaps(_ records: [CoverageRecord], topic: String?, in period: Range<Int64>) -> [CoverageGap] {
        CoverageCheck([.init(event: nil, topic: topic)], in: period, nodes: [.init("n1", records: records)]).gaps
    }

    private static func record(_ archive: String, _ topics: String...) -> CoverageRecord {
        var record = CoverageRecord(archive: archive, node: "n1", earlier: .idle, now: 1)
        record.enter(.recording, events: [RecordedEvent(RecordedEvent.publish, topics: topics)], during: 1...1)
        return record
    }

    @Test func `a record stays small, and merging its losses hides none`() throws {
        var record = Self.record("flow", "#")
        for index in 1...Int64(500) {
            record.add(loss: CoverageGap(.queueFull, since: index * 10_000, until: index * 10_000 + 5, count: 2))
        }
        for index in 1...Int64(500) {
            #expect(
                Self.gaps([record], topic: nil, in: index * 10_000..<index * 10_000 + 1).map(\.cause) == [.queueFull])
        }
        #expect(Self.gaps([record], topic: nil, in: 4_990_100..<4_990_200).isEmpty)
        #expect(Self.gaps([record], topic: nil, in: 0..<Int64.max).compactMap(\.count).reduce(0, +) == 1000)
        for index in 1...Int64(500) {
            record.enter(index % 2 == 0 ? .recording : .disabled, events: nil, during: index * 10_000...index * 10_000)
        }
        #expect(try JSONEncoder().encode(record).count < 20_000)
        let early = CoverageCheck([.init(event: nil, topic: "a")], in: 5..<6, nodes: [.init("n1", records: [record])])
        #expect(early.hints.map(\.cause) == [.forgotten])
    }

    @Test func `an archive makes up for another's gap only where it was recording without loss`() {
        var (wide, narrow) = (Self.record("wide", "#"), Self.record("narrow", "a/#"))
        narrow.enter(.disabled, events: nil, during: 100...100)
        narrow.enter(.recording, events: nil, during: 200...200)
        #expect(Self.gaps([wide, narrow], topic: "a/1", in: 0..<Int64.max).isEmpty)
        wide.add(loss: CoverageGap(.expired, since: 150, until: 300, count: 1))
        #expect(Self.gaps([wide, narrow], topic: "a/1", in: 0..<Int64.max).map(\.cause) == [.disabled, .expired])
        #expect(Self.gaps([wide, narrow], topic: "a/1", in: 200..<300).isEmpty)
        #expect(Self.gaps([wide, narrow], topic: "b", in: 200..<300).map(\.cause) == [.expired])
    }

    @Test func `nothing is claimed for the time of a version without records`() {
        var record = CoverageRecord(archive: "flow", node: "n1", earlier: .unknown, now: 100)
        record.enter(.recording, events: [RecordedEvent(RecordedEvent.publish, topics: ["a"])], during: 100...100)
        #expect(Self.gaps([record], topic: "b", in: 0..<100).isEmpty)
        #expect(Self.gaps([record], topic: "b", in: 0..<200).map(\.since) == [100])
    }
}
