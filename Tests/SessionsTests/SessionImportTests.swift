import Sessions
import Testing

/// An imported session meets one of the same client. [ADR-0033]
@Suite struct SessionImportTests {
    private let nodes: TestNodes

    init() throws { nodes = try TestNodes() }

    /// Node 2 imports a session of the client `c`, which has a subscription and the message `u1` at position 4.
    private func importSession(owner: UInt8, connectedAt: Int64) throws {
        var image = SessionImage(client: Array("c".utf8))
        (image.status.owner, image.status.connectedAt, image.status.sentBelow) = ([owner], connectedAt, 5)
        (image.record, image.subscriptions) = ([2], [StoredSubscription(filter: Array("u".utf8), qos: 1)])
        let note = QueueNote(qos: 1, isRetained: false, target: QueueTarget(), size: 2)
        try nodes.send(
            .importStep(source: 7, number: 1), .importSession(image, origin: 9),
            .importStep(source: 7, number: 2), .importMessage(position: 4, note, body: nodes.bytes("u1")),
            .importStep(source: 7, number: 3), .importEnd(source: 7), from: 2)
    }

    @Test func `a message that may have been sent keeps its position`() throws {
        try importSession(owner: 1, connectedAt: 0)
        try nodes.send(nodes.publish("u2"))
        let queue = try nodes.session().queue
        #expect([queue[0].position, queue[1].position] == [4, 5])
    }

    @Test func `two sessions of one user are merged, once`() throws {
        let session = try nodes.connect()
        let epoch = session.epoch
        try nodes.send(nodes.publish("t1"))
        try importSession(owner: 1, connectedAt: 100)
        // The first does not name the client, so the holder reports no takeover.
        #expect(nodes.events == [.revoked(epoch: epoch, from: 1), .revoked(epoch: epoch, from: 1), .granted(to: 1)])
        try importSession(owner: 1, connectedAt: 100)
        #expect(try nodes.bodies() == ["t1", "u1"])
        #expect(session.image.subscriptions.count == 2 && session.image.record == [2])
    }

    @Test(arguments: [(false, 50, "t1", "u1"), (false, 150, "u1", "t1"), (true, 150, "t1", "u1")])
    func `of two users' sessions the online or later one stays, and the other's messages are reported`(
        isOnline: Bool, connectedAt: Int, stays: String, reported: String
    ) throws {
        try nodes.connect { ($0.isOnline, $0.connectedAt) = (isOnline, 100) }
        try nodes.send(nodes.publish("t1"))
        try importSession(owner: 2, connectedAt: Int64(connectedAt))
        #expect(try nodes.bodies() == [stays])
        let ended = try #require(nodes.machine.sessions.first { $0.endReason == SessionMachine.replacedReason })
        #expect(try nodes.target.bodies(of: ended) == [reported])
        #expect(ended.windowCount == 1)
    }

    @Test func `a message for an origin reaches only the sessions that came from there`() throws {
        try nodes.connect("other", filter: "u")
        try importSession(owner: 1, connectedAt: 0)
        try nodes.send(nodes.publish("u2") { $0.origin = 9 })
        #expect(try ["c", "other"].map(nodes.bodies) == [["u1", "u2"], []])
    }
}
