import Buffers
import Testing

@testable import Sessions

/// What a machine reads from its store.
@Suite struct SessionRecoveryTests {
    private let nodes: TestNodes

    init() throws { nodes = try TestNodes() }

    @Test func `a reopened machine has the same state, and reuses no epoch or position`() throws {
        let session = try nodes.connect()
        try nodes.connect("member", at: 3, filter: "$share/g/t")
        try nodes.send(
            nodes.publish("t1"), nodes.publish("t2"), .received(epoch: session.epoch, identifier: 2, position: 1),
            .beginFlow(epoch: session.epoch, identifier: 3), .delay(key: nodes.bytes("k"), value: nodes.bytes("v")))
        try nodes.takeOver(session, at: 2)
        try nodes.apply(.fence(run: 3, heirs: [1]))
        let before = nodes.machine
        let (digest, filters, position, epoch) = (before.digest, before.filterDigest, before.position, before.lastEpoch)
        try nodes.target.reopen()
        #expect(nodes.machine.digest == digest && nodes.machine.filterDigest == filters)
        #expect(nodes.machine.position == position)
        try nodes.send(nodes.publish("t3"), nodes.attach("new"))
        #expect(try nodes.session().queue[1].position == 2)
        #expect(try nodes.session("new").epoch == epoch + 1)
    }

    @Test func `the queue and the subscriptions of a session whose record is lost are deleted`() throws {
        let session = try nodes.connect()
        try nodes.send(nodes.publish("t1"))
        try nodes.machine.state.set(.sessions, session.id, value: nil)
        try nodes.machine.commit()
        try nodes.target.reopen()
        try nodes.send(nodes.publish("t2"))
        #expect(nodes.machine.sessions.isEmpty && nodes.machine.filters.isEmpty)
    }

    @Test func `an ended session gets no subscription back whose removal is lost`() throws {
        let session = try nodes.connect()
        let subscription = try #require(session.image.subscriptions.first)
        try nodes.send(nodes.publish("t1"), .delete(epoch: session.epoch, reason: 1, sentBelow: 0, reportsDrops: true))
        try nodes.machine.state.set(.subscriptions, session.id, subscription.filter, value: subscription.append)
        try nodes.machine.commit()
        try nodes.target.reopen()
        try #require(nodes.machine.filters.isEmpty)
        try nodes.send(.acknowledge(epoch: session.epoch, 0..<1), nodes.publish("t2"))
        #expect(nodes.machine.sessions.isEmpty)
    }
}
