import MQTTCodec

/// The numbered messages of one topic, and which of them were acknowledged.
final class Stream {
    struct Acknowledgement {
        let number: Int
        let at: Int64
        let node: String
        /// See ``SimulatedNode/knowsFiltersUntil``.
        let knownFiltersUntil: Int64
    }

    let topic: String
    let qos: QoS
    /// By number, when the message was first sent.
    var sentAt: [Int64] = []
    /// In the order of their arrival.
    var acknowledgements: [Acknowledgement] = []
    /// Sent to a second node during one of the first one's ``World/silences``, so that both nodes may commit their rows.
    var mayHaveTwoRows: Set<Int> = []

    init(_ topic: String, qos: QoS) {
        self.topic = topic
        self.qos = qos
    }

    /// Of a QoS 2 message.
    func maxRows(of number: Int) -> Int { mayHaveTwoRows.contains(number) ? 2 : 1 }
}

/// Publishes on its streams with a persistent session, and sends again what is not acknowledged.
final class Publisher: SimulatedClient {
    private struct Flow {
        let identifier: UInt16
        let stream: Stream
        let number: Int
        let firstNode: String?
        /// PUBREC has come.
        var isReceived = false
    }

    private static let window = 3

    var streams: [Stream]
    var isPublishing = false
    private(set) var acknowledgedAt: Int64 = 0
    private var flows: [Flow] = []
    private var lastIdentifier: UInt16 = 0

    init(_ id: String, streams: [Stream], in world: World) {
        self.streams = streams
        super.init(id, expiry: .max, in: world)
    }

    var isIdle: Bool { flows.isEmpty }

    override func connected(isPresent: Bool) {
        for flow in flows {
            let waited = flow.stream.sentAt[flow.number]...world.now
            if !flow.isReceived, let first = flow.firstNode, first != node?.name,
                world.silences[first]?.contains(where: waited.overlaps) == true
            {
                flow.stream.mayHaveTwoRows.insert(flow.number)
            }
            transmit(flow, isDuplicate: true)
        }
    }

    override func act() {
        guard isPublishing else { return }
        if world.chance(oneIn: 800) { return disconnect(for: world.draw(0...200)) }
        guard flows.count < Self.window, world.chance(oneIn: 16), let stream = world.pick(streams) else { return }
        lastIdentifier = lastIdentifier % 60_000 + 1
        let flow = Flow(identifier: lastIdentifier, stream: stream, number: stream.sentAt.count, firstNode: node?.name)
        stream.sentAt.append(world.now)
        flows.append(flow)
        transmit(flow, isDuplicate: false)
    }

    override func received(_ packet: Packet) {
        switch packet {
        case .puback(let answer), .pubrec(let answer): handle(answer)
        case .pubcomp(let answer): flows.removeAll { $0.identifier == answer.packetIdentifier }
        default: break
        }
    }

    private func handle(_ answer: AckPacket) {
        guard let index = flows.firstIndex(where: { $0.identifier == answer.packetIdentifier }), let node else {
            return world.report(.protocolError, "\(id) got an acknowledgement of nothing")
        }
        let flow = flows[index]
        if !answer.reason.isError {
            acknowledgedAt = world.now
            flow.stream.acknowledgements.append(
                .init(number: flow.number, at: world.now, node: node.name, knownFiltersUntil: node.knowsFiltersUntil))
        }
        guard flow.stream.qos == .exactlyOnce, !answer.reason.isError else { return _ = flows.remove(at: index) }
        flows[index].isReceived = true
        transmit(flows[index], isDuplicate: false)
    }

    private func transmit(_ flow: Flow, isDuplicate: Bool) {
        guard !flow.isReceived else { return send(.pubrel(AckPacket(packetIdentifier: flow.identifier))) }
        send(
            .publish(
                PublishPacket(
                    topic: flow.stream.topic, payload: Array("\(flow.number)".utf8), qos: flow.stream.qos,
                    isDuplicate: isDuplicate, packetIdentifier: flow.identifier)))
    }
}
