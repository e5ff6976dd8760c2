import TestSupport
import Testing
import Topics

@testable import Mesh

@Suite struct ExclusiveClaimsTests {
    private final class Subscription {}

    private let filter = ByteString("x")
    private let mine = ByteString("mine")
    private let other = ByteString("other")

    @Test(arguments: 1...TestSize.count(40, full: 200))
    func `of clients that want a filter on linked nodes one gets it`(_ seed: UInt64) {
        var nodes = SimulatedExclusives(4, seed: seed)
        nodes.connectAll()
        while nodes.deliver() {}
        for round in 0..<40 {
            for _ in 0..<3 { nodes.claim() }
            while nodes.deliver() { #expect(nodes.subscribers.count <= 1, "round \(round)") }
            #expect(nodes.subscribers.count == 1, "round \(round)")
            #expect(nodes.holders == nodes.subscribers)
            nodes.release()
        }
    }

    @Test(arguments: 1...TestSize.count(40, full: 200))
    func `after any partitions and moves at most one client has a filter, and it can be had`(_ seed: UInt64) {
        var nodes = SimulatedExclusives(4, seed: seed)
        for round in 0..<20 {
            for step in 0..<60 {
                switch (step &* 7 &+ Int(seed)) % 10 {
                case 0, 1: nodes.cutOrConnect()
                case 2, 3: nodes.claim()
                case 4: nodes.move()
                case 5: nodes.release()
                default: _ = nodes.deliver()
                }
            }
            nodes.connectAll()
            while nodes.deliver() {}
            #expect(nodes.subscribers.count <= 1, "round \(round)")
            #expect(nodes.holders == nodes.subscribers, "round \(round)")
            nodes.claim()
            while nodes.deliver() {}
            #expect(nodes.subscribers.count == 1, "round \(round)")
        }
    }

    @Test func `a node without others asks nobody`() {
        var claims = ExclusiveClaims()
        let subscription = Subscription()
        #expect(claims.claim([filter], for: mine, at: 1, now: 0).actions.isEmpty)
        #expect(claims.allows(filter, mine))
        #expect(claims.add(filter, ObjectIdentifier(subscription), of: mine, at: 1).isEmpty)
        _ = claims.claim([filter], for: other, at: 2, now: 0)
        #expect(!claims.allows(filter, other))
        claims.release(filter, ObjectIdentifier(Subscription()))
        #expect(claims.holds == [ExclusiveHold(filter: filter, client: mine, time: 1)])
        claims.release(filter, ObjectIdentifier(subscription))
        #expect(claims.holds.isEmpty)
    }

    @Test func `what a claim does not use is free again`() {
        var claims = ExclusiveClaims()
        let claim = claims.claim([filter], for: mine, at: 1, now: 0).number
        claims.withdraw([filter], claim)
        #expect(claims.holds.isEmpty)
    }

    @Test func `a node that does not answer is waited for for five seconds, and told`() {
        var claims = ExclusiveClaims()
        _ = claims.nodeUp(3)
        let (claim, actions) = claims.claim([filter], for: mine, at: 1, now: 1000)
        #expect(actions == [.send(.claim(claim, client: mine, time: 1, filters: [filter]), to: 3)])
        #expect(claims.tick(now: 5999).isEmpty)
        #expect(!claims.allows(filter, mine))
        let hold = ExclusiveHold(filter: filter, client: mine, time: 1)
        #expect(claims.tick(now: 6000) == [.settled(claim), .send(.held([hold]), to: 3)])
        #expect(claims.allows(filter, mine))
        // It had somebody for longer: said late, but not too late.
        let older = ExclusiveHold(filter: filter, client: other, time: 0)
        #expect(claims.received(.held([older]), from: 3) == [.end(hold, holder: other)])
    }

    @Test func `a session that has come from another node has its filter for as long as there`() {
        var claims = ExclusiveClaims()
        _ = claims.nodeUp(3)
        let subscription = Subscription()
        let told = claims.add(filter, ObjectIdentifier(subscription), of: mine, at: 9)
        #expect(told == [.send(.held([ExclusiveHold(filter: filter, client: mine, time: 9)]), to: 3)])
        let older = ExclusiveHold(filter: filter, client: mine, time: 2)
        #expect(claims.received(.held([older]), from: 3).isEmpty)
        #expect(claims.holds == [older])
        let between = ExclusiveHold(filter: filter, client: other, time: 5)
        #expect(claims.received(.held([between]), from: 3) == [.send(.held([older]), to: 3)])
    }

    @Test func `a session that comes to where somebody else has its filter loses it`() {
        var claims = ExclusiveClaims()
        let (first, second) = (Subscription(), Subscription())
        _ = claims.add(filter, ObjectIdentifier(first), of: other, at: 1)
        // At the start both are there because an operator wanted it so.
        #expect(claims.add(filter, ObjectIdentifier(second), of: mine, at: 2).isEmpty)
        _ = claims.nodeUp(3)
        let hold = ExclusiveHold(filter: filter, client: mine, time: 2)
        #expect(claims.add(filter, ObjectIdentifier(second), of: mine, at: 2) == [.end(hold, holder: other)])
        #expect(claims.has(filter, ObjectIdentifier(first)))
    }

    @Test func `damaged messages are none`() {
        let hold = ExclusiveHold(filter: filter, client: mine, time: 7)
        for message: ExclusiveMessage in [
            .claim(5, client: mine, time: 7, filters: [filter, other]), .answer(5, refused: [filter]), .held([hold]),
        ] {
            let bytes = message.bytes
            #expect(bytes.withUnsafeBytes { ExclusiveMessage($0) } == message)
            #expect(bytes.dropLast().withUnsafeBytes { ExclusiveMessage($0) } == nil)
        }
    }
}
