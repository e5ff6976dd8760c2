import Listeners
import MQTTCodec

/// Finds the session for a CONNECT: creates it, takes it over, or moves it here from another shard. [ADR-0003]
///
/// `@unchecked Sendable`: confined to its shard. Other shards only name it in tasks that run on this one.
final class SessionOpener: @unchecked Sendable {
    /// A connection's request for a session on another shard.
    ///
    /// `@unchecked Sendable`: only the connection's own shard uses `client`.
    private struct Request: @unchecked Sendable {
        let client: any SessionClient
        let packet: ConnectPacket
        let shard: Int
        let owner: String?
        let mountpoint: String
        let numberIfAbandoned: UInt64?
    }

    private enum Takeover { case resume, discarded, otherUser, staleConnect, delayed }

    /// Milliseconds for which a takeover waits until the previous connection's input is handled.
    private static let inputTimeout: Int64 = 2000

    private let context: ShardContext
    private let registry: ClientRegistry
    private let router: Router
    private let sessions: SessionTable
    private let review: AccessReview
    private let moves: MovingSessions
    private let delivery: Delivery
    private let outboxes: Outboxes
    private let scheduler: TaskScheduler
    private let grants: (any SessionGranting)?
    private let ownership: (any SessionOwnership)?
    /// The openers of all shards, by index. Set before the shards run, and emptied when they have ended.
    var peers: [SessionOpener] = []
    /// For each session that is moving away, the shards that have not passed its fence.
    private var openFences: [ObjectIdentifier: Int] = [:]

    init(
        registry: ClientRegistry, router: Router, sessions: SessionTable, review: AccessReview, moves: MovingSessions,
        delivery: Delivery, outboxes: Outboxes, scheduler: TaskScheduler,
        grants: (any SessionGranting)?, ownership: (any SessionOwnership)?, context: ShardContext
    ) {
        self.context = context
        self.registry = registry
        self.router = router
        self.sessions = sessions
        self.review = review
        self.moves = moves
        self.delivery = delivery
        self.outboxes = outboxes
        self.scheduler = scheduler
        self.grants = grants
        self.ownership = ownership
    }

    /// Gives the client its session, at once or in a later tick. [MQTT-3.1.2-6] [MQTT-3.1.3-2] [MQTT3-3.1.3-2]
    /// - Parameter mayCreate: a client without a session on this node gets a new one, though the session log has not answered.
    func open(for client: any SessionClient, packet: ConnectPacket, mayCreate: Bool = false) {
        context.assertConfined()
        guard client.isAwaitingSession else { return }
        if let refusal = grants?.refusal(of: packet) { return client.refuse(refusal, packet) }
        // It may have waited while the node hung, and its will would pass for that of the client's newest connection.
        if packet.will?.retain == true, ownership?.mayHaveLostSessions == true, client.numberIfAbandoned != nil {
            return client.dropAsStale(packet)
        }
        let mayCreate = mayCreate || grants?.mayCreateSession(for: packet) ?? true
        switch registry.claim(
            packet.clientID, shard: context.index, make: { mayCreate ? makeSession(packet, client) : nil })
        {
        case .missing:
            if let refusal = grants?.requestSession(for: client, packet) { client.refuse(refusal, packet) }
        case .new(let session):
            sessions.insert(session)
            context.counters.sessionsCreated.add(1)
            client.enter(session, isPresent: false)
        case .here(let session): takeOver(session, for: client, packet: packet)
        case .elsewhere(let session, let owner):
            let request = makeRequest(client, packet)
            send(to: owner) { $0.handOver(session, request) }
        case .departed(from: let shard):
            let request = makeRequest(client, packet)
            send(to: shard) { $0.endDeparture(request) }
        }
    }

    /// Call it twice a second.
    func timerTick() { if context.index == 0 { registry.endOldDepartures() } }

    private func makeRequest(_ client: any SessionClient, _ packet: ConnectPacket) -> Request {
        Request(
            client: client, packet: packet, shard: context.index, owner: client.owner, mountpoint: client.mountpoint,
            numberIfAbandoned: client.numberIfAbandoned)
    }

    private func makeSession(_ packet: ConnectPacket, _ client: any SessionClient) -> Session {
        let publisher = Publisher(
            clientID: packet.clientID, username: packet.username, peerHost: client.endpoints.peerHost,
            peerName: client.endpoints.peerName)
        return Session(
            id: context.nextSessionID(), clientID: packet.clientID, publisher: publisher, shard: context.index,
            now: context.wall)
    }

    /// [MQTT-3.1.4-3] [MQTT-3.1.4-4] [MQTT-3.1.2-4] [MQTT-3.1.2-5] [MQTT3-3.1.2-4] [MQTT3-3.1.2-6] [MQTT3-3.1.4-2]
    /// [MQTT3-3.1.4-3]
    private func takeOver(_ session: Session, for client: any SessionClient, packet: ConnectPacket) {
        // The session may have expired since the last timer tick. [MQTT-4.1.0-2]
        sessions.expireDue()
        guard !session.isTerminated else { return open(for: client, packet: packet) }
        guard sessions.isSettled(session) else {
            // It is moving, so try again after the mailbox has been read.
            return scheduler.resume { self.open(for: client, packet: packet) }
        }
        switch release(
            session, to: packet, owner: client.owner, mountpoint: client.mountpoint,
            numberIfAbandoned: client.numberIfAbandoned)
        {
        case .otherUser: client.refuseSession(packet)
        case .staleConnect: client.dropAsStale(packet)
        case .delayed: scheduler.postpone { [unowned self] in open(for: client, packet: packet) }
        case .discarded: open(for: client, packet: packet)
        case .resume: resume(session, for: client)
        }
    }

    /// Closes the session's connection if the CONNECT may have the session, and discards the session for a clean start.
    private func release(
        _ session: Session, to packet: ConnectPacket, owner: String?, mountpoint: String, numberIfAbandoned: UInt64?
    ) -> Takeover {
        // The log has made it for this client.
        if session.connectedAt == 0, !session.isTerminated { return .resume }
        sessions.expireBeforeResuming(session)
        guard session.isTerminated || session.belongs(to: owner) else { return .otherUser }
        if session.isKept(from: packet, abandoned: numberIfAbandoned) { return .staleConnect }
        if session.connection?.delaysTakeover(timeout: Self.inputTimeout) == true { return .delayed }
        // Subscriptions and queued messages under another mountpoint or user name are not this client's.
        let isDiscarded =
            packet.cleanStart || session.access?.mountpoint ?? "" != mountpoint
            || review.hasOtherUsersRights(session, than: owner)
        sessions.closeForTakeover(session, isDiscarded: isDiscarded)
        guard session.isTerminated || isDiscarded else { return .resume }
        sessions.terminate(session, reason: .cleanStart)
        return .discarded
    }

    private func resume(_ session: Session, for client: any SessionClient) {
        // A session that was never confirmed to a client is new to this one too.
        client.enter(session, isPresent: session.connectedAt != 0)
    }

    // MARK: Moving between shards

    /// Lets a client's next connection begin after this tick, which sends the will and the events of its last one.
    /// [ADR-0067]
    private func endDeparture(_ request: Request) {
        scheduler.resume { [unowned self] in
            registry.endDeparture(of: request.packet.clientID, from: context.index)
            send(to: request.shard) { $0.open(for: request.client, packet: request.packet) }
        }
    }

    /// A connection on another shard wants a session that is here.
    private func handOver(_ session: Session, _ request: Request) {
        sessions.expireDue()
        let reopen: @Sendable (SessionOpener) -> Void = { $0.open(for: request.client, packet: request.packet) }
        guard sessions.isSettled(session), !session.isTerminated else { return send(to: request.shard, reopen) }
        switch release(
            session, to: request.packet, owner: request.owner, mountpoint: request.mountpoint,
            numberIfAbandoned: request.numberIfAbandoned)
        {
        case .otherUser: send(to: request.shard) { _ in request.client.refuseSession(request.packet) }
        case .staleConnect: send(to: request.shard) { _ in request.client.dropAsStale(request.packet) }
        // The request waits here, because requests that went back and forth would keep both shards awake.
        case .delayed: scheduler.postpone { [unowned self] in handOver(session, request) }
        case .discarded: send(to: request.shard, reopen)
        case .resume:
            beginMove(session, request)
        }
    }

    /// The routes move first. Then every other shard passes a fence, which follows its messages by older routes. The
    /// session moves last, so each message reaches it once and in order.
    private func beginMove(_ session: Session, _ request: Request) {
        let epoch = router.move(session, subscriptions: session.subscriptions.values, to: request.shard)
        moves.beginLeaving(session, epoch: epoch)
        openFences[ObjectIdentifier(session)] = context.shardCount - 1
        let home = context.index
        for shard in 0..<context.shardCount where shard != home {
            send(to: shard) { $0.send(to: home) { $0.fencePassed(session, request) } }
        }
    }

    private func fencePassed(_ session: Session, _ request: Request) {
        let key = ObjectIdentifier(session)
        guard let open = openFences.removeValue(forKey: key) else { return assertionFailure("A fence has a move.") }
        guard open == 1 else { return openFences[key] = open - 1 }
        moves.endLeaving(session)
        sessions.remove(session)
        session.leavingWill = nil
        ownership?.willLeaveShard(session)
        // Until it arrives, the target shard parks its messages.
        session.attach(to: Session.inTransit)
        registry.move(session, to: request.shard)
        send(to: request.shard) { $0.finishMove(session, request) }
    }

    private func finishMove(_ session: Session, _ request: Request) {
        assert(session.attachedShard == Session.inTransit, "No shard owns a session in transit.")
        session.attach(to: context.index)
        // An operator may have ended it meanwhile.
        guard !session.isTerminated else {
            for message in moves.takeParked(for: session) { sessions.passOn(message, of: session) }
            return open(for: request.client, packet: request.packet)
        }
        sessions.insert(session)
        ownership?.didEnterShard(session)
        delivery.deliver(parked: moves.takeParked(for: session), to: session)
        guard request.client.isAwaitingSession else { return sessions.beginExpiry(of: session) }
        resume(session, for: request.client)
    }

    private func send(to shard: Int, _ task: @escaping @Sendable (SessionOpener) -> Void) {
        outboxes.send(to: shard) { [unowned peer = peers[shard]] in task(peer) }
    }
}
