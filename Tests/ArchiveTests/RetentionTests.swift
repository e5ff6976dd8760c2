import Archive
import Buffers
import Testing

@Suite struct ArchiveRetentionTests {
    private static let (minute, day): (Int64, Int64) = (60_000, 86_400_000)
    private let start = SampleArchive.start

    private func retention(_ archive: SampleArchive) throws -> RetentionRun {
        var policy = ArchiveRetention()
        policy.maxAge = .seconds(7 * 86_400)
        policy.minFreeBytes = 0
        return try RetentionRun(archive: "flow", store: archive.store, policy: policy, copies: 2, upload: nil)
    }

    @Test func `a brief jump of the clock deletes nothing, also at a start, and a lasting one does`() throws {
        let archive = try SampleArchive()
        try archive.write([.init(number: 0, time: start)])
        let first = try retention(archive)
        for (wall, monotonic) in [
            (0, 0), (40 * Self.day, Self.minute), (40 * Self.day + 9 * Self.minute, 10 * Self.minute),
            (11 * Self.minute, 11 * Self.minute),
        ] {
            #expect(try first.apply(wall: start + wall, monotonic: monotonic).deleted.isEmpty)
        }
        try first.end()
        let second = try retention(archive)
        #expect(try second.apply(wall: start + 40 * Self.day, monotonic: 0).deleted.isEmpty)
        let later = RetentionClock.settlingTime
        #expect(try second.apply(wall: start + 40 * Self.day + later, monotonic: later).deleted[.maxAge]?.files == 1)
        #expect(try archive.store.states()["flow"]?.deletedUntil == start)
    }

    @Test func `a deletion soon after a start is recorded up to its last row, but not beyond the present`() throws {
        let archive = try SampleArchive()
        try archive.write([.init(number: 0, time: start)])
        _ = try retention(archive).apply(wall: start, monotonic: 0)
        try archive.write([.init(number: 1, time: start + 5 * Self.minute)])
        var policy = ArchiveRetention()
        policy.maxBytes = 1
        let run = try RetentionRun(archive: "flow", store: archive.store, policy: policy, copies: 2, upload: nil)
        #expect(try run.apply(wall: start + 6 * Self.minute, monotonic: 0).deleted[.maxBytes]?.files == 2)
        let state = try #require(try archive.store.states()["flow"])
        #expect(state.deletedUntil == start + 5 * Self.minute && state.expiredUntil == state.deletedUntil)

        // The clock had been five minutes ahead.
        _ = try run.apply(wall: start + 2 * Self.minute, monotonic: Self.minute)
        #expect(try archive.store.states()["flow"]?.deletedUntil == start + 2 * Self.minute)
    }

    @Test func `a node's retention does not reach the copies of its earlier data directory`() throws {
        let (earlier, origin, core) = (try SampleArchive(), try SampleArchive(), try SampleArchive(node: "core"))
        try earlier.write([.init(number: 0, time: start)])
        try origin.write([.init(number: 1, time: start + Self.minute)])
        for listed in try earlier.store.files() + origin.store.files() {
            let transfer = CopyTransfer(listed, held: nil, reader: UnfinishedReader())
            while try transfer.step(CopyReceiver(core.store).receive) == .more {}
        }
        var policy = ArchiveRetention()
        policy.maxBytes = 1
        _ = try RetentionRun(archive: "flow", store: origin.store, policy: policy, copies: 2, upload: nil)
            .apply(wall: start + Self.day, monotonic: 0)
        var origins = ArchiveStore.Origins()
        origins.states[origin.node] = try origin.store.states()
        core.store.origins = origins
        #expect(try retention(core).apply(wall: start + 2 * Self.minute, monotonic: 0).deleted[.origin]?.files == 1)
        #expect(try core.search().numbers == [0])
    }

    @Test(arguments: [1, 40, 2000])
    func `an archive at its cap stays near it, however its rows are batched`(batch: Int) throws {
        var random = SplitMix64(seed: 5)
        var policy = ArchiveRetention()
        policy.maxBytes = 1 << 20
        policy.minFreeBytes = 0
        let archive = try SampleArchive()
        let writer = try archive.writer(maxFileBytes: 256 << 20, maxFileSize: policy.maxFileSize)
        let run = try RetentionRun(archive: "flow", store: archive.store, policy: policy, copies: 2, upload: nil)
        var hasDeleted = false
        let events = SampleArchive.events(0..<400, &random).map { event in
            var event = event
            event.padding = (0..<500).map { _ in String(random.next(), radix: 36) }.joined()
            return event
        }
        for first in stride(from: 0, to: events.count, by: batch) {
            try archive.append(Array(events[first...].prefix(batch)), to: writer)
            try archive.finishSealed()
            if try !run.apply(wall: start + 1000, monotonic: 0).deleted.isEmpty { hasDeleted = true }
            let size = try archive.store.files().reduce(0) { $0 + $1.entry.bytes }
            #expect(size <= 1 << 20 && (!hasDeleted || size > 800 << 10), "after row \(first)")
        }
        #expect(hasDeleted)
    }

    @Test func `rows that were written while the clock was behind stay as long as their predecessors`() throws {
        let archive = try SampleArchive()
        try archive.write([
            .init(number: 0, time: start), .init(number: 1, time: start - 30 * Self.day),
            .init(number: 2, time: start + 1),
        ])
        let run = try retention(archive)
        #expect(try run.apply(wall: start + 2, monotonic: 0).deleted.isEmpty)
        #expect(try run.apply(wall: start + 8 * Self.day, monotonic: 8 * Self.day).deleted[.maxAge]?.files == 3)
    }
}

@Suite struct ArchiveObjectTests {
    private func offload(_ archive: SampleArchive, to bucket: MemoryBucket) throws {
        let upload = ArchiveUpload(archive: "flow", store: archive.store, target: try MemoryBucket.target())
        for listed in try upload.pending() {
            #expect(try upload.upload(listed, to: bucket) == .uploaded)
            try listed.file.delete()
        }
    }

    @Test(arguments: [Duration.zero, .seconds(60)])
    func `objects give the rows that their files gave, in order`(budget: Duration) throws {
        var random = SplitMix64(seed: 1)
        let (archive, bucket) = (try SampleArchive(), MemoryBucket())
        let events = SampleArchive.events(0..<3000, &random).map {
            SampleArchive.Event(number: $0.number, time: $0.time + Int64($0.number) * 60_000)
        }
        try archive.write(events, maxFileBytes: 150_000)
        var filters = [ArchiveFilter(), ArchiveFilter()]
        (filters[1].client, filters[1].since, filters[1].until) = ("dev-7", events[700].time, events[2500].time)
        let expected = try filters.map { try archive.search($0).numbers }
        try offload(archive, to: bucket)
        let found = try filters.map {
            try SampleArchive.numbers(bucket.search(archive, $0, budget: budget), limit: 700).numbers
        }
        #expect(found == expected && expected[1].count == 36)
    }

    @Test func `adjacent frames take one request, and cached indexes none`() throws {
        var random = SplitMix64(seed: 2)
        let (archive, bucket) = (try SampleArchive(), MemoryBucket())
        try archive.write(SampleArchive.events(0..<2000, &random))
        try offload(archive, to: bucket)
        #expect(try SampleArchive.numbers(bucket.search(archive)).numbers.count == 2000)
        #expect(bucket.reads == 3)
        #expect(try SampleArchive.numbers(bucket.search(archive)).numbers.count == 2000)
        #expect(bucket.reads == 4)
    }

    @Test func `other content under a key is a conflict, and another prefix gets the file again`() throws {
        let (first, second, bucket) = (try SampleArchive(), try SampleArchive(), MemoryBucket())
        try first.write([.init(number: 1, time: SampleArchive.start)])
        try second.write([.init(number: 2, time: SampleArchive.start)])
        let outcomes = try [(first, "p/"), (second, "p/"), (first, "p/"), (first, "q/")].map { archive, prefix in
            let upload = ArchiveUpload(
                archive: "flow", store: archive.store, target: try MemoryBucket.target(prefix: prefix))
            return try upload.pending().map { try upload.upload($0, to: bucket) }
        }
        #expect(outcomes == [[.uploaded], [.conflict], [], [.uploaded]])
    }
}
