import Archive
import Buffers
import Foundation
import TestSupport
import Testing

@Suite struct ArchiveWritingTests {
    private func url(_ archive: SampleArchive) throws -> URL {
        try URL(fileURLWithPath: #require(try ArchiveFile.all(in: archive.path).first).path)
    }

    private func write(_ events: [SampleArchive.Event], batch: Int, to archive: SampleArchive) throws -> ArchiveWriter {
        let writer = try archive.writer()
        for first in stride(from: 0, to: events.count, by: batch) {
            try archive.append(Array(events[first...].prefix(batch)), to: writer)
        }
        return writer
    }

    @Test func `large batches are written once, and small ones end up as small as large ones`() throws {
        var random = SplitMix64(seed: 1)
        let events = SampleArchive.events(0..<900, &random)
        let files = try [900, 3].map { batch in
            let archive = try SampleArchive()
            let writer = try write(events, batch: batch, to: archive)
            let open = try Data(contentsOf: url(archive))
            let before = try archive.search()
            writer.seal()
            try archive.finishSealed()
            #expect(try archive.search().numbers == before.numbers && before.numbers.count == 900)
            return (open: open, finished: try Data(contentsOf: url(archive)))
        }
        #expect(files[0].finished.starts(with: files[0].open))
        #expect(files[1].finished.count <= files[0].finished.count && files[1].open.count > 3 * files[0].open.count)
    }

    @Test func `rows of a failed write are in the file once after their retry`() throws {
        var random = SplitMix64(seed: 2)
        let (archive, events) = (try SampleArchive(), SampleArchive.events(0..<1200, &random))
        let writer = try write(Array(events[..<600]), batch: 600, to: archive)
        #expect(throws: ArchiveError.self) {
            try CrashPoint.$isReached.withValue({ true }) { try archive.append(Array(events[600...]), to: writer) }
        }
        try archive.append(Array(events[600...]), to: writer)
        writer.seal()
        try archive.finishSealed()
        let found = try archive.search()
        #expect(found.numbers.sorted() == Array(0..<1200) && found.damage.isEmpty)
        let search = ArchiveSearch(SearchSources(archive.store), ArchiveFilter())
        #expect(try search.tally(.init(by: nil, every: nil)).groups.map(\.messages) == [1200])
    }

    @Test func `damage to an open file costs its frames alone, and is named if rows are missing`() throws {
        var random = SplitMix64(seed: 3)
        let events = SampleArchive.events(0..<60, &random)
        for round in 0..<40 {
            let archive = try SampleArchive()
            _ = try write(events, batch: 10, to: archive)
            var bytes = try Data(contentsOf: url(archive))
            let place = [0, bytes.count - 1, bytes.count - 20].dropFirst(round).first
            bytes[place ?? .random(in: bytes.indices, using: &random)] ^= .random(in: 1...255, using: &random)
            try bytes.write(to: url(archive))
            archive.restart()
            _ = try archive.writer()
            try archive.finishSealed()
            let found = try archive.search()
            #expect(found.numbers.count == 60 || found.numbers.count >= 40 && !found.damage.isEmpty, "round \(round)")
        }
    }

    @Test(arguments: [10, 300])
    func `a copy of its first rows repairs a file that was damaged while it was open`(batch: Int) throws {
        var random = SplitMix64(seed: 6)
        let (origin, holder) = (try SampleArchive(), try SampleArchive(node: "n2@h"))
        func copy(from source: SampleArchive, to target: SampleArchive) throws {
            let listed = try #require(try source.store.files().first)
            let transfer = CopyTransfer(listed, held: nil, reader: UnfinishedReader())
            var progress = CopyTransfer.Progress.more
            while progress == .more { progress = try transfer.step(CopyReceiver(target.store).receive) }
            guard progress == .corrupt else { return }
            source.store.noteDamage(of: listed)
            try copy(from: source, to: target)
        }
        let events = SampleArchive.events(0..<900, &random)
        let writer = try write(Array(events[..<600]), batch: batch, to: origin)
        try copy(from: origin, to: holder)
        try origin.append(Array(events[600...]), to: writer)
        var bytes = try Data(contentsOf: url(origin))
        bytes[100] ^= 1
        try bytes.write(to: url(origin))
        writer.seal()
        try origin.finishSealed()
        try copy(from: origin, to: holder)
        try copy(from: holder, to: origin)
        let found = try origin.search()
        #expect(found.numbers.sorted() == Array(0..<900) && found.damage.isEmpty)
    }

    @Test func `a plain open file of an earlier version is searched, copied and finished`() throws {
        let (archive, holder) = (try SampleArchive(), try SampleArchive(node: "n2@h"))
        let folder = archive.path + "/date=2027-01-15/node=n1%40h"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        let lines = (0..<500).map {
            #"{"timestamp":\#(SampleArchive.start),"id":"","event":"message.publish","clientid":"c","username":"","#
                + #""peerhost":"","topic":"t","qos":0,"retain":false,"payload":"\#($0)","payload_encoding":"utf8","#
                + #""reason":"","detail":""}\#n"#
        }
        try lines.joined().write(toFile: folder + "/.20270115T080000Z-000001.open", atomically: false, encoding: .utf8)
        #expect(try archive.search().numbers == Array(0..<500))
        let transfer = CopyTransfer(try #require(archive.store.files().first), held: nil, reader: UnfinishedReader())
        while try transfer.step(CopyReceiver(holder.store).receive) == .more {}
        #expect(try holder.search().numbers == Array(0..<500))
        _ = try archive.writer()
        try archive.finishSealed()
        #expect(try archive.search().numbers == Array(0..<500) && url(archive).pathExtension == "zst")
    }

    @Test func `one reader follows a growing file for two holders`() throws {
        var random = SplitMix64(seed: 4)
        let (origin, reader) = (try SampleArchive(), UnfinishedReader())
        let holders = [try SampleArchive(node: "n2@h"), try SampleArchive(node: "n3@h")]
        let writer = try origin.writer()
        var count = 0
        for _ in 0..<25 {
            let events = SampleArchive.events(count..<count + .random(in: 1...150, using: &random), &random)
            count += events.count
            try origin.append(events, to: writer)
            let holder = holders[.random(in: 0...1, using: &random)]
            let held = Bool.random(using: &random) ? try holder.store.files().first?.entry : nil
            let transfer = CopyTransfer(try #require(origin.store.files().first), held: held, reader: reader)
            while try transfer.step(CopyReceiver(holder.store).receive) == .more {}
            #expect(try holder.search().numbers.sorted() == Array(0..<count))
        }
    }
}

@Suite struct ArchiveCountTests {
    private func tally(_ archive: SampleArchive, _ filter: ArchiveFilter, _ grouping: ArchiveTally.Grouping) throws
        -> (groups: [String], rowsRead: Int)
    {
        let tally = try ArchiveSearch(SearchSources(archive.store), filter, budget: .seconds(60)).tally(grouping)
        let groups = ArchiveTally.merged(tally.groups).map { "\($0.time ?? 0) \($0.key) \($0.messages) \($0.bytes)" }
        return (groups, tally.page.statistics.scannedRows)
    }

    @Test func `the counts of an index give what reading the rows gives`() throws {
        var random = SplitMix64(seed: 5)
        let events = (0..<8000).map {
            SampleArchive.Event(
                number: $0, time: SampleArchive.start + Int64($0) * 900 + .random(in: 0..<5000, using: &random),
                padding: String(repeating: "\"张", count: $0 % 5), reason: $0 % 3 == 0 ? "queue_full" : "")
        }
        let (finished, open) = (try SampleArchive(), try SampleArchive())
        try finished.write(events, maxFileBytes: 1 << 30)
        try open.append(events, to: open.writer(maxFileBytes: 1 << 30))
        for by in [nil] + ArchiveTally.Dimension.allCases {
            #expect(try tally(finished, ArchiveFilter(), .init(by: by, every: 3_600_000)).rowsRead == 0)
        }
        for round in 0..<TestSize.count(25, full: 80) {
            var filter = ArchiveFilter()
            let sample = events[.random(in: events.indices, using: &random)]
            func chance() -> Bool { Int.random(in: 0..<4, using: &random) == 0 }
            if chance() { filter.client = sample.client }
            if chance() { filter.topic = sample.topic.replacing("plant", with: "+") }
            if chance() { filter.events = ["message.publish"] }
            if chance() { filter.since = sample.time }
            if chance() { filter.until = sample.time + 4_000_000 }
            let grouping = ArchiveTally.Grouping(
                by: ([nil] + ArchiveTally.Dimension.allCases).randomElement(using: &random) ?? nil,
                every: [nil, 10_000, 300_000, 3_600_000, 86_400_000].randomElement(using: &random) ?? nil,
                offsets: [.init(since: 0, seconds: chance() ? 19_800 : 28_800)])
            #expect(try tally(finished, filter, grouping).groups == tally(open, filter, grouping).groups, "\(round)")
        }
    }
}
