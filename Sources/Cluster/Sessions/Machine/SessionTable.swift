import Buffers
import Storage

/// The life of sessions in the machine: who holds them, their subscriptions and their QoS 2 flows.
struct SessionTable {
    /// The window in which a holder gets the messages of an ended session.
    private static let drainWindow: UInt16 = 256

    let state: MachineState

    // MARK: Holders

    func attach(_ attach: Attach, from run: UInt64) throws(StorageError) {
        let holder = Holder(run: run, shard: attach.shard)
        guard let session = state.sessionsByClient[attach.client] else {
            let session = create(attach.client)
            session.status.owner = attach.owner
            return try grant(session, to: holder)
        }
        if let refusal = refusal(of: attach, from: run, session) {
            state.observer?.refused(attach, of: run, refusal, session: session)
            return
        }
        revoke(session)
        try grant(session, to: holder)
    }

    private func refusal(of attach: Attach, from run: UInt64, _ session: SessionState) -> Attach.Refusal? {
        let status = session.status
        if session.run == run { return .alreadyHeld }
        if status.owner != nil, status.owner != attach.owner { return .otherUser }
        if attach.isAbandoned, status.isOnline { return .stale }
        if case .accepted(let time) = attach.connection, status.connectedAt > time { return .stale }
        return attach.isForced && attach.epoch == session.epoch ? nil : .busy
    }

    func handOver(epoch: UInt64, client: [UInt8], from run: UInt64, to holder: Holder) throws(StorageError) {
        let isLive = state.nodes[holder.run]?.isFenced == false
        if let session = state.session(epoch, of: run) {
            try grant(session, to: isLive ? holder : session.holder)
        } else if isLive, state.sessionsByClient[client] == nil {
            try grant(create(client), to: holder)
        }
    }

    func create(_ client: [UInt8]) -> SessionState {
        assert(state.sessionsByClient[client] == nil, "A client has one session that has not ended.")
        let session = SessionState(id: state.nextID(), client: client)
        state.sessionsByClient[client] = session
        return session
    }

    /// Takes a session from a holder that has not given it up.
    func revoke(_ session: SessionState) {
        state.nodes[session.run]?.revoked[session.epoch] = session.client
        state.changedNodes.insert(session.run)
        state.observer?.revoked(epoch: session.epoch, client: session.client, from: session.holder)
    }

    func grant(_ session: SessionState, to holder: Holder) throws(StorageError) {
        if session.endReason == nil {
            // The previous holder may have sent all that it was fed.
            let fed = session.windowCount
            if fed > 0 { session.status.sentBelow = max(session.status.sentBelow, session.queue[fed - 1].position + 1) }
            session.status.isOnline = false
        }
        state.sessionsByEpoch[session.epoch] = nil
        (session.epoch, session.run) = (state.nextEpoch(), holder.run)
        (session.status.shard, session.status.connection) = (holder.shard, 0)
        (state.sessionsByEpoch[session.epoch], state.sessionsByID[session.id]) = (session, session)
        try state.save(session)
        state.subscriptions.noteConnectionChange(of: session)
        state.observer?.granted(session)
    }

    func update(_ session: SessionState, _ status: SessionStatus, record: [UInt8]) throws(StorageError) {
        guard session.endReason == nil else { return }
        let before = session.status
        (session.status, session.record) = (status, record)
        if status.isPersistent || before.isPersistent { try makePersistent(session) }
        session.status.sentBelow = min(max(before.sentBelow, status.sentBelow), session.stored?.nextPosition ?? 0)
        try state.save(session)
        if before.connection != status.connection || before.isOnline != status.isOnline || before.shard != status.shard
        {
            state.subscriptions.noteConnectionChange(of: session)
            state.observer?.reconnected(session)
        }
    }

    func makePersistent(_ session: SessionState) throws(StorageError) {
        session.status.isPersistent = true
        if session.stored == nil {
            session.stored = try state.makeQueue(id: session.id, name: [MachineState.queuePrefix])
        }
    }

    // MARK: Ending

    /// Ends a session. If its messages are to be reported, or some may belong to shared groups, its queue is granted to
    /// the holder, and goes when that has acknowledged them all.
    func end(_ session: SessionState, reason: UInt8, reportsDrops: Bool) throws(StorageError) {
        for filter in Array(session.subscriptions.keys) { try unsubscribe(session, from: filter) }
        for identifier in Array(session.released.keys) { try complete(session, identifier) }
        for identifier in session.flows { try endFlow(session, identifier) }
        if exchange(&session.lastFlowNumber, with: 0) != 0 { try state.set(.flows, session.id, value: nil) }
        if state.sessionsByClient[session.client] === session { state.sessionsByClient[session.client] = nil }
        let queue = session.queue
        guard !queue.isEmpty else { return try delete(session) }
        guard reportsDrops || (0..<queue.count).contains(where: { queue[$0].note.isExtended }) else {
            state.observer?.discarded(queue.count, reason: reason, at: session.holder)
            return try delete(session)
        }

        (session.endReason, session.status.isOnline, session.status.window) = (reason, true, Self.drainWindow)
        try grant(session, to: session.holder)
    }

    func delete(_ session: SessionState) throws(StorageError) {
        assert(session.subscriptions.isEmpty, "The index does not retain a session, so its subscriptions go first.")
        assert(state.sessionsByClient[session.client] !== session, "A session ends before it is deleted.")
        if let stored = session.stored { state.batch.drop(stored) }
        (state.sessionsByEpoch[session.epoch], state.sessionsByID[session.id]) = (nil, nil)
        (session.epoch, session.stored, session.queue) = (0, nil, SessionQueue())
        try state.set(.sessions, session.id, value: nil)
    }

    // MARK: Subscriptions

    func subscribe(_ session: SessionState, _ subscription: StoredSubscription) throws(StorageError) {
        guard session.stored != nil, session.endReason == nil else { return }
        defer { state.observer?.subscribed(to: FilterKey(subscription)) }
        let previous = session.subscriptions.updateValue(subscription, forKey: subscription.filter)
        guard previous != subscription else { return }
        let removed = previous.flatMap { state.subscriptions.remove($0, of: session) }
        let added = state.subscriptions.add(subscription, of: session)
        if added != removed {
            if let added { state.observer?.changed(filter: added, isPresent: true) }
            if let removed { state.observer?.changed(filter: removed, isPresent: false) }
        }
        try state.set(.subscriptions, session.id, subscription.filter, value: subscription.append)
    }

    func unsubscribe(_ session: SessionState, from filter: [UInt8]) throws(StorageError) {
        guard let subscription = session.subscriptions.removeValue(forKey: filter) else { return }
        if let removed = state.subscriptions.remove(subscription, of: session) {
            state.observer?.changed(filter: removed, isPresent: false)
        }
        try state.set(.subscriptions, session.id, filter, value: nil)
    }

    // MARK: QoS 2 flows

    func beginFlow(_ session: SessionState, _ identifier: UInt16) throws(StorageError) {
        guard session.endReason == nil, session.flows.insert(identifier).inserted else { return }
        try state.set(.flows, session.id, FlowKey(isInbound: true, identifier).bytes) { _ in }
    }

    func beginFlow(_ session: SessionState, number: UInt64) throws(StorageError) {
        try beginFlow(session, UInt16(truncatingIfNeeded: number))
        guard session.endReason == nil, number > session.lastFlowNumber else { return }
        session.lastFlowNumber = number
        try state.set(.flows, session.id) { $0.append(littleEndian: number) }
    }

    func endFlow(_ session: SessionState, _ identifier: UInt16) throws(StorageError) {
        guard session.flows.remove(identifier) != nil else { return }
        try state.set(.flows, session.id, FlowKey(isInbound: true, identifier).bytes, value: nil)
    }

    func release(_ session: SessionState, _ identifier: UInt16) throws(StorageError) {
        guard session.endReason == nil else { return }
        state.lastRelease += 1
        let order = state.lastRelease
        session.released[identifier] = order
        try state.set(.flows, session.id, FlowKey(isInbound: false, identifier).bytes) {
            $0.append(littleEndian: order)
        }
    }

    func complete(_ session: SessionState, _ identifier: UInt16) throws(StorageError) {
        guard session.released.removeValue(forKey: identifier) != nil else { return }
        try state.set(.flows, session.id, FlowKey(isInbound: false, identifier).bytes, value: nil)
    }
}
