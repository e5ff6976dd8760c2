import Sessions
import Testing

/// Which node may act for a session. [ADR-0013]
@Suite struct SessionHolderTests {
    private let nodes: TestNodes

    init() throws { nodes = try TestNodes() }

    @Test func `a new session is granted to the node that asks, and only once`() throws {
        try nodes.send(nodes.attach(), from: 2)
        #expect(nodes.events == [.granted(to: 2)])
        let epoch = try nodes.session().epoch
        try nodes.send(nodes.attach(), from: 2)
        #expect(nodes.events == [.refused(.alreadyHeld)])
        #expect(nodes.machine.sessions.map(\.epoch) == [epoch])
    }

    @Test func `a holder hands a session over with its queue, under a new epoch`() throws {
        let session = try nodes.connect()
        let epoch = session.epoch
        try nodes.send(nodes.publish("t1"))
        try nodes.send(nodes.attach { $0.epoch = epoch }, from: 2)
        #expect(nodes.events == [.refused(.busy)])
        try nodes.send(.handOver(epoch: epoch, client: session.client, to: Holder(run: 2, shard: 5)))
        #expect(session.holder == Holder(run: 2, shard: 5) && session.epoch > epoch)
        #expect(try nodes.bodies() == ["t1"])
    }

    @Test func `a session that is handed over to a fenced node stays with its holder`() throws {
        let session = try nodes.connect()
        try nodes.apply(.fence(run: 2, heirs: [3]))
        try nodes.send(for: session) { .handOver(epoch: $0, client: session.client, to: Holder(run: 2, shard: 0)) }
        #expect(nodes.events == [.granted(to: 1)])
    }

    @Test func `a forced takeover is remembered until the former holder has heard of it`() throws {
        let session = try nodes.connect()
        let epoch = session.epoch
        try nodes.takeOver(session, at: 2)
        #expect(nodes.events == [.revoked(epoch: epoch, from: 1), .granted(to: 2)])
        #expect(nodes.machine.nodes[1]?.revoked == [epoch: session.client])
        try nodes.send(.forget(epoch: epoch))
        #expect(nodes.machine.nodes[1]?.revoked == [:])
    }

    @Test func `a delayed takeover does not disturb a later holder`() throws {
        let session = try nodes.connect()
        let delayed = nodes.attach { ($0.epoch, $0.isForced) = (session.epoch, true) }
        try nodes.takeOver(session, at: 2)
        try nodes.send(delayed, from: 3)
        #expect(nodes.events == [.refused(.busy)])
    }

    @Test func `another user, an older connection and a closed one take no session`() throws {
        let epoch = try nodes.connect { ($0.isOnline, $0.connectedAt) = (true, 100) }.epoch
        let cases: [((inout Attach) -> Void, Attach.Refusal)] = [
            ({ $0.owner = [2] }, .otherUser), ({ $0.connection = .accepted(at: 99) }, .stale),
            ({ $0.isAbandoned = true }, .stale),
        ]
        for (change, refusal) in cases {
            let attach = nodes.attach { attach in
                (attach.epoch, attach.isForced) = (epoch, true)
                change(&attach)
            }
            try nodes.send(attach, from: 2)
            #expect(nodes.events == [.refused(refusal)])
        }
    }

    @Test func `the commands of a former holder do nothing, with either epoch`() throws {
        let session = try nodes.connect()
        let stale = session.epoch
        try nodes.send(nodes.publish("t1"))
        try nodes.takeOver(session, at: 2)
        for epoch in [stale, session.epoch] {
            try nodes.send(
                .acknowledge(epoch: epoch, 0..<1), .unsubscribe(epoch: epoch, filter: Array("t".utf8)),
                .beginFlow(epoch: epoch, identifier: 1), nodes.publish("t2") { $0.epoch = epoch },
                .delete(epoch: epoch, reason: 1, sentBelow: 0, reportsDrops: false),
                .update(epoch: epoch, SessionStatus(), record: []))
            #expect(nodes.events == [.revoked(epoch: epoch, from: 1)])
        }
        #expect(try nodes.bodies() == ["t1"])
        #expect(session.image.subscriptions.count == 1 && session.image.flows.isEmpty && session.image.record == [1])
    }

    @Test func `all that an online holder was fed counts as sent after a takeover`() throws {
        let session = try nodes.connect { ($0.isOnline, $0.window) = (true, 2) }
        try nodes.send(nodes.publish("t1"), nodes.publish("t2"), nodes.publish("t3"))
        try nodes.takeOver(session, at: 2)
        #expect(session.image.sent.map(\.position) == [0, 1])
        #expect(!session.status.isOnline)
    }

    @Test func `a fence spreads a node's sessions over the heirs, and its batches do nothing`() throws {
        let sessions = try ["a", "b", "c"].map { try nodes.connect($0) }
        try nodes.apply(.fence(run: 1, heirs: [1, 2, 3]))
        #expect(sessions.map(\.run) == [2, 3, 2])
        try nodes.send(nodes.publish("t1"), nodes.attach("d"), from: 1)
        #expect(nodes.machine.sessions.map(\.queue.count) == [0, 0, 0])
    }

    @Test func `a node is not fenced without a live heir`() throws {
        let session = try nodes.connect()
        try nodes.apply(.fence(run: 2, heirs: [3]))
        try nodes.apply(.fence(run: 1, heirs: [1, 2, 9]))
        #expect(nodes.machine.nodes[1]?.isFenced == false && session.run == 1)
    }

    @Test func `a restarted node inherits the sessions of its previous run`() throws {
        let (own, other) = (try nodes.connect("a") { $0.isOnline = true }, try nodes.connect("b", at: 2))
        try nodes.apply(.register(Registration(run: 4, name: "n1")))
        #expect(own.run == 4 && !own.status.isOnline && other.run == 2)
        #expect(nodes.machine.nodes.keys.sorted() == [2, 3, 4])
    }

    @Test func `a repeated registration changes nothing`() throws {
        let epoch = try nodes.connect().epoch
        try nodes.apply(.register(Registration(run: 1, name: "n1")))
        #expect(try nodes.session().epoch == epoch)
        #expect(nodes.machine.nodes[1]?.registration.confirmed == 2)
    }

    @Test func `the heir of an offline session expires it, and the client then gets an empty one`() throws {
        let session = try nodes.connect()
        try nodes.send(nodes.publish("t1"), nodes.publish("t2"))
        try nodes.apply(.fence(run: 1, heirs: [2]))
        try nodes.send(for: session) { .delete(epoch: $0, reason: 1, sentBelow: 0, reportsDrops: false) }
        #expect(nodes.events == [.discarded(count: 2)])
        #expect(nodes.machine.sessions.isEmpty && nodes.machine.filters.isEmpty)
        try nodes.connect(at: 3)
        #expect(try nodes.bodies() == [])
    }

    @Test func `an ended session stays beside its successor until its messages are reported`() throws {
        let ended = try nodes.connect()
        try nodes.send(nodes.publish("t1"))
        try nodes.send(for: ended) { .delete(epoch: $0, reason: 7, sentBelow: 0, reportsDrops: true) }
        try nodes.connect(at: 2)
        try nodes.send(nodes.publish("t2"))
        #expect(try ended.endReason == 7 && nodes.target.bodies(of: ended) == ["t1"])
        try nodes.send(for: ended) { .acknowledge(epoch: $0, 0..<1) }
        #expect(try nodes.machine.sessions.count == 1 && nodes.bodies() == ["t2"])
    }

    @Test func `one heir gets all delayed messages in order, and only their holder removes them`() throws {
        let (a, b) = (nodes.bytes("a"), nodes.bytes("b"))
        try nodes.send(.delay(key: b, value: b), .delay(key: a, value: a))
        try nodes.apply(.fence(run: 1, heirs: [3, 2]))
        #expect(nodes.events == [.grantedDelayed("a", to: 3), .grantedDelayed("b", to: 3)])
        try nodes.send(.undelay(key: a), from: 2)
        try nodes.send(.undelay(key: b), from: 3)
        #expect(nodes.machine.delayed.values.map(\.value) == [Array(a)])
    }
}
