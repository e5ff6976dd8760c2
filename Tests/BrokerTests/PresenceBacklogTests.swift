import MQTTCodec
import Testing

@testable import Broker

struct PresenceBacklogTests {
    private let backlog = PresenceBacklog()

    private func event(_ change: PresenceEvent.Change, _ connectedAt: Int64) -> PresenceEvent {
        let connection = ConnectionSummary(
            peerHost: "", peerName: "", localName: "", version: .v5, connectedAt: connectedAt)
        return PresenceEvent(change: change, connection: connection, clientID: "meter", username: nil, attributes: nil)
    }

    private func start(_ connectedAt: Int64, isRepeated: Bool = false) {
        let start = PresenceEvent.Start(
            keepAlive: 0, isCleanStart: true, expiryInterval: 0, properties: Properties(), receiveMaximum: 1,
            isBridge: false, mountpoint: "", isRepeated: isRepeated)
        backlog.append(event(.start(start), connectedAt), epoch: nil, owner: nil, shard: 0)
    }

    @discardableResult
    private func end(_ connectedAt: Int64, epoch: UInt64? = nil) -> Bool {
        backlog.append(event(.lost(at: 0), connectedAt), epoch: epoch, owner: nil, shard: 0)
    }

    /// Each event's `connectedAt`, negated for an end.
    private func take(includesOpen: Bool = true) -> [Int64] {
        backlog.take(of: "meter", includesOpen: includesOpen).map {
            $0.start == nil ? -$0.connection.connectedAt : $0.connection.connectedAt
        }
    }

    @Test func `the end of a granted record precedes the waiting events, and an open connection can stay`() {
        start(2)
        end(2)
        start(3)
        backlog.prepend(event(.lost(at: 0), 1), epoch: 7)
        #expect(take(includesOpen: false) == [-1, 2, -2])
        #expect(take() == [3])
        #expect(backlog.isEmpty)
    }

    @Test func `a lost session takes only the end of its own epoch`() {
        end(1, epoch: 7)
        start(2)
        backlog.removeRecorded(of: "meter", epoch: 6)
        #expect(backlog["meter"]?.recorded != nil)
        backlog.removeRecorded(of: "meter", epoch: 7)
        #expect(take() == [2])
    }

    @Test func `the end of a session without a next holder stays ahead of the later events`() {
        end(1, epoch: 7)
        start(2)
        backlog.keepRecorded(of: "meter", epoch: 7)
        backlog.removeRecorded(of: "meter", epoch: 7)
        #expect(take() == [-1, 2])
    }

    @Test func `a connection that was reported as lost does not end again`() {
        start(1, isRepeated: true)
        #expect(end(1))
        #expect(backlog.isEmpty)
    }

    @Test func `a full backlog drops both events of a connection`() {
        for connection in 1...Int64(PresenceBacklog.maxEvents / 2) {
            start(connection)
            end(connection)
        }
        start(.max)
        #expect(!end(.max))
        #expect(take().count == PresenceBacklog.maxEvents)
    }
}
