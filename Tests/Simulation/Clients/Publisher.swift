import MQTTCodec

/// Publishes on its streams with a persistent session, and sends again what is not acknowledged.
final class Publisher: SimulatedClient {
    private struct Flow {
        let identifier: UInt16
        let stream: Stream
        let number: Int
        /// PUBREC has come.
        var isReceived = false
    }

    var streams: [Stream]
    /// It publishes at its own pace, and changes its node now and then.
    var isPublishing = false
    /// Messages that it sends as fast as its window allows.
    var backlog = 0
    private(set) var acknowledgedAt: Int64 = 0
    /// Milliseconds between two messages, on average.
    private let interval: Int64
    private let window: Int
    private var flows: [Flow] = []
    private var lastIdentifier: UInt16 = 0

    init(_ streams: [Stream], every interval: Int64, window: Int = 3, in world: World) {
        self.streams = streams
        self.interval = interval
        self.window = window
        super.init("publisher-\(streams[0].topic)", expiry: .max, in: world)
    }

    var isIdle: Bool { flows.isEmpty && backlog == 0 }

    override func connected(isPresent: Bool) { for flow in flows { transmit(flow, isDuplicate: true) } }

    override func act() -> Int64 {
        sendBacklog()
        guard isPublishing else { return interval }
        if world.chance(oneIn: Int(4000 / interval)) {
            // Often with messages in flight.
            world.after(world.draw(0...20)) { [self] in disconnect(for: world.draw(0...200)) }
        }
        for _ in 0..<(world.chance(oneIn: 4) ? window : 1) where flows.count < window { publish() }
        return world.draw(0...3 * interval)
    }

    /// Publishes at once, as far as its connection and its window allow, and the rest later.
    func publish(count: Int) {
        backlog += count
        if isConnected { sendBacklog() }
    }

    private func sendBacklog() {
        while backlog > 0, flows.count < window {
            backlog -= 1
            publish()
        }
    }

    private func publish() {
        guard let stream = world.pick(streams) else { return }
        lastIdentifier = lastIdentifier % 60_000 + 1
        let flow = Flow(
            identifier: stream.qos == .atMostOnce ? 0 : lastIdentifier, stream: stream, number: stream.count)
        if stream.qos != .atMostOnce { flows.append(flow) }
        transmit(flow, isDuplicate: false)
    }

    override func received(_ packet: Packet) {
        switch packet {
        case .puback(let answer), .pubrec(let answer): handle(answer)
        case .pubcomp(let answer): flows.removeAll { $0.identifier == answer.packetIdentifier }
        default: break
        }
        sendBacklog()
    }

    private func handle(_ answer: AckPacket) {
        guard let index = flows.firstIndex(where: { $0.identifier == answer.packetIdentifier }), let node else {
            return world.report(.protocolError, "\(id) got an acknowledgement of nothing")
        }
        let flow = flows[index]
        if answer.reason.isError {
            flow.stream.onRefusal(flow.stream.messages[flow.number])
        } else {
            acknowledgedAt = world.now
            flow.stream.noteAcknowledgement(of: flow.number, by: node)
        }
        guard flow.stream.qos == .exactlyOnce, !answer.reason.isError else { return _ = flows.remove(at: index) }
        flows[index].isReceived = true
        transmit(flows[index], isDuplicate: false)
    }

    private func transmit(_ flow: Flow, isDuplicate: Bool) {
        guard !flow.isReceived else { return send(.pubrel(AckPacket(packetIdentifier: flow.identifier))) }
        guard let node else { preconditionFailure("Only a connected client publishes.") }
        flow.stream.noteTransmission(of: flow.number, to: node, connection: connectionCount)
        send(
            .publish(
                PublishPacket(
                    topic: flow.stream.publishedTopic, payload: flow.stream.payload(of: flow.number),
                    qos: flow.stream.qos,
                    isDuplicate: isDuplicate, packetIdentifier: flow.identifier)))
    }
}
