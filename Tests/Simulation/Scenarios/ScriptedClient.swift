import JSONTree
import MQTTCodec

/// A client that does what a scenario says, and records what it gets. It does not connect again by itself.
final class ScriptedClient: SimulatedClient {
    private let lastWill: WillMessage?
    private var messages: [(packet: PublishPacket, time: Int64)] = []
    private var connack: (reason: ReasonCode, isPresent: Bool)?
    private var goodbye: DisconnectPacket?
    /// To the last SUBSCRIBE or PUBLISH.
    private var answer: ReasonCode?
    private var packetIdentifier: UInt16 = 0

    init(_ id: String, expiry: UInt32, will: WillMessage?, on node: SimulatedNode) {
        lastWill = will
        super.init(id, expiry: expiry, in: node.world)
        pinnedNode = node
    }

    override var mayConnect: Bool { connectionCount == 0 }
    override var connectsToFrozenNodes: Bool { true }
    override var will: WillMessage? { lastWill }
    override func connected(isPresent: Bool) { connack = (.success, isPresent) }
    override func refused(_ reason: ReasonCode) { connack = (reason, false) }

    override func received(_ packet: Packet) {
        switch packet {
        case .publish(let message):
            messages.append((message, world.now))
            if message.qos != .atMostOnce { send(.puback(AckPacket(packetIdentifier: message.packetIdentifier))) }
        case .puback(let ack), .pubcomp(let ack): answer = ack.reason
        case .pubrec(let ack):
            guard !ack.reason.isError else { return answer = ack.reason }
            send(.pubrel(AckPacket(packetIdentifier: ack.packetIdentifier)))
        case .suback(let ack): answer = ack.reasons.first
        case .disconnect(let packet): goodbye = packet
        default: break
        }
    }

    /// Blocks until the node has answered or closed the connection, like the next two.
    func awaitConnack() throws(Violation) {
        try world.wait(for: "\(id) gets CONNACK", every: 5) { connack != nil || connectionCount > 0 && node == nil }
    }

    func subscribe(to filter: String) throws(Violation) {
        beginSubscribing(to: filter)
        try awaitAnswer()
    }

    func beginSubscribing(to filter: String) {
        answer = nil
        subscribe(to: [filter], qos: .atLeastOnce)
    }

    func publish(_ payload: String, to topic: String, isRetained: Bool, expiry: UInt32? = nil) throws(Violation) {
        packetIdentifier += 1
        var packet = PublishPacket(
            topic: topic, payload: Array(payload.utf8), qos: .atLeastOnce, isRetained: isRetained,
            packetIdentifier: packetIdentifier)
        packet.properties.messageExpiryInterval = expiry
        send(.publish(packet))
        try awaitAnswer()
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
            "times": .array(messages.map { .integer(Int($0.time - start)) }),
        ]
    }

    private static func text(_ reason: ReasonCode) -> String { "0x" + String(reason.rawValue, radix: 16) }
}
