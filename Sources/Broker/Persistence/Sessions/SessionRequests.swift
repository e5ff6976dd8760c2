import MQTTCodec
import Replication
import Sessions
import Topics

/// The connections of one shard that wait for the log to grant their session. Confined to its shard. [ADR-0013]
final class SessionRequests: SessionGranting {
    /// Milliseconds that a holder gets to close its connection and hand the session over.
    private static let handOverTimeout: Int64 = 1000
    /// Milliseconds after which a client that needs no stored session is accepted without the log.
    private static let cleanTimeout: Int64 = 2000
    /// Milliseconds after which the log is asked again for a session that this node holds, but has not opened.
    private static let retryInterval: Int64 = 20

    private final class Request {
        var waiting: [(client: any SessionClient, packet: ConnectPacket)] = []
        var attach: Attach
        /// Monotonic milliseconds, like the next two.
        let since: Int64
        /// When the log is asked; nil while its answer is awaited.
        var nextAttempt: Int64?
        /// Since when the session has had the epoch in `attach`.
        var busySince: Int64 = 0

        init(_ attach: Attach, now: Int64) { (self.attach, since, nextAttempt) = (attach, now, now) }
    }

    /// They retain this component. ``PersistenceRoles`` sets them before the first tick.
    unowned(unsafe) var opener: SessionOpener!
    unowned(unsafe) var table: SessionTable!

    private let logs: ShardLogs
    private let context: ShardContext
    private let writer: CommandWriter
    private let registry: ClientRegistry
    private let presence: PresenceOrder
    private let scheduler: TaskScheduler
    private var requests: [ByteString: Request] = [:]
    private var isPolling = false

    init(_ logs: ShardLogs, presence: PresenceOrder, scheduler: TaskScheduler) {
        (self.logs, self.presence, self.scheduler) = (logs, presence, scheduler)
        context = logs.context
        writer = logs.writer
        registry = logs.node.registry
    }

    func removeAll() { requests = [:] }

    /// Whether the client can do with a session that the log does not know.
    private func isClean(_ packet: ConnectPacket) -> Bool {
        packet.cleanStart && context.settings.expiryInterval(of: packet) == 0
    }

    func refusal(of packet: ConnectPacket) -> ReasonCode? {
        logs.state.isUnavailable && !isClean(packet) ? .serverUnavailable : nil
    }

    /// A clean client waits for the log only if another node may have its session, or if its will has to outlast a crash.
    /// Other clean clients are registered afterwards; see ``SessionHolder/registerSessions()``.
    func mayCreateSession(for packet: ConnectPacket) -> Bool {
        let state = logs.state
        let isRecorded = state.isServed && (state.hasPeers || packet.will != nil)
        return isClean(packet) && (!isRecorded || state.refusesWrites || state.isUpgrading)
    }

    func requestSession(for client: any SessionClient, _ packet: ConnectPacket) -> ReasonCode? {
        guard !logs.state.isDiskFull || logs.hasPeers || context.settings.expiryInterval(of: packet) == 0
        else {
            context.counters.storageRefused.add(1)
            return .quotaExceeded
        }
        var attach = Attach(
            client: Array(packet.clientID.utf8), owner: client.owner.map { Array($0.utf8) }, shard: UInt8(context.index)
        )
        attach.isCleanStart = packet.cleanStart
        let key = ByteString(packet.clientID)
        let request = requests[key] ?? Request(attach, now: context.now)
        requests[key] = request
        request.waiting.append((client, packet))
        if request.waiting.count == 1 { advance(request, key) }
        schedulePoll()
        return nil
    }

    /// Asks for the session of a client that was accepted without the log. It loses to a later connection elsewhere.
    /// - Parameter hasEnded: the connection needs the session only for its events, so it closes and discards nothing.
    func register(_ clientID: String, owner: String?, connectedAt: Int64, hasEnded: Bool = false) {
        var attach = Attach(
            client: Array(clientID.utf8), owner: owner.map { Array($0.utf8) }, shard: UInt8(context.index))
        (attach.isCleanStart, attach.isAbandoned, attach.connection) = (!hasEnded, hasEnded, .accepted(at: connectedAt))
        let key = ByteString(clientID)
        guard requests[key] == nil else { return }
        let request = Request(attach, now: context.now)
        requests[key] = request
        advance(request, key)
        schedulePoll()
    }

    func isWaiting(_ clientID: String) -> Bool {
        requests[ByteString(clientID)]?.waiting.contains { $0.client.isAwaitingSession } ?? false
    }

    /// The session is on this node, or has just been deleted: its clients try again.
    func resume(_ clientID: String) {
        for (client, packet) in requests.removeValue(forKey: ByteString(clientID))?.waiting ?? [] {
            opener.open(for: client, packet: packet)
        }
    }

    /// The log has granted the session, but this shard may never take it up: the grant can follow a session on another
    /// shard, or be revoked.
    func noteGrant(of clientID: String) {
        requests[ByteString(clientID)]?.nextAttempt = context.now + Self.retryInterval
    }

    func refused(_ clientID: String, _ refusal: Attach.Refusal, epoch: UInt64, isHolderUp: Bool) {
        let key = ByteString(clientID)
        guard let request = requests[key] else { return }
        switch (refusal, request.attach.connection) {
        case (.alreadyHeld, _): request.nextAttempt = context.now + Self.retryInterval
        case (.busy, _):
            let isHolderAsked = exchange(&request.attach.epoch, with: epoch) == epoch
            if !isHolderAsked { request.busySince = context.now }
            request.attach.isForced = !isHolderUp || context.now - request.busySince >= Self.handOverTimeout
            request.nextAttempt = context.now + (isHolderAsked && !request.attach.isForced ? 250 : 0)
            advance(request, key)
        // The refusal answers the registration of an earlier connection.
        case (.stale, .waiting) where !request.attach.isAbandoned: break
        // The open connection may be a dead node's, so the events keep waiting.
        case (.stale, .accepted) where request.attach.isAbandoned && !isHolderUp: resume(clientID)
        case (.otherUser, .accepted(let time)), (.stale, .accepted(let time)):
            closeUnregistered(clientID, refusal, connectedThrough: time)
            resume(clientID)
        case (.otherUser, .waiting), (.stale, .waiting):
            requests[key] = nil
            guard let (client, packet) = request.waiting.first else { return }
            if refusal == .otherUser { client.refuseSession(packet) } else { client.dropAsStale(packet) }
            for (client, packet) in request.waiting.dropFirst() { opener.open(for: client, packet: packet) }
        }
    }

    /// The answers that were on their way may be lost.
    func askAgain() {
        for request in requests.values where request.nextAttempt == nil { request.nextAttempt = context.now }
    }

    /// Closes a connection that was accepted without the log, which knows of another user or a later connection. Its will
    /// would speak for that client.
    func close(unregistered session: Session, _ refusal: Attach.Refusal) {
        session.will = nil
        defer { presence.discardEvents(of: session.clientID, connectedThrough: session.connectedAt) }
        guard refusal == .otherUser else { return table.closeForTakeover(session, isDiscarded: true) }
        session.connection?.close(reason: ReasonCode.notAuthorized.eventName, code: .notAuthorized)
    }

    private func closeUnregistered(_ clientID: String, _ refusal: Attach.Refusal, connectedThrough time: Int64) {
        guard let session = registry.find(clientID)?.session, table.isSettled(session),
            session.registration == nil, session.connectedAt <= time
        else { return presence.discardEvents(of: clientID, connectedThrough: time) }
        close(unregistered: session, refusal)
    }

    private func schedulePoll() {
        guard !isPolling, !requests.isEmpty else { return }
        isPolling = true
        scheduler.postpone { [unowned self, due = context.now + 10] in poll(due: due) }
    }

    private func poll(due: Int64) {
        guard context.now >= due else { return scheduler.postpone { [unowned self] in poll(due: due) } }
        isPolling = false
        for (key, request) in requests where requests[key] === request { advance(request, key) }
        schedulePoll()
    }

    private func advance(_ request: Request, _ key: ByteString) {
        let (state, waited) = (writer.client.state, context.now - request.since)
        if request.attach.connection == .waiting {
            // The request speaks for the first client only. The session may also have been granted to another shard.
            guard let (first, packet) = request.waiting.first, first.isAwaitingSession,
                request.nextAttempt == nil || registry.find(key.text) == nil
            else { return resume(key.text) }
            let timeout = isClean(packet) ? Self.cleanTimeout : context.timeouts.commit
            if waited >= timeout || state.isUnavailable || isClean(packet) && !state.isServed {
                return giveUp(request, key)
            }
            if let next = request.nextAttempt, context.now >= next {
                request.attach.isAbandoned = first.numberIfAbandoned != nil
            }
        } else if !request.waiting.isEmpty || waited >= context.timeouts.commit {
            return resume(key.text)
        }
        // Without a leader the command could be applied long after the client has gone elsewhere.
        guard state.isServed, !state.isUpgrading, let next = request.nextAttempt, context.now >= next
        else { return }
        request.nextAttempt = nil
        writer.append(.attach(request.attach))
    }

    private func giveUp(_ request: Request, _ key: ByteString) {
        requests[key] = nil
        for (client, packet) in request.waiting {
            if isClean(packet) {
                opener.open(for: client, packet: packet, mayCreate: true)
            } else {
                client.refuse(.serverUnavailable, packet)
            }
        }
    }
}
