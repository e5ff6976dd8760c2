import RowQueue
import Sessions
import Storage
import Testing

/// What sessions' queues do at their share of the budget. [ADR-0079]
@Suite struct SessionRoomTests {
    private let nodes: TestNodes

    init() throws { nodes = try TestNodes() }

    @Test func `at its share a queue's new message replaces its oldest, also after a restart`() throws {
        try nodes.connect()
        try nodes.apply(.room(Room(bytes: 6, entries: 100)))
        try nodes.target.reopen()
        for number in 1...4 { try nodes.send(nodes.publish("t\(number)")) }
        #expect(nodes.events == [.dropped(position: 0)])
        try nodes.apply(.room(.unlimited))
        try nodes.send(nodes.publish("t5"))
        #expect(try nodes.bodies() == ["t2", "t3", "t4", "t5"])
    }

    @Test func `a queue keeps its size when its share shrinks`() throws {
        try nodes.connect()
        for number in 1...3 { try nodes.send(nodes.publish("t\(number)")) }
        try nodes.apply(.room(Room(bytes: 0, entries: 0)))
        for number in 4...5 { try nodes.send(nodes.publish("t\(number)")) }
        #expect(try nodes.bodies() == ["t3", "t4", "t5"])
        try nodes.send(nodes.publish("t6 is larger than all others"))
        #expect(try nodes.bodies() == ["t6 is larger than all others"])
    }

    @Test func `an online client that acknowledges nothing is held to its share too`() throws {
        try nodes.connect { ($0.isOnline, $0.maxInflight, $0.window) = (true, 3, 3) }
        try nodes.apply(.room(Room(bytes: 10, entries: 100)))
        for number in 1...9 { try nodes.send(nodes.publish("t\(number)")) }
        #expect(try nodes.bodies() == ["t1", "t2", "t3", "t8", "t9"])
    }

    @Test func `the sessions of a broadcast filter share one queue's room, and take none from a back end`() throws {
        for number in 0..<128 { try nodes.connect("d\(number)") }
        try nodes.connect("back end", filter: "#")
        try nodes.apply(.room(Room(bytes: 1 << 20, entries: 3 * 128)))
        for number in 1...6 { try nodes.send(nodes.publish("t\(number)")) }
        #expect(try nodes.bodies("d7") == ["t4", "t5", "t6"])
        #expect(try nodes.bodies("back end").count == 6)
        #expect(nodes.machine.store.usage.entries == 3 * 128 + 6)
        try nodes.target.reopen()
        let usage = nodes.machine.store.usage
        #expect(usage.entries == 3 * 128 + 6 && usage.filledQueues == 129)
    }
}
