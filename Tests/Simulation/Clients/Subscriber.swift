import MQTTCodec

/// What a session, or a shared group, is owed of a stream.
final class Account {
    let stream: Stream
    /// When the subscription was acknowledged.
    var subscribedAt = Int64.max
    private(set) var received: Set<Int> = []
    /// The acknowledgements before this one are settled.
    private var checked = 0

    init(_ stream: Stream) { self.stream = stream }

    /// - Returns: false for a duplicate.
    func add(_ number: Int) -> Bool { received.insert(number).inserted }

    /// The first message that was acknowledged before that time, is owed, and has not arrived.
    func firstMissing(before time: Int64) -> String? {
        while checked < stream.acknowledgements.count, case let next = stream.acknowledgements[checked], next.at < time
        {
            let isOwed = subscribedAt < min(stream.sentAt[next.number], next.knownFiltersUntil)
            guard received.contains(next.number) || !isOwed else {
                return "message \(next.number) of \(stream.topic), which \(next.node) acknowledged at \(next.at) ms"
            }
            checked += 1
        }
        return nil
    }
}

/// A persistent subscriber that checks each message: none that was acknowledged earlier is missing, and one of QoS 2
/// comes once.
final class Subscriber: SimulatedClient {
    let accounts: [Account]
    /// It goes offline now and then.
    var isMobile = false
    /// It reads, and acknowledges nothing.
    var isHung = false
    private(set) var isSubscribed = false
    private let filter: String
    private var awaitingRelease: Set<UInt16> = []

    init(_ id: String, filter: String, accounts: [Account], expiry: UInt32 = .max, in world: World) {
        self.filter = filter
        self.accounts = accounts
        super.init(id, expiry: expiry, in: world)
    }

    private var isShared: Bool { filter.hasPrefix("$share/") }

    override func connected(isPresent: Bool) {
        if !isPresent, isSubscribed {
            // It was offline for longer than its session lasts.
            isSubscribed = false
            awaitingRelease = []
            for account in accounts { account.subscribedAt = .max }
        }
        if !isSubscribed { subscribe(to: [filter], qos: .exactlyOnce) }
    }

    override func act() {
        if isMobile, world.chance(oneIn: 600) { disconnect(for: world.draw(0...4000)) }
    }

    override func received(_ packet: Packet) {
        switch packet {
        case .suback(let answer):
            guard !answer.reasons.contains(where: \.isError) else { return disconnect(for: 500) }
            isSubscribed = true
            for account in accounts { account.subscribedAt = min(account.subscribedAt, world.now) }
            world.trace(id, "is subscribed")
        case .publish(let message):
            let identifier = message.packetIdentifier
            if message.qos != .exactlyOnce || awaitingRelease.insert(identifier).inserted { check(message) }
            guard !isHung else { return }
            let answer = AckPacket(packetIdentifier: identifier)
            send(message.qos == .exactlyOnce ? .pubrec(answer) : .puback(answer))
        case .pubrel(let release):
            awaitingRelease.remove(release.packetIdentifier)
            send(.pubcomp(AckPacket(packetIdentifier: release.packetIdentifier)))
        default: break
        }
    }

    private func check(_ message: PublishPacket) {
        guard let account = accounts.first(where: { $0.stream.topic == message.topic }),
            let number = Int(String(decoding: message.payload, as: UTF8.self)), number < account.stream.sentAt.count
        else {
            return world.report(.protocolError, "\(id) got a message that nobody published for it, on \(message.topic)")
        }
        guard account.add(number) else {
            if message.qos == .exactlyOnce {
                world.report(.messageDuplicated, "\(id) got QoS 2 message \(number) of \(message.topic) twice")
            }
            return
        }
        guard !isShared, let missing = account.firstMissing(before: account.stream.sentAt[number]) else { return }
        world.report(.messageLost, "\(id) got message \(number), and has not got \(missing)")
    }
}
