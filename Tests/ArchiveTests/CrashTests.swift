import Archive
import Buffers
import Foundation
import Synchronization
import Testing

/// Each test crashes at the first change to a file, then in a new folder at the second, and so on until a run ends.
@Suite struct ArchiveCrashTests {
    private final class Counter: Sendable {
        let left: Atomic<Int>

        init(_ steps: Int) { left = Atomic(steps) }
    }

    /// - Returns: whether it has crashed. No change succeeds after the first that fails.
    private func crash(after steps: Int, _ body: () throws -> Void) throws -> Bool {
        let counter = Counter(steps)
        let result = Result {
            try CrashPoint.$isReached.withValue(
                { counter.left.subtract(1, ordering: .relaxed).oldValue <= 0 }, operation: body)
        }
        guard counter.left.load(ordering: .relaxed) >= 0 else { return true }
        try result.get()
        return false
    }

    /// Rows that do not compress, so that a file takes several chunks.
    private func events(_ seed: UInt64, count: Int) -> [SampleArchive.Event] {
        var random = SplitMix64(seed: seed)
        return SampleArchive.events(0..<count, &random).map { event in
            var event = event
            event.padding = (0..<60).map { _ in String(random.next(), radix: 36) }.joined()
            return event
        }
    }

    private func hiddenFiles(_ archive: SampleArchive) throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: archive.dataDirectory).filter { $0.contains("/.2") }
    }

    private func copy(from origin: SampleArchive, to holder: SampleArchive) throws {
        let reader = UnfinishedReader()
        let held = try holder.store.files()
        for listed in try origin.store.files() {
            let transfer = CopyTransfer(
                listed, held: held.first { $0.file.name == listed.file.name }?.entry, reader: reader)
            var progress = CopyTransfer.Progress.more
            while progress == .more {
                progress = try transfer.step { chunk throws(ArchiveError) in
                    guard let received = CopyChunk(decoding: chunk.encoded) else { throw ArchiveError("malformed") }
                    return try CopyReceiver(holder.store).receive(received)
                }
            }
            #expect(progress == .done)
        }
    }

    @Test(arguments: [1, 2] as [UInt64])
    func `writing and finishing lose and repeat no row`(seed: UInt64) throws {
        let events = events(seed, count: 30)
        for steps in 0... {
            let archive = try SampleArchive()
            let hasCrashed = try crash(after: steps) { try archive.write(events, maxFileBytes: 16_000) }
            archive.restart()
            // The WAL gives all rows again.
            try archive.write(events, maxFileBytes: 16_000)
            let found = try archive.search()
            #expect(found.numbers.sorted() == Array(0..<30) && found.damage.isEmpty, "step \(steps)")
            #expect(try hiddenFiles(archive) == [], "step \(steps)")
            guard hasCrashed else { return #expect(steps > 20) }
        }
    }

    @Test(arguments: [3, 4] as [UInt64])
    func `a copy has the first rows of its file after a crash, and then all`(seed: UInt64) throws {
        let events = events(seed, count: 400)
        let (open, finished) = (try SampleArchive(), try SampleArchive())
        let writer = try open.writer()
        try open.append(Array(events[..<330]), to: writer)
        try finished.write(events)
        for steps in 0... {
            let holder = try SampleArchive(node: "n2@h")
            let hasCrashed = try crash(after: steps) {
                try copy(from: open, to: holder)
                try copy(from: finished, to: holder)
            }
            holder.restart()
            let before = try holder.search()
            #expect(
                before.numbers.sorted() == Array(0..<before.numbers.count) && before.damage.isEmpty, "step \(steps)")
            try copy(from: open, to: holder)
            #expect(try holder.search().numbers.count == max(330, before.numbers.count), "step \(steps)")
            try copy(from: finished, to: holder)
            let after = try holder.search()
            #expect(after.numbers.sorted() == Array(0..<400) && after.damage.isEmpty, "step \(steps)")
            #expect(try hiddenFiles(holder) == [], "step \(steps)")
            guard hasCrashed else { return #expect(steps > 12) }
        }
    }

    @Test func `a partial copy is copied on, and rows that were not committed are not`() throws {
        let (origin, first, second) = (
            try SampleArchive(), try SampleArchive(node: "n2@h"), try SampleArchive(node: "n3@h")
        )
        let events = events(5, count: 500)
        let writer = try origin.writer()
        try origin.append(Array(events[..<100]), to: writer)
        try copy(from: origin, to: second)
        try origin.append(Array(events[100..<480]), to: writer)
        // After the rows are written, and before their checkpoint.
        #expect(try crash(after: 2) { try origin.append(Array(events[480...]), to: writer) })
        try copy(from: origin, to: first)
        try copy(from: first, to: second)
        #expect(try second.search().numbers.sorted() == Array(0..<480))
    }

    @Test func `an intact copy replaces a damaged file, and a damaged file is not taken for intact`() throws {
        let (origin, holder, other) = (
            try SampleArchive(), try SampleArchive(node: "n2@h"), try SampleArchive(node: "n3@h")
        )
        try origin.write(events(6, count: 200))
        try copy(from: origin, to: holder)
        let listed = try #require(try origin.store.files().first)
        var bytes = try Data(contentsOf: URL(fileURLWithPath: listed.file.path))
        bytes[1000] ^= 1
        try bytes.write(to: URL(fileURLWithPath: listed.file.path))
        let transfer = CopyTransfer(listed, held: nil, reader: UnfinishedReader())
        var progress = CopyTransfer.Progress.more
        while progress == .more { progress = try transfer.step(CopyReceiver(other.store).receive) }
        #expect(try progress == .corrupt && other.store.files().isEmpty)
        try copy(from: holder, to: origin)
        let found = try origin.search()
        #expect(found.numbers.count == 200 && found.damage.isEmpty)
    }

    @Test(arguments: [7, 8] as [UInt64])
    func `uploading and deleting leave each row on the disk or in the bucket`(seed: UInt64) throws {
        let events = events(seed, count: 40)
        let target = try MemoryBucket.target()
        var policy = ArchiveRetention()
        policy.maxBytes = 1
        policy.minFreeBytes = 0
        for steps in 0... {
            let (archive, bucket) = (try SampleArchive(), MemoryBucket())
            try archive.write(events, maxFileBytes: 12_000)
            func offload() throws {
                let upload = ArchiveUpload(archive: "flow", store: archive.store, target: target)
                let retention = try RetentionRun(
                    archive: "flow", store: archive.store, policy: policy, copies: 1, upload: target)
                for listed in try upload.pending() {
                    #expect(try upload.upload(listed, to: bucket) == .uploaded)
                    _ = try retention.apply(wall: SampleArchive.start + 1000, monotonic: 0)
                }
                _ = try retention.apply(wall: SampleArchive.start + 1000, monotonic: 0)
            }
            let hasCrashed = try crash(after: steps, offload)
            archive.restart()
            #expect(
                try SampleArchive.numbers(bucket.search(archive)).numbers.sorted() == Array(0..<40), "step \(steps)")
            try offload()
            #expect(try archive.store.files().isEmpty && hiddenFiles(archive).isEmpty, "step \(steps)")
            #expect(
                try SampleArchive.numbers(bucket.search(archive)).numbers.sorted() == Array(0..<40), "step \(steps)")
            guard hasCrashed else { return #expect(steps > 20) }
        }
    }
}
