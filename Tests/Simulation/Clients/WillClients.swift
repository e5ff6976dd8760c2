import MQTTCodec

/// A client that retains `online N` on its status topic, and has the retained will `offline N`, for its Nth connection.
/// It ends each connection in one of three ways, and checks its wills.
final class Device: SimulatedClient {
    private enum Ending: CaseIterable {
        /// With DISCONNECT.
        case normal
        /// It comes back at once.
        case reconnect
        /// It stays offline until its will has arrived.
        case vanish
    }

    private struct Connection {
        let acceptedAt: Int64
        var end: (how: Ending, at: Int64)?
    }

    let topic: String
    var isActive = true
    /// The connection whose will is due.
    private(set) var awaitedWill: Int?
    /// When that connection ended.
    private(set) var vanishedAt: Int64 = 0
    /// Seconds.
    private let willDelay: UInt32
    private let isPersistent: Bool
    private var connections: [Int: Connection] = [:]
    private var arrivedWills: Set<Int> = []
    /// When it ends this connection; nil until `online` is acknowledged.
    private var leavesAt: Int64?

    init(_ id: String, isPersistent: Bool, in world: World) {
        topic = "status/\(id)"
        willDelay = isPersistent && world.chance(oneIn: 2) ? 2 : 0
        self.isPersistent = isPersistent
        super.init(id, expiry: isPersistent ? .max : 0, in: world)
    }

    override var will: WillMessage? {
        var will = WillMessage(
            topic: topic, payload: Array("offline \(connectionCount)".utf8), qos: .atLeastOnce, retain: true)
        will.properties.willDelayInterval = willDelay
        return will
    }

    override func connected(isPresent: Bool) {
        connections[connectionCount] = Connection(acceptedAt: world.now)
        leavesAt = nil
        let payload = Array("online \(connectionCount)".utf8)
        send(
            .publish(
                PublishPacket(topic: topic, payload: payload, qos: .atLeastOnce, isRetained: true, packetIdentifier: 1))
        )
    }

    /// Before it leaves, it reads its status.
    override func act() -> Int64 {
        guard isActive, world.now >= leavesAt ?? .max else { return 500 }
        leavesAt = .max
        subscribe(to: [topic], qos: .atMostOnce)
        return 500
    }

    override func received(_ packet: Packet) {
        switch packet {
        case .puback(let answer):
            guard !answer.reason.isError else { return disconnect(for: 1000) }
            leavesAt = world.now + world.draw(500...10_000)
        case .suback: send(.unsubscribe(UnsubscribePacket(packetIdentifier: 2, filters: [topic])))
        case .publish(let message):
            guard message.isRetained, let number = Self.connection(ofWill: message), number < connectionCount else {
                return
            }
            world.report(
                .willOverwritesRetained,
                "\(id) is online with connection \(connectionCount), and the will of \(number) is retained")
        case .unsuback: end(world.pick(Ending.allCases) ?? .normal)
        default: break
        }
    }

    private func end(_ how: Ending) {
        world.trace(id, "ends connection \(connectionCount): \(how)")
        connections[connectionCount]?.end = (how, world.now)
        switch how {
        case .normal: send(.disconnect(DisconnectPacket()))
        case .reconnect: disconnect(for: world.draw(0...300))
        case .vanish: vanish()
        }
    }

    override func lostNode() {
        // Its CONNECT is stored once `online` is acknowledged.
        guard leavesAt != nil, connections[connectionCount]?.end == nil, world.chance(oneIn: 2) else { return }
        if !arrivedWills.contains(connectionCount) { vanish() }
    }

    /// They can keep a will from the disk, or take it from there.
    private static let diskFaults: Set<Fault> = [
        .powerLoss, .blackout, .readErrors, .fullDisk, .stalledDisk, .stalledStorage, .flippedByte,
    ]

    private func vanish() {
        let number = connectionCount
        let hadPeers = world.voters.count > 1
        let acceptedAt = connections[number]?.acceptedAt ?? world.now
        awaitedWill = number
        vanishedAt = world.now
        disconnect(for: .max / 2)
        // Its node has been fenced without its knowledge, and another has published the will.
        guard !arrivedWills.contains(number) else { return comeBack() }
        guard !isPersistent else { return }
        // The exceptions of docs/reference/guarantees.md.
        world.after(2000) { [self] in
            let isFull = world.faults.wasActive([.fullDisk], during: vanishedAt - 2000...world.now)
            let hasFailedOnlyDisk =
                (!hadPeers || world.voters.count < 2) && !world.isCalm(since: vanishedAt - 2000)
                && world.faults.wasActive(Self.diskFaults, during: acceptedAt - 2000...world.now)
            if awaitedWill == number, isFull || hasFailedOnlyDisk { comeBack() }
        }
    }

    private func comeBack() {
        awaitedWill = nil
        nextAttempt = world.now + world.draw(0...1000)
    }

    private static func connection(ofWill message: PublishPacket) -> Int? {
        let words = String(decoding: message.payload, as: UTF8.self).split(separator: " ")
        return words.count == 2 && words[0] == "offline" ? Int(words[1]) : nil
    }

    /// A subscriber has got a message on the status topic.
    func noteStatus(_ message: PublishPacket) {
        guard let number = Self.connection(ofWill: message) else { return }
        arrivedWills.insert(number)
        if awaitedWill == number { comeBack() }
        // A fault may end a connection without the client's knowledge, or lose its DISCONNECT.
        guard let connection = connections[number], world.isCalm(since: connection.acceptedAt - 2000),
            let objection = objection(toWillOf: connection, number: number)
        else { return }
        world.report(.willUnexpected, "the will of connection \(number) of \(id) was published, although \(objection)")
    }

    /// [MQTT-3.1.2-8] [MQTT-3.1.3-9] [MQTT-3.14.4-3]
    private func objection(toWillOf connection: Connection, number: Int) -> String? {
        guard let end = connection.end else { return isConnected && number == connectionCount ? "it is open" : nil }
        guard end.how != .normal else { return "it ended with DISCONNECT" }
        let dueAt = end.at + Int64(willDelay) * 1000
        if world.now < dueAt { return "its delay had not passed" }
        return connections[number + 1]?.acceptedAt ?? .max < dueAt ? "the session was resumed in time" : nil
    }
}

/// Gives the messages on the status topics to the clients that they belong to.
final class StatusSubscriber: Subscriber {
    /// By topic.
    var observers: [String: (PublishPacket) -> Void] = [:]

    init(in world: World) { super.init("status-subscriber", filter: "status/+", accounts: [], in: world) }

    override func check(_ message: PublishPacket) { observers[message.topic]?(message) }
}
