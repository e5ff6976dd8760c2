import MQTTCodec

/// The numbered messages of one topic, and what their publisher knows of each.
final class Stream {
    /// How the messages reach their subscribers.
    enum Path {
        case direct
        case delayed(seconds: Int64)
        /// A rule republishes them.
        case republished
    }

    struct Message {
        /// Of its first transmission, like the next three.
        let sentAt: Int64
        let wallTime: Int64
        let connection: Int
        let firstNode: SimulatedNode
        var transmissions = 0
        /// It was sent to more than one node.
        var hasMoved = false
        /// The oldest rules that a node may have evaluated it with.
        var oldestGeneration = UInt64.max
        var acknowledgement: Acknowledgement?
    }

    struct Acknowledgement {
        let number: Int
        let at: Int64
        let node: SimulatedNode
    }

    /// As subscribers see it.
    let topic: String
    let qos: QoS
    let path: Path
    /// Leading zeros make each payload at least this long.
    let payloadBytes: Int
    /// By number.
    private(set) var messages: [Message] = []
    /// In the order of their arrival.
    private(set) var acknowledgements: [Acknowledgement] = []
    var onAcknowledgement: (Acknowledgement) -> Void = { _ in }
    var onRefusal: (Message) -> Void = { _ in }
    private var transmissionTimes: [Int64] = []

    init(_ topic: String, qos: QoS, path: Path = .direct, payloadBytes: Int = 0) {
        self.topic = topic
        self.qos = qos
        self.path = path
        self.payloadBytes = payloadBytes
    }

    var count: Int { messages.count }

    var publishedTopic: String {
        switch path {
        case .direct: topic
        case .delayed(let seconds): "$delayed/\(seconds)/\(topic)"
        case .republished: "source/\(topic)"
        }
    }

    /// Milliseconds.
    var delay: Int64 { if case .delayed(let seconds) = path { seconds * 1000 } else { 0 } }

    func isAcknowledged(_ number: Int) -> Bool { messages[number].acknowledgement != nil }

    func transmissions(since time: Int64) -> Int {
        var count = 0
        while count < transmissionTimes.count, transmissionTimes[transmissionTimes.count - 1 - count] >= time {
            count += 1
        }
        return count
    }

    func payload(of number: Int) -> [UInt8] {
        let digits = Array("\(number)".utf8)
        return repeatElement(UInt8(ascii: "0"), count: max(0, payloadBytes - digits.count)) + digits
    }

    /// The number in a payload, if that message has been sent.
    func number(in payload: [UInt8]) -> Int? {
        Int(String(decoding: payload.suffix(20), as: UTF8.self)).flatMap { $0 >= 0 && $0 < count ? $0 : nil }
    }

    /// - Parameter number: ``count`` for a new message.
    func noteTransmission(of number: Int, to node: SimulatedNode, connection: Int) {
        let now = node.world.now
        if number == count {
            messages.append(
                Message(sentAt: now, wallTime: node.world.runtime.read().wall, connection: connection, firstNode: node))
        }
        transmissionTimes.append(now)
        messages[number].transmissions += 1
        if node !== messages[number].firstNode { messages[number].hasMoved = true }
        messages[number].oldestGeneration = min(messages[number].oldestGeneration, node.rules?.generation ?? 0)
    }

    func noteAcknowledgement(of number: Int, by node: SimulatedNode) {
        let acknowledgement = Acknowledgement(number: number, at: node.world.now, node: node)
        messages[number].acknowledgement = acknowledgement
        acknowledgements.append(acknowledgement)
        onAcknowledgement(acknowledgement)
    }
}
