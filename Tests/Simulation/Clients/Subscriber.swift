import MQTTCodec

/// A persistent subscriber that checks each message: none that was acknowledged earlier is missing, unless the queue was
/// full, and only one of QoS 1 comes twice.
class Subscriber: SimulatedClient {
    enum Stall: String, CaseIterable {
        case acknowledgesNothing = "acknowledges nothing"
        case readsNothing = "reads nothing"
        case isOffline = "is offline"
    }

    let accounts: [Account]
    /// It goes offline now and then.
    var isMobile = false
    var stall: Stall? {
        didSet { stallChanged(from: oldValue) }
    }
    /// Its queue must hold this many messages before it drops one.
    lazy var capacity = world.limits.queueMessages - world.limits.readAhead
    private(set) var isSubscribed = false
    private let filter: String
    private let isShared: Bool
    private var awaitingRelease: Set<UInt16> = []
    /// The answers that it owes on this connection.
    private var withheld: [Packet] = []
    /// When the last message from its queue had been published.
    private var position: Int64 = 0

    init(_ id: String, filter: String, accounts: [Account], expiry: UInt32 = .max, in world: World) {
        self.filter = filter
        self.accounts = accounts
        isShared = filter.hasPrefix("$share/")
        super.init(id, expiry: expiry, in: world)
    }

    override func connected(isPresent: Bool) {
        withheld = []
        if !isPresent, isSubscribed {
            // It was offline for longer than its session lasts.
            isSubscribed = false
            awaitingRelease = []
            for account in accounts { account.subscribedAt = .max }
        }
        if !isSubscribed { subscribe(to: [filter], qos: .exactlyOnce) }
    }

    override func act() -> Int64 {
        if isMobile, world.chance(oneIn: 6) { disconnect(for: world.draw(0...4000)) }
        return 500
    }

    private func stallChanged(from old: Stall?) {
        isReading = stall != .readsNothing
        if stall == .isOffline { disconnect(for: .max / 2) }
        if old == .isOffline { nextAttempt = world.now }
        if stall == nil, isConnected { exchange(&withheld, with: []).forEach(send) }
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
            if message.qos != .atMostOnce { acknowledge(message) }
        case .pubrel(let release):
            awaitingRelease.remove(release.packetIdentifier)
            send(.pubcomp(AckPacket(packetIdentifier: release.packetIdentifier)))
        default: break
        }
    }

    private func acknowledge(_ message: PublishPacket) {
        let identifier = AckPacket(packetIdentifier: message.packetIdentifier)
        let answer: Packet = message.qos == .exactlyOnce ? .pubrec(identifier) : .puback(identifier)
        guard stall == .acknowledgesNothing else { return send(answer) }
        withheld.append(answer)
        if withheld.count > Limits.inflight {
            world.report(.boundExceeded, "\(id) has \(withheld.count) messages in flight")
        }
    }

    /// Called once for each QoS 2 flow.
    func check(_ message: PublishPacket) {
        guard let account = accounts.first(where: { $0.stream.topic == message.topic }),
            let number = account.stream.number(in: message.payload)
        else { return world.report(.protocolError, "\(id) got a message that nobody published, on \(message.topic)") }
        let stream = account.stream
        guard account.add(number, at: world.now) else {
            guard stream.qos != .atLeastOnce else { return }
            return world.report(
                account.duplicateCheck,
                "\(id) got message \(number) of \(stream.topic) twice")
        }
        guard stream.qos != .atMostOnce else { return }
        let sent = stream.messages[number]
        noteQueueLength(at: sent)
        guard stream.delay == 0 else { return checkDelay(of: number, in: stream) }
        if !isShared { account.settle(before: sent.sentAt, for: id, in: world) }
    }

    /// A full queue drops its oldest messages, so the next one to arrive has a full queue's worth of later ones.
    private func noteQueueLength(at message: Stream.Message) {
        defer { position = message.sentAt }
        guard world.now - message.sentAt > 100 else { return }
        let queued = accounts.reduce(0) {
            $0 + ($1.stream.qos == .atMostOnce ? 0 : $1.stream.transmissions(since: message.sentAt))
        }
        guard queued >= capacity else { return }
        let period = min(position, message.sentAt)...(message.acknowledgement?.at ?? world.now)
        for account in accounts where account.overflows.last != period { account.overflows.append(period) }
    }

    private func checkDelay(of number: Int, in stream: Stream) {
        let waited = world.runtime.read().wall - stream.messages[number].wallTime
        guard waited < stream.delay else { return }
        world.report(
            .delayedEarly, "\(id) got message \(number) of \(stream.topic) after \(waited) of \(stream.delay) ms")
    }
}
