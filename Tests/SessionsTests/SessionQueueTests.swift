import RowQueue
import Sessions
import Storage
import Testing

/// What a session's queue and QoS 2 flows hold. [ADR-0031]
@Suite struct SessionQueueTests {
    private let nodes: TestNodes

    init() throws { nodes = try TestNodes() }

    @Test func `a queue has the matching messages in the order of the log, until each is acknowledged`() throws {
        let session = try nodes.connect()
        try nodes.send(nodes.publish("t1"), nodes.publish("u2"), nodes.publish("t3") { $0.qos = 0 }, from: 2)
        try nodes.send(nodes.publish("t4"), nodes.publish("t5"), from: 3)
        #expect(try nodes.bodies() == ["t1", "t4", "t5"])
        try nodes.send(for: session) { .acknowledge(epoch: $0, 1..<2) }
        #expect(try nodes.bodies() == ["t1", "t5"])
    }

    @Test func `an acknowledgement beyond the end does not remove later messages`() throws {
        let session = try nodes.connect()
        try nodes.send(nodes.publish("t1"), .acknowledge(epoch: session.epoch, 0..<100), nodes.publish("t2"))
        try nodes.target.reopen()
        #expect(try nodes.bodies() == ["t2"])
    }

    @Test func `the first unreported message is the first since a rule listens, and only moves forward`() throws {
        let session = try nodes.connect()
        try nodes.send(nodes.publish("t1"), .reported(epoch: session.epoch, below: 1))
        #expect(session.firstUnreported == nil)
        for body in ["t2", "t3"] { try nodes.send(nodes.publish(body) { $0.reportsQueued = true }) }
        #expect(session.firstUnreported == 1)
        try nodes.send(.reported(epoch: session.epoch, below: 2), .reported(epoch: session.epoch, below: 1))
        try nodes.send(.reported(epoch: session.epoch, below: 3), from: 2)
        try nodes.target.reopen()
        #expect(try nodes.session().firstUnreported == 2)
        try nodes.send(.reported(epoch: session.epoch, below: .max))
        try nodes.target.reopen()
        #expect(try nodes.session().firstUnreported == nil)
    }

    @Test func `overlapping subscriptions queue a message once, at the highest QoS`() throws {
        let session = try nodes.connect()
        try nodes.send(for: session) { .subscribe(epoch: $0, StoredSubscription(filter: Array("#".utf8), qos: 1)) }
        try nodes.send(nodes.publish("t1") { $0.qos = 2 }, nodes.publish("u2") { $0.qos = 2 })
        #expect(try nodes.bodies() == ["t1", "u2"])
        #expect([session.queue[0].note.qos, session.queue[1].note.qos] == [2, 1])
    }

    @Test func `a full queue drops its oldest messages, by count and by bytes`() throws {
        try nodes.connect()
        for number in 1...3 { try nodes.send(nodes.publish("t\(number)") { $0.maxMessages = 2 }) }
        #expect(nodes.events == [.dropped(position: 0)])
        #expect(try nodes.bodies() == ["t2", "t3"])
        try nodes.send(nodes.publish("t4567") { $0.maxBytes = 6 })
        #expect(nodes.events == [.dropped(position: 1), .dropped(position: 2)])
        #expect(try nodes.bodies() == ["t4567"])
    }

    @Test func `a full queue drops no message that was fed or may have been sent`() throws {
        let session = try nodes.connect { ($0.isOnline, $0.maxInflight, $0.window) = (true, 1, 2) }
        for number in 1...5 { try nodes.send(nodes.publish("t\(number)") { $0.maxMessages = 2 }) }
        #expect(try nodes.bodies() == ["t1", "t2", "t5"])
        try nodes.takeOver(session, at: 2)
        try nodes.send(nodes.publish("t6") { $0.maxMessages = 1 })
        #expect(try nodes.bodies() == ["t1", "t2", "t6"])
    }

    @Test(arguments: [Copies.unknown, .one, .several])
    func `a message without a session is reported only if it has no other copy`(copies: Copies) throws {
        try nodes.send(nodes.publish("t") { $0.copies = copies })
        #expect(nodes.events == (copies == .one ? [.foundNoSubscriber] : []))
    }

    @Test func `a shared group's message goes to one member, and to an online one if there is any`() throws {
        func publish(_ body: String, turn: UInt32) throws {
            try nodes.send(nodes.publish(body) { ($0.group, $0.turn) = (nodes.bytes("g/t"), turn) })
        }
        try publish("t0", turn: 0)
        #expect(nodes.events == [.foundNoSubscriber])
        for client in ["a", "b"] { try nodes.connect(client, filter: "$share/g/t") }
        try publish("t1", turn: 0)
        try publish("t2", turn: 1)
        try nodes.connect("c", filter: "$share/g/t") { $0.isOnline = true }
        try publish("t3", turn: 0)
        #expect(try ["a", "b", "c"].map(nodes.bodies) == [["t1"], ["t2"], ["t3"]])
    }

    @Test func `the next holder continues the QoS 2 flows of both directions`() throws {
        let session = try nodes.connect()
        let epoch = session.epoch
        try nodes.send(
            .beginFlow(epoch: epoch, identifier: 8), .beginFlow(epoch: epoch, identifier: 9),
            nodes.publish("t1") { $0.qos = 2 }, nodes.publish("t2") { $0.qos = 2 })
        try nodes.send(
            .received(epoch: epoch, identifier: 2, position: 1), .received(epoch: epoch, identifier: 1, position: 0))
        try nodes.takeOver(session, at: 2)
        #expect(session.image.flows == [8, 9] && session.image.released == [2, 1] && session.queue.isEmpty)
        try nodes.send(for: session) { .endFlow(epoch: $0, identifier: 8) }
        try nodes.send(for: session) { .completed(epoch: $0, identifier: 2) }
        #expect(session.image.flows == [9] && session.image.released == [1])
    }

    @Test func `only a node's next batch is applied`() throws {
        try nodes.connect()
        for (number, body) in [(1, "t1"), (1, "t1"), (3, "t3"), (2, "t2"), (3, "t3"), (2, "t2")] as [(UInt64, String)] {
            try nodes.send(nodes.publish(body), from: 2, number: number)
        }
        #expect(try nodes.bodies() == ["t1", "t2", "t3"])
    }

    @Test func `of a batch from before a fence only the rows are applied`() throws {
        try nodes.connect()
        try nodes.apply(.fence(run: 2, heirs: [1]))
        var registration = Registration(run: 2, name: "n2")
        (registration.generation, registration.firstFreshBatch) = (2, 2)
        try nodes.apply(.register(registration))
        let row = Command.sink(.append(queue: nodes.bytes("w"), note: 0, body: nodes.bytes("row")))
        try nodes.send(nodes.publish("t1"), row, from: 2)
        try nodes.send(nodes.publish("t2"), row, from: 2)
        #expect(try nodes.bodies() == ["t2"])
        #expect(nodes.machine.rowQueues.map(\.nextPosition) == [2])
    }

    @Test func `a damaged message is removed, and the others stay`() throws {
        let session = try nodes.connect()
        try nodes.send(nodes.publish("t1"), nodes.publish("t2"))
        try nodes.apply(.removeDamaged(epoch: session.epoch, position: 0))
        #expect(try nodes.bodies() == ["t2"])
    }
}
