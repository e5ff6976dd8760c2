import JSONTree
import MQTTCodec

/// A client that does what a scenario says, and records what it gets. It does not connect again by itself.
final class ScriptedClient: SimulatedClient {
    struct Options {
        /// Seconds; 0 for a clean session.
        var expiry: UInt32 = 0
        var will: WillMessage?
        var username: String?
        var noticesSilence = true
        var acknowledges = true
    }

    private let options: Options
    private var messages: [(packet: PublishPacket, time: Int64)] = []
    private var connack: (reason: ReasonCode, isPresent: Bool)?
    private var goodbye: DisconnectPacket?
    /// To the last SUBSCRIBE or PUBLISH.
    private var answer: ReasonCode?
    private var packetIdentifier: UInt16 = 0
    /// The payloads that await their PUBACK or PUBREC, by packet identifier.
    private var unanswered: [UInt16: String] = [:]
    private var acknowledged: [String] = []

    init(_ id: String, _ options: Options, on node: SimulatedNode) {
        self.options = options
        super.init(id, expiry: options.expiry, in: node.world)
        pinnedNode = node
    }

    override var mayConnect: Bool { connectionCount == 0 }
    override var connectsToFrozenNodes: Bool { true }
    override var noticesSilence: Bool { options.noticesSilence }
    override var mayBeTakenOver: Bool { true }
    override var will: WillMessage? { options.will }
    override var username: String? { options.username }
    override func connected(isPresent: Bool) { connack = (.success, isPresent) }
    override func refused(_ reason: ReasonCode) { connack = (reason, false) }

    override func received(_ packet: Packet) {
        switch packet {
        case .publish(let message):
            messages.append((message, world.now))
            let ack = AckPacket(packetIdentifier: message.packetIdentifier)
            guard message.qos != .atMostOnce, options.acknowledges else { return }
            send(message.qos == .exactlyOnce ? .pubrec(ack) : .puback(ack))
        case .pubrel(let release): send(.pubcomp(AckPacket(packetIdentifier: release.packetIdentifier)))
        case .puback(let ack):
            note(ack)
            answer = ack.reason
        case .pubcomp(let ack): answer = ack.reason
        case .pubrec(let ack):
            note(ack)
            guard !ack.reason.isError else { return answer = ack.reason }
            send(.pubrel(AckPacket(packetIdentifier: ack.packetIdentifier)))
        case .suback(let ack): answer = ack.reasons.first
        case .disconnect(let packet): goodbye = packet
        default: break
        }
    }

    private func note(_ ack: AckPacket) {
        guard let payload = unanswered.removeValue(forKey: ack.packetIdentifier), !ack.reason.isError else { return }
        acknowledged.append(payload)
    }

    /// Blocks until the node has answered or closed the connection, like the next two.
    func awaitConnack() throws(Violation) {
        try world.wait(for: "\(id) gets CONNACK", every: 5) { connack != nil || connectionCount > 0 && node == nil }
    }

    func subscribe(toFilter filter: String, qos: QoS) throws(Violation) {
        beginSubscribing(to: filter, qos: qos)
        try awaitAnswer()
    }

    func publish(_ payload: String, to topic: String, isRetained: Bool, expiry: UInt32? = nil) throws(Violation) {
        beginPublishing(payload, to: topic, qos: .atLeastOnce, isRetained: isRetained, expiry: expiry)
        try awaitAnswer()
    }

    func beginSubscribing(to filter: String, qos: QoS = .atLeastOnce) {
        answer = nil
        subscribe(to: [filter], qos: qos)
    }

    func beginPublishing(_ payload: String, to topic: String, qos: QoS, isRetained: Bool = false, expiry: UInt32? = nil)
    {
        packetIdentifier += 1
        var packet = PublishPacket(
            topic: topic, payload: Array(payload.utf8), qos: qos, isRetained: isRetained,
            packetIdentifier: qos == .atMostOnce ? 0 : packetIdentifier)
        packet.properties.messageExpiryInterval = expiry
        if qos != .atMostOnce { unanswered[packetIdentifier] = payload }
        send(.publish(packet))
    }

    func beginFlow(_ payload: String, to topic: String, isDuplicate: Bool) {
        answer = nil
        let packet = PublishPacket(
            topic: topic, payload: Array(payload.utf8), qos: .exactlyOnce, isDuplicate: isDuplicate,
            packetIdentifier: 60_000)
        send(.publish(packet))
    }

    private func awaitAnswer() throws(Violation) {
        answer = nil
        try world.wait(for: "\(id) gets an answer", every: 5) { answer != nil || !isConnected }
    }

    /// Why the last request has failed; nil if it has succeeded.
    var refusal: String? { answer.map { $0.isError ? Self.text($0) : nil } ?? "closed" }

    /// - Parameter start: the time from which `times` counts.
    func record(since start: Int64) -> [String: JSONValue] {
        let payloads = messages.map { String(decoding: $0.packet.payload, as: UTF8.self) }
        return [
            "connected": .boolean(isConnected),
            "connack": JSONValue(text: connack.map { Self.text($0.reason) }),
            "present": .boolean(connack?.isPresent == true),
            "answer": JSONValue(text: answer.map(Self.text)),
            "disconnect": JSONValue(text: goodbye.map { Self.text($0.reason) }),
            "payloads": .array(payloads.map(JSONValue.string)),
            "messages": .array(zip(messages, payloads).map { .string("\($0.packet.topic):\($1)") }),
            "acknowledged": .array(acknowledged.map(JSONValue.string)),
            "presence": ConnectionEvent.byClient(messages.compactMap { ConnectionEvent($0.packet) }),
            "times": .array(messages.map { .integer(Int($0.time - start)) }),
        ]
    }

    private static func text(_ reason: ReasonCode) -> String { "0x" + String(reason.rawValue, radix: 16) }
}
