import Buffers
import Mesh
import Testing

@Suite struct RetainedReplicaTests {
    private static let wall: Int64 = 1_800_000_000_000

    private func withTopic<R>(_ topic: String, _ body: (Bytes) -> R) -> R { Array(topic.utf8).withUnsafeBytes(body) }

    @Test(arguments: 1...50)
    func `replicas that exchange their differences are the same, whatever came in which order`(_ seed: UInt64) {
        var random = SplitMix64(seed: seed)
        // Clocks that are seconds apart.
        var replicas = (0..<3).map { RetainedReplica(origin: UInt64($0)) }
        for step in 0..<600 {
            let node = Int.random(in: 0..<3, using: &random)
            let topic = "t/\(Int.random(in: 0..<40, using: &random))"
            let isDeleted = Int.random(in: 0..<3, using: &random) == 0
            let wall = Self.wall + Int64(step) + Int64(node) * 2000
            let stamp = withTopic(topic) { replicas[node].write($0, isDeleted: isDeleted, wall: wall) }
            let other = Int.random(in: 0..<3, using: &random)
            if other != node {
                _ = withTopic(topic) {
                    replicas[other].admit($0, stamp: stamp, isDeleted: isDeleted, wall: wall)
                }
            }
        }
        for a in 0..<3 { for b in 0..<3 where a != b { exchange(&replicas, from: a, to: b) } }
        for a in 0..<3 { for b in 0..<3 where a != b { exchange(&replicas, from: a, to: b) } }
        for number in 0..<40 {
            let entries = withTopic("t/\(number)") { topic in replicas.map { $0[topic] } }
            #expect(entries[0] == entries[1] && entries[1] == entries[2])
        }
        #expect(compare(&replicas[0], with: replicas[1]) == [])
    }

    /// What one makes of the other's digest.
    private func compare(
        _ replica: inout RetainedReplica, with other: RetainedReplica, wall: Int64 = wall, otherWall: Int64 = wall
    ) -> [Int]? {
        Array(other.digest(wall: otherWall)).withUnsafeBytes { replica.differences(from: $0, wall: wall) }
    }

    private func exchange(_ replicas: inout [RetainedReplica], from: Int, to: Int) {
        for bucket in compare(&replicas[from], with: replicas[to]) ?? [] {
            for (topic, entry) in replicas[from].entries(in: bucket, wall: Self.wall) {
                _ = topic.withUnsafeBytes {
                    replicas[to].admit(
                        $0, stamp: entry.stamp, isDeleted: entry.isDeleted, wall: Self.wall + 10_000)
                }
            }
        }
    }

    @Test func `what follows something seen of another node is later, whatever the clocks say`() {
        var replica = RetainedReplica(origin: 1)
        let ahead = RetainedStamp(time: HybridClock.reading(wall: Self.wall + 60_000), origin: 2)
        let stamp = withTopic("t") { topic in
            #expect(replica.admit(topic, stamp: ahead, isDeleted: false, wall: Self.wall) == .admitted)
            return replica.write(topic, isDeleted: true, wall: Self.wall)
        }
        #expect(stamp > ahead)
    }

    /// Times count from ``wall``.
    private func stamp(_ client: String = "device", connectedAt: Int64, at time: Int64, isWill: Bool = false)
        -> RetainedStamp
    {
        let writer = withTopic(client) {
            RetainedWriter(client: $0, connectedAt: Self.wall + connectedAt, isWill: isWill)
        }
        return RetainedStamp(time: HybridClock.reading(wall: Self.wall + time), origin: writer.origin)
    }

    /// The stamps that are left after each rotation of the list, forwards and backwards.
    private func winners(of stamps: [RetainedStamp]) -> Set<RetainedStamp?> {
        let orders = stamps.indices.map { Array(stamps[$0...] + stamps[..<$0]) }
        return Set(
            (orders + orders.map { Array($0.reversed()) }).map { order in
                var replica = RetainedReplica(origin: 1)
                return withTopic("t") { topic in
                    for stamp in order { _ = replica.admit(topic, stamp: stamp, isDeleted: false, wall: Self.wall) }
                    return replica[topic]?.stamp
                }
            })
    }

    @Test func `a will and a late packet lose to their client's next connection, in any order`() {
        let next = stamp(connectedAt: 100, at: 110)
        let will = stamp(connectedAt: 0, at: 60_000, isWill: true)
        #expect(winners(of: [next, stamp(connectedAt: 0, at: 1000), will]) == [next])
    }

    @Test func `a will replaces the messages of its own and earlier connections, and of other clients`() {
        let will = stamp(connectedAt: 0, at: 1000, isWill: true)
        for other in [
            stamp(connectedAt: 0, at: 10), stamp(connectedAt: -100, at: 10), stamp("other", connectedAt: 5, at: 10),
        ] {
            #expect(winners(of: [other, will]) == [will])
        }
    }

    @Test func `a wrong time of a CONNECT does not block the client's later messages`() {
        let later = stamp(connectedAt: 0, at: 6000)
        #expect(winners(of: [stamp(connectedAt: 100, at: 110), later]) == [later])
        #expect(winners(of: [stamp(connectedAt: 300_000, at: 110), later]) == [later])
    }

    @Test func `a clock that is wrong by more than a day is not followed`() {
        var replica = RetainedReplica(origin: 1)
        let far = RetainedStamp(time: HybridClock.reading(wall: Self.wall + 2 * RetainedReplica.largestLead), origin: 2)
        #expect(withTopic("t") { replica.admit($0, stamp: far, isDeleted: false, wall: Self.wall) } == .refused)
    }

    @Test func `tombstones go after a day, and the oldest when there are too many`() {
        var replica = RetainedReplica(origin: 1, mostTombstones: 10)
        for number in 0..<25 { _ = withTopic("t/\(number)") { replica.write($0, isDeleted: true, wall: Self.wall) } }
        #expect(replica.sweep(wall: Self.wall).count == 15)
        #expect(replica.tombstoneCount == 10)
        #expect(withTopic("t/0") { replica[$0] } == nil)
        #expect(withTopic("t/24") { replica[$0] } != nil)
        _ = replica.sweep(wall: Self.wall + RetainedReplica.tombstoneLife + 1000)
        #expect(replica.tombstoneCount == 0)
    }

    @Test func `deleting the same topics again and again takes no more room`() {
        var replica = RetainedReplica(origin: 1, mostTombstoneBytes: 20_000)
        func delete(_ topic: String, after milliseconds: Int64 = 0) {
            _ = withTopic(topic) { replica.write($0, isDeleted: true, wall: Self.wall + milliseconds) }
            _ = replica.sweep(wall: Self.wall + milliseconds, most: 2)
        }
        delete("first")
        for number in 0..<10_000 {
            delete("again")
            if number % 2 == 0 { _ = withTopic("again") { replica.write($0, isDeleted: false, wall: Self.wall) } }
        }
        #expect(replica.queuedCount <= 2)
        // One that is always young keeps none of the others from going.
        delete("old")
        delete("first", after: RetainedReplica.tombstoneLife)
        _ = replica.sweep(wall: Self.wall + RetainedReplica.tombstoneLife + 1000)
        #expect(withTopic("old") { replica[$0] } == nil)
        #expect(withTopic("first") { replica[$0] } != nil)
        // And they are bounded in bytes, whoever makes them up.
        for number in 0..<200 {
            delete(String(repeating: "x", count: 1000) + "\(number)", after: RetainedReplica.tombstoneLife)
        }
        #expect((1...20).contains(replica.tombstoneCount) && replica.queuedCount <= 20)
    }

    @Test func `a clock that was wrong for a moment keeps nobody apart`() {
        var (here, there) = (RetainedReplica(origin: 1), RetainedReplica(origin: 2))
        let ahead = Self.wall + 2 * RetainedReplica.largestLead
        func tell() {
            for bucket in 0..<RetainedReplica.bucketCount {
                for (topic, entry) in here.entries(in: bucket, wall: Self.wall + 10) {
                    _ = topic.withUnsafeBytes {
                        there.admit($0, stamp: entry.stamp, isDeleted: entry.isDeleted, wall: Self.wall + 10)
                    }
                }
            }
        }
        _ = withTopic("then") { here.write($0, isDeleted: false, wall: ahead) }
        _ = withTopic("deleted then") { here.write($0, isDeleted: true, wall: ahead) }
        #expect(compare(&here, with: there) != nil)
        // What comes of others is news all the same.
        let stamp = withTopic("then") { there.write($0, isDeleted: false, wall: Self.wall + 1) }
        #expect(withTopic("then") { here.admit($0, stamp: stamp, isDeleted: false, wall: Self.wall + 1) } == .admitted)
        _ = withTopic("now") { here.write($0, isDeleted: false, wall: Self.wall + 2) }
        tell()
        #expect(withTopic("now") { there[$0] } != nil && withTopic("deleted then") { there[$0] } != nil)
        #expect(compare(&here, with: there) == [])
    }

    /// Its topics neither become older than others' nor do deleted ones come back.
    @Test(arguments: [0, 1_000_000_000_000, wall - 30 * 24 * 3600 * 1000])
    func `a clock that is not set yet makes nothing older`(early: Int64) {
        var (here, there) = (RetainedReplica(origin: 1), RetainedReplica(origin: 2))
        let older = withTopic("t") { there.write($0, isDeleted: false, wall: Self.wall) }
        let other = withTopic("other") { there.write($0, isDeleted: false, wall: Self.wall + 1) }
        let newest = RetainedStamp(time: HybridClock.reading(wall: Self.wall + 5), origin: 1)
        withTopic("t") { here.restore($0, stamp: newest, isDeleted: false) }
        withTopic("deleted") { here.restore($0, stamp: newest, isDeleted: true) }
        withTopic("other") { here.restore($0, stamp: other, isDeleted: false) }
        #expect(compare(&here, with: there, wall: early)?.isEmpty == false)
        #expect(here.sweep(wall: early).isEmpty)
        for bucket in 0..<RetainedReplica.bucketCount { _ = here.entries(in: bucket, wall: early) }
        let written = withTopic("written") { here.write($0, isDeleted: false, wall: early) }
        #expect(withTopic("t") { here[$0]?.stamp } == newest && withTopic("deleted") { here[$0]?.isDeleted } == true)
        #expect(written > newest && written > older)
    }

    @Test func `two clocks that were wrong together keep nobody apart once they are right`() {
        var (one, two) = (RetainedReplica(origin: 1), RetainedReplica(origin: 2))
        let ahead = Self.wall + 30 * RetainedReplica.largestLead
        let stamp = withTopic("t") { one.write($0, isDeleted: false, wall: ahead) }
        #expect(withTopic("t") { two.admit($0, stamp: stamp, isDeleted: false, wall: ahead) } == .admitted)
        // They meet again; a third one was right all the time.
        var third = RetainedReplica(origin: 3)
        #expect(compare(&two, with: third) != nil && compare(&third, with: two) != nil)
        let later = withTopic("t") { two.write($0, isDeleted: false, wall: Self.wall + 5) }
        #expect(withTopic("t") { third.admit($0, stamp: later, isDeleted: false, wall: Self.wall + 6) } == .admitted)
        let answer = withTopic("u") { third.write($0, isDeleted: false, wall: Self.wall + 7) }
        #expect(withTopic("u") { two.admit($0, stamp: answer, isDeleted: false, wall: Self.wall + 8) } == .admitted)
    }

    @Test func `a digest that is cut off is none`() {
        var replica = RetainedReplica(origin: 1)
        let digest = Array(replica.digest(wall: Self.wall))
        for length in [0, 1, 8, digest.count - 1] {
            #expect(digest[..<length].withUnsafeBytes { replica.differences(from: $0, wall: Self.wall) } == nil)
        }
    }
}

extension Array<UInt8> {
    /// The bytes of a buffer that nobody else keeps.
    fileprivate init(_ buffer: OutputBuffer) { self = withExtendedLifetime(buffer) { Array(buffer.bytes) } }
}
