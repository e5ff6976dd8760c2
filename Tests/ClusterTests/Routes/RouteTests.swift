import Buffers
import Mesh
import TestSupport
import Testing

@Suite struct RouteTests {
    @Test(arguments: 1...TestSize.count(5, full: 15))
    func `all nodes come to the union of what each subscribes to`(_ seed: UInt64) throws {
        let (count, problems) = try RouteSimulation.runAll(in: "routes", seed: seed)
        #expect(count >= 5)
        #expect(problems == [])
    }

    @Test func `a missing delta is noticed and asked for once`() {
        var local = LocalRoutes()
        var copy = PeerRoutes()
        dump(&local, to: &copy)
        var deltas: [OutputBuffer] = []
        for number in 0..<4 {
            local.change(RouteKey(filter: "t/\(number)"), members: 1)
            if let delta = local.takeDelta() { deltas.append(delta) }
        }
        var changes: [RouteChange] = []
        #expect(copy.apply(deltas[0].bytes, changes: &changes) == .applied)
        #expect(copy.apply(deltas[2].bytes, changes: &changes) == .needsDump)
        #expect(copy.apply(deltas[3].bytes, changes: &changes) == .ignored)
        #expect(changes.map(\.key.filter) == ["t/0"])
        dump(&local, to: &copy)
        #expect(copy.count == 4)
        #expect(local.summary.withUnsafeBytes { copy.compare(with: $0) } == .equal)
    }

    @Test func `a change that is taken back before a delta is taken is not told`() {
        var local = LocalRoutes()
        local.change(RouteKey(filter: "t"), members: 1)
        local.change(RouteKey(filter: "t"), members: -1)
        #expect(local.takeDelta() == nil)
        #expect(local.version == 0)
        #expect(local.count == 0)
    }

    @Test func `only a change that asks for more messages is an addition`() {
        var local = LocalRoutes()
        let key = RouteKey(filter: "t")
        #expect(local.change(key, members: 1, stored: 1) == 1)
        _ = local.takeDelta()
        #expect(local.change(key, members: 1, stored: 1) == 1)
        // The first subscriber that gets QoS 1 over the link.
        #expect(local.change(key, members: 1) == 2)
        _ = local.takeDelta()
        #expect(local.change(key, members: 1) == 2)
        #expect(local.change(key, members: -2) == 2)
    }

    @Test func `an addition is confirmed when the last node has its dump and its delta`() {
        var confirmations = RouteConfirmations()
        confirmations.post(through: 1, batches: [], now: 0)
        #expect(confirmations.confirmed == 1)
        for slot in 0..<2 { confirmations.beginDump(to: slot, now: 0) }
        confirmations.endDump(to: 0, batch: 2)
        confirmations.post(through: 2, batches: [(0, 3), (1, 2)], now: 0)
        confirmations.acknowledge(upTo: 2, by: 0)
        confirmations.acknowledge(upTo: 2, by: 1)
        #expect(confirmations.confirmed == 0)
        confirmations.endDump(to: 1, batch: 3)
        confirmations.acknowledge(upTo: 3, by: 1)
        #expect(confirmations.confirmed == 1)
        confirmations.acknowledge(upTo: 3, by: 0)
        #expect(confirmations.confirmed == 2)
    }

    @Test func `a late node is not waited for until it has caught up`() {
        var confirmations = RouteConfirmations()
        let timeout = ClusterTimeouts.standard.answer
        confirmations.beginDump(to: 7, now: 0)
        confirmations.endDump(to: 7, batch: 1)
        #expect(confirmations.checkTimeouts(now: timeout - 1) == [])
        #expect(confirmations.checkTimeouts(now: timeout) == [7])
        confirmations.post(through: 1, batches: [(7, 2)], now: timeout)
        #expect(confirmations.confirmed == 1)
        confirmations.acknowledge(upTo: 2, by: 7)
        confirmations.post(through: 2, batches: [(7, 3)], now: timeout)
        #expect(confirmations.confirmed == 1)
        confirmations.remove(7)
        #expect(confirmations.confirmed == 2)
    }

    @Test func `100,000 subscriptions are copied completely`() {
        var local = LocalRoutes()
        for number in 0..<100_000 { local.change(RouteKey(filter: "device/\(number)/command/+"), members: 1) }
        while local.takeDelta() != nil {}
        var copy = PeerRoutes()
        dump(&local, to: &copy)
        #expect(copy.count == 100_000)
    }

    @Test func `bytes that are cut off or changed are refused as a whole or read as entries, never trusted`() {
        var random = SplitMix64(seed: 7)
        var local = LocalRoutes()
        for number in 0..<50 {
            local.change(RouteKey(filter: "a/\(number)/+", group: number % 2 == 0 ? "g" : nil), members: 1, online: 1)
        }
        guard let delta = local.takeDelta() else {
            Issue.record("there is a delta")
            return
        }
        let whole = Array(delta.bytes)
        for length in 0..<whole.count {
            var copy = PeerRoutes()
            var fresh = LocalRoutes()
            dump(&fresh, to: &copy)
            var changes: [RouteChange] = []
            let outcome = whole[..<length].withUnsafeBytes { copy.apply($0, changes: &changes) }
            if outcome == .malformed { #expect(changes.isEmpty && copy.count == 0) }
        }
        for _ in 0..<20_000 {
            var bytes = whole
            for _ in 0...Int.random(in: 0..<4, using: &random) {
                bytes[Int.random(in: 0..<bytes.count, using: &random)] = UInt8.random(in: .min ... .max, using: &random)
            }
            var copy = PeerRoutes()
            var fresh = LocalRoutes()
            dump(&fresh, to: &copy)
            var changes: [RouteChange] = []
            _ = bytes.withUnsafeBytes { copy.apply($0, changes: &changes) }
            #expect(copy.count <= 50)
        }
    }

    @Test(arguments: ["a/#/b", "", "a+"])
    func `a filter that no client may have is refused`(_ filter: String) {
        var local = LocalRoutes()
        local.change(RouteKey(filter: "good"), members: 1)
        local.change(RouteKey(filter: filter), members: 1)
        var copy = PeerRoutes()
        var fresh = LocalRoutes()
        dump(&fresh, to: &copy)
        var changes: [RouteChange] = []
        #expect(local.takeDelta().map { copy.apply($0.bytes, changes: &changes) } == .malformed)
        #expect(changes.isEmpty)
    }

    private func dump(_ local: inout LocalRoutes, to copy: inout PeerRoutes) {
        var (dump, batch) = local.beginDump()
        var changes: [RouteChange] = []
        _ = copy.apply(batch.bytes, changes: &changes)
        while !dump.isFinished {
            batch = local.nextChunk(of: &dump)
            _ = copy.apply(batch.bytes, changes: &changes)
        }
    }
}
