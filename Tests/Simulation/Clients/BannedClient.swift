import MQTTCodec

/// A client that the operator bans and admits in turn, and that tries one node after another. Each ready node follows a
/// change in time, and a ban ends a connection without its will.
final class BannedClient: SimulatedClient {
    let topic = "status/banned"
    /// The last command, from its success until the next one begins.
    private var decision: (isBanned: Bool, at: Int64)?
    private var retryAt: Int64 = 0
    private var acceptedAt: Int64 = 0
    /// The connections that a ban has ended in calm times.
    private var kicked: Set<String> = []

    init(in world: World) { super.init("banned", expiry: 0, in: world) }

    /// Changes the ban until `isActive` returns false. Blocks.
    func alternate(while isActive: () -> Bool) throws(Violation) {
        var isBanned = true
        try world.run(for: world.draw(0...10_000))
        while isActive() {
            decision = nil
            if world.console.setBanned(isBanned, id) { decision = (isBanned, world.now) }
            try world.run(for: decision == nil ? 2000 : world.draw(12_000...25_000))
            isBanned.toggle()
        }
    }

    override var mayConnect: Bool { world.now >= retryAt }
    override var will: WillMessage? {
        WillMessage(topic: topic, payload: Array("\(connectionCount)".utf8), qos: .atLeastOnce)
    }

    override func connected(isPresent: Bool) { acceptedAt = world.now }

    override func refused(_ reason: ReasonCode) {
        retryAt = world.now + 1000
        guard reason == .banned, let node, expectedBan(on: node) == false else { return }
        world.report(.banUnexpected, "\(node.name) refuses a client whose ban was deleted")
    }

    override func act() -> Int64 {
        if let node, expectedBan(on: node) == true {
            world.report(
                .banIgnored, "\(node.name) is ready, and serves a client that was banned at \(decision?.at ?? 0) ms")
        }
        if world.chance(oneIn: 3) { send(.disconnect(DisconnectPacket())) }
        return 1000
    }

    override func received(_ packet: Packet) {
        guard case .disconnect(let farewell) = packet, farewell.reason == .administrativeAction,
            world.isCalm(since: acceptedAt)
        else { return }
        let connection = "\(connectionCount)"
        kicked.insert(connection)
        // The other nodes may not have learned of the end if this one fails at once.
        world.after(1000) { [self] in if !world.isCalm(since: world.now - 1000) { kicked.remove(connection) } }
    }

    /// A subscriber has got one of its wills.
    func noteWill(_ message: PublishPacket) {
        guard kicked.contains(String(decoding: message.payload, as: UTF8.self)) else { return }
        world.report(.willUnexpected, "a ban has published the client's will")
    }

    /// Nil until the node has had the time to follow the last command.
    private func expectedBan(on node: SimulatedNode) -> Bool? {
        // An election that has failed on slow disks is repeated up to 12 s later.
        let mayElect = world.faults.wasActive([.slowSyncs], during: world.now - 12_000...world.now)
        let since = world.now - (world.isCalm(since: world.now - 3000) && !mayElect ? 2000 : Streaks.tolerance)
        guard let decision, decision.at <= since, world.readiness.hasServed(since: since),
            world.readiness.isReady(node, since: since)
        else { return nil }
        return decision.isBanned
    }
}
