import Broker
import Buffers
import MQTTCodec
import Mesh
import Synchronization
import Testing

/// The bytes between nodes, and those that are not what they should be.
@Suite struct NodeWireTests {
    @Test func `batches that are cut off or changed are dropped or read, and the node goes on`() throws {
        try withForger { forger, subscriber in
            var random = SystemRandomNumberGenerator()
            let good = message(topic: "t/1", payload: "good") + short("", "same") + short("t/other", "next")
            for length in 0..<good.count { _ = post(Array(good[..<length]), forger, .messages) }
            for lane in [MeshLane.messages, .state] {
                for kind in 0...9 as ClosedRange<UInt8> {
                    for _ in 0..<300 {
                        let count = Int.random(in: 0..<120, using: &random)
                        let bytes = [kind] + (0..<count).map { _ in UInt8.random(in: .min ... .max, using: &random) }
                        _ = post(bytes, forger, lane)
                    }
                }
            }
            for _ in 0..<5000 {
                var bytes = good
                bytes[Int.random(in: 0..<bytes.count, using: &random)] = UInt8.random(in: .min ... .max, using: &random)
                _ = post(bytes, forger, .messages)
            }
            _ = post(message(topic: "t/2", payload: "last"), forger, .messages)
            try pump([subscriber], "what is good comes") { subscriber.state.messages.contains { $0.payload == "last" } }
        }
    }

    @Test func `a batch that is damaged at its end is delivered up to the damage`() throws {
        try withForger { forger, subscriber in
            _ = post(message(topic: "t/2", payload: "before the damage") + [9, 0, 0, 0, 1], forger, .messages)
            _ = post(message(topic: "t/3", payload: "last"), forger, .messages)
            try pump([subscriber], "what is good comes") { subscriber.state.messages.contains { $0.payload == "last" } }
            #expect(subscriber.state.messages.map(\.payload) == ["before the damage", "last"])
        }
    }

    @Test func `a short message is read behind a plain one of its batch, and only there`() throws {
        try withForger { forger, subscriber in
            let first = message(topic: "t/1", payload: "a")
            _ = post(first + short("", "b") + short("t/2", "c") + short("", "d"), forger, .messages)
            _ = post(first[..<10] + short("t/3", "behind nothing"), forger, .messages)
            _ = post(first + short("t/#", "no topic") + short("", "nor this"), forger, .messages)
            _ = post(first + short("", "cut off").dropLast(), forger, .messages)
            _ = post(message(topic: "t/4", payload: "last"), forger, .messages)
            try pump([subscriber], "what is good comes") { subscriber.state.messages.contains { $0.payload == "last" } }
            let got = subscriber.state.messages.map { "\($0.topic) \($0.payload)" }
            #expect(got == ["t/1 a", "t/1 b", "t/2 c", "t/2 d", "t/1 a", "t/1 a", "t/4 last"])
        }
    }

    @Test func `messages of one tick are short`() throws {
        try withCluster(2) { cluster in
            let subscriber = try cluster.client(1, "subscriber")
            subscriber.subscribe("t/#", qos: .atMostOnce)
            try pump([subscriber], "it is in") { subscriber.subacks == 1 }
            cluster.isolate(1)
            cluster.network.connectAll()
            cluster.settle()
            let recorder = Recorder()
            cluster.meshes[1].own(.messages, recorder)
            let publisher = try cluster.client(0, "publisher")
            publisher.subscribe("own", qos: .atMostOnce)
            try pump([publisher], "it is in") { publisher.subacks == 1 }
            let topics = ["t/1", "t/1", "own", "t/2"]
            publisher.send(raw: topics.flatMap { [0x30, 7, 0, 3] + Array("\($0)\0x".utf8) })
            try pump([publisher], "the batch comes") { !recorder.messages.isEmpty }
            let behindFirst = Array(recorder.messages[0].dropFirst(message(topic: "t/1", payload: "x").count))
            #expect(behindFirst == short("", "x") + short("t/2", "x", step: 2))
        }
    }

    /// One node with a subscriber to `t/#`, and a link to it that the test writes to.
    private func withForger(_ body: (LocalMesh, TestClient) throws -> Void) throws {
        try withCluster(1) { cluster in
            let forger = cluster.network.makeMesh("forger@127.0.0.1")
            forger.own(.state, Recorder())
            forger.own(.messages, Recorder())
            let subscriber = try cluster.client(0, "subscriber")
            subscriber.subscribe("t/#", qos: .atLeastOnce)
            try pump([subscriber], "it is in") { subscriber.subacks == 1 }
            cluster.network.connect(cluster.meshes[0], forger)
            cluster.meshes[0].settle()
            forger.settle()
            try body(forger, subscriber)
        }
    }

    private func short(_ topic: String, _ payload: String, step: Int = 1) -> [UInt8] {
        let counts = topic.utf8.count << 23 | payload.utf8.count
        return little(UInt32(1 << 31 | step << 16 | counts)) + Array((topic + payload).utf8)
    }

    private func little<T: FixedWidthInteger>(_ value: T) -> [UInt8] {
        withUnsafeBytes(of: value.littleEndian) { Array($0) }
    }

    private func post(_ bytes: [UInt8], _ mesh: LocalMesh, _ lane: MeshLane) -> UInt64 {
        let buffer = OutputBuffer(capacity: max(16, bytes.count))
        buffer.append(bytes)
        return mesh.post(buffer, to: 0, lane: lane)
    }

    /// A batch with one QoS 1 message, written by hand: the bytes are the protocol.
    private func message(topic: String, payload: String) -> [UInt8] {
        var body: [UInt8] = [1, 0, 0] + little(UInt16(topic.utf8.count)) + little(UInt32(0)) + little(UInt16(0))
        body += little(UInt16(0)) + little(Int64(0)) + little(UInt64(1)) + little(UInt64(2))
        body += Array(topic.utf8) + Array(payload.utf8)
        return [1, 0] + little(Int64(0)) + little(UInt32(body.count)) + body
    }

    private final class Recorder: MeshLaneOwner {
        private let received = Mutex<[[UInt8]]>([])
        var messages: [[UInt8]] { received.withLock { $0.filter { $0.first == 1 } } }

        func up(_ peer: MeshPeer) {}
        func received(_ bytes: Bytes, from peer: MeshPeer) { received.withLock { $0.append(Array(bytes)) } }
        func acknowledged(upTo number: UInt64, by peer: MeshPeer) {}
        func down(_ peer: MeshPeer) {}
    }
}
