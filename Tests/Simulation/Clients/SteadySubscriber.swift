import Control
import MQTTCodec

/// A clean subscriber with QoS 2 that never leaves by itself. While its connection lasts, it gets each QoS 1 or 2 message
/// that was sent after its SUBACK and acknowledged, unless its queue drops it.
final class SteadySubscriber: SimulatedClient {
    /// What it has got of a stream on this connection.
    private struct Progress {
        let stream: Stream
        /// By number.
        var copies: [Int: Int] = [:]
        /// The last message that was sent only once.
        var latest: Int?
        /// The acknowledgements before this one are settled.
        var settled: Int
    }

    /// Milliseconds after an outage in which the messages must arrive, or the connection must end.
    private static let maxDelay: Int64 = 15_000

    let streams: [Stream]
    private let hasKeepAlive: Bool
    private var progress: [Progress] = []
    private var subscribedAt = Int64.max
    /// The messages that it has missed on this connection.
    private var missedCount = 0
    /// Called once for each message that arrives.
    var onMessage: (Stream, Int) -> Void = { _, _ in }

    init(_ id: String, streams: [Stream], hasKeepAlive: Bool, in world: World) {
        self.streams = streams
        self.hasKeepAlive = hasKeepAlive
        super.init(id, expiry: 0, in: world)
    }

    override var noticesSilence: Bool { hasKeepAlive }

    /// It has, or has reported, each message that it is owed.
    var isComplete: Bool { progress.allSatisfy { $0.settled == $0.stream.acknowledgements.count } }

    override func connected(isPresent: Bool) {
        progress = streams.map { Progress(stream: $0, settled: $0.acknowledgements.count) }
        subscribe(to: streams.map(\.topic), qos: .exactlyOnce)
    }

    override func disconnected() {
        progress = []
        subscribedAt = .max
        missedCount = 0
    }

    override func received(_ packet: Packet) {
        switch packet {
        case .suback(let answer):
            guard !answer.reasons.contains(where: \.isError) else { return disconnect(for: 500) }
            subscribedAt = world.now
        case .publish(let message):
            let answer = AckPacket(packetIdentifier: message.packetIdentifier)
            send(message.qos == .exactlyOnce ? .pubrec(answer) : .puback(answer))
            note(message)
        case .pubrel(let release): send(.pubcomp(AckPacket(packetIdentifier: release.packetIdentifier)))
        default: break
        }
    }

    private func note(_ message: PublishPacket) {
        guard let index = progress.firstIndex(where: { $0.stream.topic == message.topic }),
            let number = progress[index].stream.number(in: message.payload)
        else { return world.report(.protocolError, "\(id) got a message that nobody published, on \(message.topic)") }
        let stream = progress[index].stream
        let sent = stream.messages[number]
        onMessage(stream, number)
        progress[index].copies[number, default: 0] += 1
        if progress[index].copies[number, default: 0] > sent.transmissions {
            world.report(
                .messageDuplicated, "\(id) got message \(number) of \(stream.topic) more often than it was sent")
        }
        if world.now - (sent.acknowledgement?.at ?? world.now) > 3000, sent.firstNode !== node {
            world.reached.insert(.messageOutlastedOutage)
        }
        guard sent.transmissions == 1, let previous = exchange(&progress[index].latest, with: number) else { return }
        if number < previous, stream.messages[previous].connection == sent.connection {
            world.report(.messageOrder, "\(id) got message \(number) of \(stream.topic) after \(previous)")
        }
    }

    override func act() -> Int64 {
        guard let node else { return 500 }
        // Such a node has no links, so it promises nothing.
        if subscribedAt < .max, !node.isBalanced || node.isLeftOut { subscribedAt = world.now }
        for index in progress.indices { settle(&progress[index], on: node) }
        return 500
    }

    private func settle(_ progress: inout Progress, on node: SimulatedNode) {
        let stream = progress.stream
        while progress.settled < stream.acknowledgements.count {
            let next = stream.acknowledgements[progress.settled]
            let sent = stream.messages[next.number]
            if progress.copies[next.number] == nil, sent.sentAt > subscribedAt {
                let isOvertaken = progress.latest.map {
                    $0 > next.number && stream.messages[$0].connection == sent.connection && sent.transmissions == 1
                }
                guard isOvertaken == true || isOverdue(next, on: node) else { return }
                if !metRestart(sent, next, on: node) { reportMissing(next, of: stream, on: node) }
            }
            progress.settled += 1
        }
    }

    private func isOverdue(_ acknowledgement: Stream.Acknowledgement, on node: SimulatedNode) -> Bool {
        let since = world.now - Self.maxDelay
        return acknowledgement.at < since && !world.faults.wasActive(Fault.delayingLinks, during: since...world.now)
            && world.readiness.hasStored(on: node, after: world.now - 3000)
    }

    /// Only the publisher's node has the messages of an outage, and a join has 2 s to link. [docs/reference/guarantees.md]
    private func metRestart(_ sent: Stream.Message, _ acknowledgement: Stream.Acknowledgement, on node: SimulatedNode)
        -> Bool
    {
        world.faults.wasActive(Fault.delayingLinks, during: sent.sentAt - 5000...acknowledgement.at)
            && [sent.firstNode, acknowledgement.node, node].contains { $0.linksBeganAt >= sent.sentAt - 3000 }
    }

    /// Unless the connection ends meanwhile, or its queue has counted the drop.
    private func reportMissing(_ acknowledgement: Stream.Acknowledgement, of stream: Stream, on node: SimulatedNode) {
        missedCount += 1
        let (connection, missed) = (connectionCount, missedCount)
        world.after(1000) { [self] in
            guard let session = try? node.run(ClientOperations.show, .init(id: id)), isConnected,
                connectionCount == connection, session.traffic["send_msg.dropped.queue_full"] ?? 0 < missed
            else { return }
            world.report(
                .cleanMessageLost,
                "\(id) stays connected to \(node.name), and lacks message \(acknowledgement.number) of \(stream.topic), "
                    + "which \(acknowledgement.node.name) acknowledged at \(acknowledgement.at) ms")
        }
    }
}
