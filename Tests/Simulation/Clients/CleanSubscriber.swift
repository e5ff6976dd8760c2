import MQTTCodec

/// A subscriber without a stored session. On each connection, the messages of one connection of a publisher come in
/// order, and without a gap unless a link between the two nodes may have broken. A message comes at most as often on it
/// as it was sent.
final class CleanSubscriber: SimulatedClient {
    private let filter: String
    private let streams: [Stream]
    /// By stream, the last message on this connection that was sent only once.
    private var latest: [Int?]
    /// By stream and number.
    private var copies: [[Int: Int]]
    private(set) var receivedCount = 0

    init(_ id: String, filter: String, streams: [Stream], in world: World) {
        self.filter = filter
        self.streams = streams
        latest = streams.map { _ in nil }
        copies = streams.map { _ in [:] }
        super.init(id, expiry: 0, in: world)
    }

    override func connected(isPresent: Bool) {
        if isPresent { world.report(.protocolError, "\(id) has a session after a clean start") }
        latest = streams.map { _ in nil }
        copies = streams.map { _ in [:] }
        subscribe(to: [filter], qos: .atMostOnce)
    }

    override func act() -> Int64 {
        if world.chance(oneIn: 10) { disconnect(for: world.draw(0...500)) }
        return 1000
    }

    override func received(_ packet: Packet) {
        guard case .publish(let message) = packet else { return }
        guard let index = streams.firstIndex(where: { $0.topic == message.topic }),
            let number = streams[index].number(in: message.payload)
        else { return world.report(.protocolError, "\(id) got a message that nobody published, on \(message.topic)") }
        let stream = streams[index]
        receivedCount += 1
        copies[index][number, default: 0] += 1
        if copies[index][number, default: 0] > stream.messages[number].transmissions {
            world.report(
                .messageDuplicated, "\(id) got message \(number) of \(stream.topic) more often than it was sent")
        }
        guard stream.messages[number].transmissions == 1 else { return }
        if let previous = exchange(&latest[index], with: number) { check(number, after: previous, in: stream) }
    }

    private func check(_ number: Int, after previous: Int, in stream: Stream) {
        let earlier = stream.messages[previous]
        guard number != previous + 1, earlier.connection == stream.messages[number].connection else { return }
        let detail = "\(id) got message \(number) of \(stream.topic) right after \(previous)"
        guard number > previous else { return world.report(.messageOrder, detail) }
        let isOwed = (previous + 1..<number).contains {
            stream.qos == .atMostOnce || stream.isAcknowledged($0) && stream.messages[$0].transmissions == 1
        }
        if isOwed, earlier.firstNode === node || world.isCalm(since: earlier.sentAt) {
            world.report(.cleanMessageLost, detail)
        }
    }
}
