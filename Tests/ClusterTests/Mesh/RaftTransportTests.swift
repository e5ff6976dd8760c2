import ClusterSimulation
import Consensus
import Mesh
import Synchronization
import Testing

@Suite("Raft messages over the mesh") struct RaftTransportTests {
    private final class Inbox: Sendable {
        private let received = Mutex<[(message: [UInt8], id: UInt64, name: String)]>([])

        init(_ node: SimulatedHosts.Node, group: MeshStreamGroup = .meta) {
            node.mesh.receiveRaftMessages(group: group) { message, id, name in
                self.received.withLock { $0.append((message, id, name)) }
            }
        }

        var messages: [[UInt8]] { received.withLock { $0.map(\.message) } }
        var senders: Set<String> { received.withLock { Set($0.map { "\($0.id) \($0.name)" }) } }
    }

    private let hosts = SimulatedHosts()

    private func bytes(_ words: [UInt64]) -> [UInt8] {
        words.flatMap { word in (0..<8).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) } }
    }

    /// TimeoutNow: type, header length, term, last index and last term.
    private func message(term: UInt64) -> [UInt8] { bytes([6, 24, term, 1, 1]) }

    /// AppendEntries with one command, whose size is a multiple of 8.
    private func entry(size: Int) -> [UInt8] {
        bytes([1, 64, 1, 1, 1, 1, 1, 1, 1 | UInt64(size) << 32, 0]) + [UInt8](repeating: 9, count: size)
    }

    @Test(arguments: [7, 1000, 1_000_000])
    func `Messages arrive whole and in order, with their sender, in their group`(bandwidth: Int) throws {
        let (a, b) = try hosts.pair()
        hosts.network.bytesPerMillisecond = bandwidth
        let (meta, sessions) = (Inbox(b), Inbox(b, group: .sessionLog))
        let transport = a.mesh.makeRaftTransport(group: .sessionLog)
        let messages = (1...20).flatMap { [message(term: $0), entry(size: Int($0) * 8 * min(bandwidth, 1000))] }
        for message in messages { transport.send(message, to: b.id, name: b.name) }
        hosts.run(atMost: 10_000) { sessions.messages.count == messages.count }
        #expect(sessions.messages == messages && sessions.senders == ["1 a"] && meta.messages == [])
        #expect(transport.backlog(to: b.id) == 0)
        #expect(a.mesh.counters.streamsOpened == 1)
    }

    @Test(arguments: [false, true]) func `The first message after a restart arrives`(losesPower: Bool) throws {
        let (a, b) = try hosts.pair()
        let transport = a.mesh.makeRaftTransport(group: .meta)
        let before = Inbox(b)
        transport.send(message(term: 1), to: b.id, name: b.name)
        #expect(hosts.run(atMost: 100) { before.messages.count == 1 })
        if losesPower { b.process.powerOff() } else { b.process.kill() }
        let after = Inbox(try hosts.start("b"))
        #expect(hosts.run(atMost: 5000) { a.owner.ups == 2 })
        transport.send(message(term: 2), to: b.id, name: b.name)
        hosts.sleep(milliseconds: 100)
        #expect(after.messages == [message(term: 2)])
    }

    @Test func `A failed dial drops its messages, and one that is sent during the back-off arrives`() throws {
        let a = try hosts.start("a")
        let transport = a.mesh.makeRaftTransport(group: .meta)
        transport.send(message(term: 1), to: 2, name: "b")
        #expect(hosts.run(atMost: 100) { transport.backlog(to: 2) == 0 })
        transport.send(message(term: 2), to: 2, name: "b")
        let inbox = Inbox(try hosts.start("b"))
        hosts.sleep(milliseconds: 300)
        #expect(inbox.messages == [message(term: 2)])
    }

    @Test func `A member that does not read has a bounded backlog`() throws {
        let (a, b) = (try hosts.start("a") { $0.backlogLimit = 1 << 20 }, try hosts.start("b"))
        let (inbox, transport) = (Inbox(b), a.mesh.makeRaftTransport(group: .meta))
        let large = entry(size: 1 << 16)
        transport.send(large, to: b.id, name: b.name)
        #expect(hosts.run(atMost: 100) { inbox.messages.count == 1 })
        b.isFrozen = true
        for _ in 0..<100 {
            transport.send(large, to: b.id, name: b.name)
            hosts.sleep(milliseconds: 1)
        }
        #expect((1 << 20..<1 << 20 + large.count).contains(transport.backlog(to: b.id)))
        b.isFrozen = false
        hosts.sleep(milliseconds: 100)
        #expect(transport.backlog(to: b.id) == 0)
        #expect((17..<100).contains(inbox.messages.count) && inbox.messages.allSatisfy { $0 == large })
    }

    @Test(arguments: [[99, 24, 1, 1, 1], [6, 1 << 60], [6, .max]] as [[UInt64]])
    func `Bytes that are not a message close the stream, and the next one works`(words: [UInt64]) throws {
        let (a, b) = try hosts.pair()
        let (inbox, transport) = (Inbox(b), a.mesh.makeRaftTransport(group: .meta))
        transport.send(bytes(words), to: b.id, name: b.name)
        hosts.sleep(milliseconds: 100)
        transport.send(message(term: 1), to: b.id, name: b.name)
        hosts.sleep(milliseconds: 100)
        #expect(inbox.messages == [message(term: 1)])
        #expect(a.mesh.counters.streamsOpened == 2)
    }

    @Test func `A message for another id of that name is dropped`() throws {
        let (a, b) = try hosts.pair()
        let (inbox, transport) = (Inbox(b), a.mesh.makeRaftTransport(group: .meta))
        transport.send(message(term: 1), to: 4711, name: b.name)
        hosts.sleep(milliseconds: 500)
        #expect(inbox.messages == [] && transport.backlog(to: 4711) == 0)
    }

    @Test func `An open stream delivers to the receiver that has replaced another`() throws {
        let (a, b) = try hosts.pair()
        let (first, transport) = (Inbox(b), a.mesh.makeRaftTransport(group: .meta))
        transport.send(message(term: 1), to: b.id, name: b.name)
        hosts.sleep(milliseconds: 100)
        let second = Inbox(b)
        transport.send(message(term: 2), to: b.id, name: b.name)
        hosts.sleep(milliseconds: 100)
        #expect(first.messages == [message(term: 1)] && second.messages == [message(term: 2)])
    }
}
