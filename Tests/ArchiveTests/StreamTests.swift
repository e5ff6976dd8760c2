import Archive
import Broker
import Buffers
import Logging
import Streams
import TestSupport
import Testing
import Topics

struct StreamTests {
    private let nodes = ["a", "b", "c"]
    private let source: SampleStream
    private let hub: StreamHub

    init() throws {
        source = try SampleStream(nodes: nodes)
        hub = StreamHub(source: source, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    }

    private func publish(rounds: Int, _ random: inout SplitMix64) throws -> [Int] {
        try (0..<rounds).flatMap { _ in
            try source.publish(.random(in: 1...30, using: &random), on: nodes[.random(in: 0..<3, using: &random)])
        }
    }

    @Test(
        arguments: [
            ("$stream/flow/chat/+", "flow", nil, "chat/+"), ("$stream/flow", "flow", nil, nil),
            ("$s/-1h/chat/#", nil, "-1h", "chat/#"), ("$stream//a", "", nil, "a"),
        ] as [(String, String?, String?, String?)])
    func `a filter is taken apart`(text: String, name: String?, offset: String?, filter: String?) throws {
        let parsed = try #require(StreamFilter(text))
        #expect(parsed.name == name && parsed.offset == offset && parsed.filter == filter)
    }

    @Test(arguments: ["$stream", "$streams/a", "$share/g/a", "$SYS/#", "s/a/b"])
    func `other filters are not streams`(text: String) { #expect(StreamFilter(text) == nil) }

    @Test(
        arguments: [
            ("earliest", 0), ("0", 0), ("latest", 1_800_000_000_000), ("-1h30m", 1_799_994_600_000),
            ("2s", 1_799_999_998_000),
            ("1767344400123999", 1_767_344_400_123), ("2026-01-02T17:00:00+08:00", 1_767_344_400_000),
        ] as [(String, Int64)])
    func `an offset is a time`(text: String, time: Int64) {
        #expect(StreamOffset(text, now: SampleArchive.start) == .time(time))
    }

    @Test(arguments: [
        "", "1767344400000000000", "-1", "-1y", "1767344400", "1767344400000", "Earliest", "cAAA",
        "99999999999999999999",
    ])
    func `a bad offset is refused`(text: String) {
        #expect(throws: StreamRefusal.invalidOffset) { try hub.locate("flow", filter: "#", offset: text) }
    }

    @Test func `an unknown stream and another stream's cursor are refused`() {
        #expect(throws: StreamRefusal.unknownStream) { try hub.locate("other", filter: "#", offset: "latest") }
        let cursor = StreamCursor(stream: "other", since: 0).text
        #expect(throws: StreamRefusal.foreignCursor) { try hub.locate("flow", filter: "#", offset: cursor) }
    }

    @Test func `a reader beyond the limit is refused until another has closed`() throws {
        defer { hub.stop() }
        let clients = try (0..<8).map { _ in try StreamClient(hub, offset: "latest") }
        #expect(throws: StreamRefusal.tooManyReaders(limit: 8)) { try StreamClient(hub, offset: "latest") }
        clients[0].close()
        try StreamClient(hub, offset: "latest").close()
    }

    @Test func `readers get the past and the present once and in order, from a time or any cursor`() throws {
        defer { hub.stop() }
        var random = SplitMix64(seed: TestSize.seed)
        var all = try publish(rounds: 40, &random)
        let past = all.count
        let whole = try StreamClient(hub, offset: "earliest")
        let narrow = try StreamClient(hub, filter: "plant/\"3\"/+", offset: "\((SampleArchive.start + 100) * 1000)")
        let latest = try StreamClient(hub, offset: "latest")
        all += try publish(rounds: 40, &random)
        try #require(whole.read { $0.numbers.count >= all.count && !$0.caughtUpAfter.isEmpty })
        let cursors = whole.received.cursors
        let places = [0, past - 1, past, all.count - 1, .random(in: all.indices, using: &random)]
        let resumed = try places.map { try StreamClient(hub, offset: cursors[$0]) }
        all += try publish(rounds: 10, &random)

        let expected = [(whole, all), (narrow, all.filter { $0 >= 100 && $0 % 7 == 3 }), (latest, Array(all[past...]))]
        for (client, numbers) in expected + zip(resumed, places).map({ ($0, Array(all[($1 + 1)...])) }) {
            #expect(client.read { $0.numbers.count >= numbers.count })
            #expect(client.received.numbers == numbers)
            #expect(client.received.gaps == [])
        }
        #expect(whole.received.caughtUpAfter[0] >= past)
    }

    @Test func `a follower that stops reading holds little, and loses nothing`() throws {
        defer { hub.stop() }
        let (slow, fast) = (try StreamClient(hub, offset: "latest"), try StreamClient(hub, offset: "latest"))
        try #require(slow.read { !$0.caughtUpAfter.isEmpty })
        let all = try source.publish(3000, on: "a")
        try #require(fast.read { $0.numbers.count >= all.count })
        #expect(slow.received.unreleased < 300 << 10)
        #expect(slow.read { $0.numbers.count >= all.count && $0.caughtUpAfter.count == 2 })
        #expect(slow.received.numbers == all)
    }

    @Test func `a file without a copy is awaited, although its node's later files have copies`() throws {
        defer { hub.stop() }
        let numbers = try source.publish(200, on: "b")
        source.stop("b", uncopied: 0, uncopiedFile: 2)
        let client = try StreamClient(hub, offset: "earliest")
        try #require(client.read { !$0.caughtUpAfter.isEmpty })
        source.start("b")
        let later = try source.publish(1, on: "b")
        #expect(client.read { $0.numbers.last == later.last })
        #expect(client.received.numbers == numbers + later)
    }

    @Test(arguments: [6, 0])
    func `the rest of a node that was down comes late, to those that lack it`(copied: Int) throws {
        defer { hub.stop() }
        let early = try source.publish(10, on: "b")
        let ahead = try StreamClient(hub, offset: "earliest")
        try #require(ahead.read { $0.numbers == early })
        source.stop("b", uncopied: 10 - copied)
        // A node whose shared reader has not seen the last rows.
        let other = StreamHub(source: source, logger: Logger(label: "test"))
        defer { other.stop() }
        let behind = [try StreamClient(hub, offset: "earliest"), try StreamClient(other, offset: "earliest")]
        let moved = try StreamClient(other, offset: ahead.received.cursors[7])
        for client in behind + [moved] { try #require(client.read { !$0.caughtUpAfter.isEmpty }) }
        let meanwhile = try source.publish(5, on: "a")
        for client in behind + [moved, ahead] { try #require(client.read { $0.numbers.last == meanwhile.last }) }
        let resumed = try StreamClient(hub, offset: try #require(behind[0].received.cursors.last))
        source.start("b")
        let later = try source.publish(3, on: "b")

        let expected = [
            (ahead, early + meanwhile + later), (moved, meanwhile + early[8...] + later),
            (resumed, early[copied...] + later),
        ]
        for (client, numbers) in expected
            + behind.map({ ($0, early[..<copied] + meanwhile + early[copied...] + later) })
        {
            #expect(client.read { $0.numbers.last == later.last })
            #expect(client.received.numbers == Array(numbers))
        }
        #expect(behind[0].read { $0.caughtUpAfter.count == 2 } && behind[0].received.caughtUpAfter[1] >= 15)
    }

    @Test func `files that were deleted after a cursor are a gap, and earlier ones are not`() throws {
        defer { hub.stop() }
        let all = try source.publish(200, on: "a")
        let first = try StreamClient(hub, offset: "earliest")
        try #require(first.read { $0.numbers == all })
        for number in [1, 2] { try source.deleteFile(number, of: "a") }
        let clients = try [first.received.cursors[0], first.received.cursors[150], "earliest"].map {
            try StreamClient(hub, offset: $0)
        }
        for client in clients { try #require(client.read { $0.numbers.last == all.last }) }
        #expect(clients.map { $0.received.gaps.map(\.cause) } == [["retention"], [], []])
        #expect(clients[0].received.numbers == clients[2].received.numbers)
    }

    @Test func `a cursor from before a node's archive was deleted finds the new files`() throws {
        defer { hub.stop() }
        let old = try source.publish(200, on: "a")
        let first = try StreamClient(hub, offset: "earliest")
        try #require(first.read { $0.numbers == old })
        source.wait(milliseconds: 10_000)
        try source.add("a")
        let new = try source.publish(5, on: "a")
        for client in [first, try StreamClient(hub, offset: first.received.cursors[199])] {
            #expect(client.read { $0.numbers.suffix(5) == new[...] })
        }
    }

    @Test func `the rest of a node that has left is read when it joins again`() throws {
        defer { hub.stop() }
        let all = try source.publish(10, on: "b")
        source.stop("b", uncopied: 4)
        source.remove("b")
        let client = try StreamClient(hub, offset: "earliest")
        try #require(client.read { !$0.caughtUpAfter.isEmpty })
        #expect(client.received.numbers == Array(all[..<6]))
        source.start("b")
        #expect(client.read { $0.numbers == all })
    }

    @Test func `a cursor forgets a node an hour after it has left, and does not read it again`() throws {
        defer { hub.stop() }
        let old = try source.publish(5, on: "c")
        source.remove("c")
        source.wait(milliseconds: 7_200_000)
        let first = try StreamClient(hub, offset: "earliest")
        try #require(first.read { !$0.caughtUpAfter.isEmpty })
        let new = try source.publish(2, on: "a")
        try #require(first.read { $0.numbers == old + new })
        let cursor = first.received.cursors[5]
        #expect(StreamCursor(cursor)?.marks.count == 2)
        let resumed = try StreamClient(hub, offset: cursor)
        #expect(resumed.read { !$0.caughtUpAfter.isEmpty })
        #expect(resumed.received.numbers == [new[1]])
    }
}
