import Archive
import Buffers
import Foundation
import Testing

@Suite struct ArchiveSearchTests {
    @Test(arguments: [Duration.zero, .seconds(60)])
    func `pages of any size give each match once, by time`(budget: Duration) throws {
        var random = SplitMix64(seed: 1)
        let (archive, events) = (try SampleArchive(), SampleArchive.events(0..<3000, &random))
        let writer = try archive.writer(maxFileBytes: 200_000)
        try archive.append(events, to: writer)
        try archive.finishSealed()
        let sorted = events.sorted { ($0.time, $0.number) < ($1.time, $1.number) }
        for _ in 0..<12 {
            var filter = ArchiveFilter()
            let sample = events[.random(in: events.indices, using: &random)]
            if Bool.random(using: &random) { filter.client = sample.client }
            if Bool.random(using: &random) { filter.topic = sample.topic.replacing("plant", with: "+") }
            if Bool.random(using: &random) { (filter.since, filter.until) = (sample.time, sample.time + 700) }
            let expected = sorted.filter {
                (filter.client ?? $0.client) == $0.client && (filter.topic == nil || $0.topic == sample.topic)
                    && ((filter.since ?? 0)..<(filter.until ?? .max)).contains($0.time)
            }
            let found = try archive.search(filter, limit: .random(in: 20...400, using: &random), budget: budget)
            #expect(found.numbers == expected.map(\.number) && found.damage.isEmpty)
        }
    }

    @Test func `following misses no row that is written late or moves into a finished file`() throws {
        var random = SplitMix64(seed: 2)
        let archive = try SampleArchive()
        let (writer, search) = (
            try archive.writer(maxFileBytes: 100_000), ArchiveSearch(SearchSources(archive.store), ArchiveFilter())
        )
        var (numbers, ends): ([Int], [ArchivePosition]) = ([], [])
        for round in 0..<20 {
            try archive.append(SampleArchive.events(round * 70..<round * 70 + 70, &random), to: writer)
            if round % 2 == 0 { try archive.finishSealed() }
            let page = try search.follow(after: ends, limit: 1000)
            numbers += page.matches.map(SampleArchive.number)
            ends = page.ends
        }
        #expect(numbers.sorted() == Array(0..<1400))
    }
}

@Suite struct ArchiveRecoveryTests {
    @Test func `rows that come again after a crash are archived once, and an uncommitted tail is cut off`() throws {
        var random = SplitMix64(seed: 3)
        let (archive, events) = (try SampleArchive(), SampleArchive.events(0..<200, &random))
        try archive.append(Array(events[..<120]), to: archive.writer())
        let open = try URL(fileURLWithPath: #require(try ArchiveFile.all(in: archive.path).first).path)
        let written = try Data(contentsOf: open)
        try (written + written + written.prefix(100)).write(to: open)
        try archive.append(Array(events[80...]), to: archive.writer())
        try archive.finishSealed()
        let found = try archive.search()
        #expect(found.numbers.sorted() == Array(0..<200) && found.damage.isEmpty)
    }
}

@Suite struct ArchiveFuzzTests {
    /// Damage to the index costs no row, and damage to the data costs none silently.
    @Test func `a mutated file gives no wrong row, and is named if rows are missing`() throws {
        var random = SplitMix64(seed: 4)
        let (archive, events) = (try SampleArchive(), SampleArchive.events(0..<900, &random))
        let writer = try archive.writer()
        try archive.append(events, to: writer)
        writer.seal()
        try archive.finishSealed()
        let file = try URL(fileURLWithPath: #require(try ArchiveFile.all(in: archive.path).first).path)
        let original = try Array(Data(contentsOf: file))
        let indexStart = try #require(original.firstRange(of: [0x5E, 0x2A, 0x4D, 0x18])).lowerBound
        var filter = ArchiveFilter()
        filter.client = "dev-7"
        let expected = try archive.search(filter).numbers
        let seconds = ProcessInfo.processInfo.environment["FUZZ_SECONDS"].flatMap { Int($0) } ?? 0
        let end = ContinuousClock.now + .seconds(seconds)
        for round in 0... {
            guard round < 200 || .now < end else { break }
            var bytes = original
            let isInIndex = Bool.random(using: &random)
            let range = isInIndex ? indexStart..<bytes.count : 0..<indexStart
            switch Int.random(in: 0..<3, using: &random) {
            case 0: bytes.removeSubrange(Int.random(in: range, using: &random)...)
            case 1: bytes.insert(.random(in: 0...255, using: &random), at: .random(in: range, using: &random))
            default:
                for _ in 0..<3 { bytes[.random(in: range, using: &random)] ^= .random(in: 1...255, using: &random) }
            }
            try Data(bytes).write(to: file, options: .atomic)
            let found = try archive.search(filter)
            #expect(found.numbers == expected.filter(found.numbers.contains), "round \(round)")
            #expect(
                found.numbers == expected
                    || !isInIndex && found.damage.contains { $0.contains(file.lastPathComponent) }, "round \(round)")
        }
    }
}
