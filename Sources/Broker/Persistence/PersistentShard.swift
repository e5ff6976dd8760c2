import Buffers
import Dispatcher
import MQTTCodec
import Mesh
import Replication
import RowQueue
import RuleState
import Sessions
import Storage

/// One shard's ``SessionPersistence``: composes its components, and commits their writes at the end of a tick.
///
/// `@unchecked Sendable`: confined to its shard. Other shards only name it in tasks that run on this one.
final class PersistentShard: SessionPersistence, @unchecked Sendable {
    let context: ShardContext
    /// Outlives the shard's thread.
    unowned(unsafe) let node: PersistentNode
    let writer: CommandWriter
    let holds = OutputHolds()
    let largeMessages = LargeMessages()
    /// The owner. Set before the first tick by ``connect(to:)``, like the next ones.
    private(set) unowned(unsafe) var core: Shard!
    private(set) var sender: SessionSender!
    private(set) var requests: SessionRequests!
    private(set) var holder: SessionHolder!
    private(set) var drain: QueueDrain!
    private(set) var relay: QueueRelay!
    private(set) var sharedBacklogs: SharedBacklogMover!
    private var leaderLoss: LeaderLoss!
    /// Nil with `durability: none`.
    var local: LocalWrites?
    /// The same, and on all shards but the first.
    var unroutedRouter: UnroutedRouter?

    private var completions: [(Bool) -> Void] = []
    /// A batch of this tick has left already, and completions may depend on it.
    private var hasSubmitted = false
    /// This tick ends by applying its batches itself. [ADR-0020]
    private var hasInlineTurn = false
    /// The message of the QoS 2 flow that is being published, which borrows from its packet.
    private var flow: (message: MessageView, earlier: RowJournal.Entry?, number: UInt64?)?

    init(context: ShardContext, node: PersistentNode, client: SessionLogClient) {
        self.context = context
        self.node = node
        writer = CommandWriter(client: client, strategy: node.router.strategy, context: context)
    }

    func connect(to shard: Shard) {
        core = shard
        sender = SessionSender(
            writer: writer, delivery: shard.delivery, drops: shard.drops, rules: shard.rules.events, context: context)
        requests = SessionRequests(writer: writer, registry: node.registry, shard: shard)
        relay = QueueRelay(client: writer.client, delivery: shard.delivery, context: context)
        holder = SessionHolder(
            writer: writer, requests: requests, sender: sender, relay: relay, node: node, shard: shard)
        sharedBacklogs = SharedBacklogMover(side: self)
        leaderLoss = LeaderLoss(holder: holder, shard: shard)
        drain = QueueDrain(writer: writer, router: node.router, shard: shard)
    }

    /// This tick's batch for the session log.
    var commands: OutputBuffer { writer.commands }

    /// A node without peers does not wait for the log to announce its own full disk.
    private var state: SessionLogState {
        let state = writer.client.state
        return node.isDiskFull && !state.contains(.hasPeers) ? state.union(.diskFull) : state
    }

    // MARK: The tick

    func receive(events: Bytes) { EventDispatcher.run(events, on: self) }

    func releaseOutput() {
        holds.release(
            acknowledgeable: local?.store.acknowledgeable ?? 0, hasWALFailed: local?.hasFailed ?? false,
            isLogLost: state.contains(.unavailable))
    }

    var hasUncommittedWrites: Bool { writer.isDirty || local?.isDirty == true || !completions.isEmpty }

    func commitTick() {
        let awaitsLog = holds.awaitsSessionLog || hasSubmitted || !writer.commands.isEmpty
        commitWrites()
        guard !completions.isEmpty else { return }
        for completion in exchange(&completions, with: []) {
            holds.add(walSequence: local?.sequence ?? 0, batch: awaitsLog ? writer.lastBatch : nil, completion)
        }
        releaseOutput()
    }

    func submitEarly() {
        // A flow must not be recorded in an earlier batch than its rows.
        if core.rules.pending.storesRows { core.rules.storeRows() }
        commitWrites()
    }

    private func commitWrites() {
        commitLocal()
        if writer.isDirty, core.hasSpareTime, !hasInlineTurn, !hasPeers {
            hasInlineTurn = true
            node.service?.beginInlineTurn()
        }
        submit()
    }

    private func commitLocal() {
        // The batch may end a flow, whose identifier the client then reuses.
        if writer.isDirty, local?.trimJournal(through: holds.confirmedBatch) == true { writer.followsWAL = true }
        local?.commit()
    }

    private func submit() {
        guard writer.isDirty else { return }
        if !writer.commands.isEmpty { hasSubmitted = true }
        writer.submit(after: local?.sequence ?? 0)
        local?.journal.didSubmit(batch: writer.lastBatch)
    }

    func finishTick() {
        local?.finishTick()
        if exchange(&hasInlineTurn, with: false) { node.service?.endInlineTurn() }
        holds.endTick()
        hasSubmitted = false
        let state = state
        updateCongestion(state)
        node.noteDropListeners(core.rules.events.wantsDeliveryDropped)
        if unroutedRouter != nil, canRouteUnrouted, !state.contains(.behind) { unroutedRouter?.schedule() }
        if writer.hasDeferred { core.scheduler.wakeSoon() }
        if let local, let awaited = holds.awaitedSequence(above: local.store.acknowledgeable) {
            local.waiter.wait(for: awaited)
            // The WAL wakes nobody for what it has passed, or once it has failed.
            if local.store.acknowledgeable >= awaited {
                core.scheduler.wake()
            } else if local.hasFailed {
                core.scheduler.wakeSoon()
            }
        }
        if holds.isReleasable(acknowledgeable: local?.store.acknowledgeable ?? 0, isLost: state.contains(.unavailable))
        {
            core.scheduler.wake()
        }
    }

    private func updateCongestion(_ state: SessionLogState) {
        let congestion = context.congestion
        congestion.isLogBehind =
            local?.store.log.isBehind == true || state.contains(.unverified) || core.rules.sets.delaysRows
            || state.delaysWrites || canRouteUnrouted && node.unrouted?.isUnreadable.load(ordering: .relaxed) == false
        congestion.isBroadcastBehind = writer.broadcasts.isBehind && !state.refusesWrites
        congestion.isBroadcastQueueLong = writer.broadcasts.queue.isHalfFull
        congestion.isStorageRefusing = local?.refuses == true || state.refusesWrites
        congestion.mayRefuseMessages =
            congestion.isStorageRefusing || core.rules.sets.refusesRows || core.rules.pending.stateInputs.mayRefuse
        congestion.lacksFilters = state.contains(.lacksFilters)
        congestion.routesLater = state.contains(.unverifiable)
    }

    /// The node has unrouted messages, and all filters. Publishers of stored messages wait, so that they do not overtake these.
    var canRouteUnrouted: Bool {
        guard node.unrouted?.isEmpty == false, local?.hasFailed == false else { return false }
        let state = state
        return state.contains(.served) && !state.contains(.lacksFilters) && !state.refusesWrites
    }

    func timerTick() {
        unroutedRouter?.timerTick()
        holder.unverified.runIfVerified()
        holder.registerSessions()
        leaderLoss.timerTick(state, isUnfit: node.isUnfit)
        drain.timerTick()
        relay.timerTick()
        sharedBacklogs.timerTick()
        largeMessages.sweep()
        if state.contains(.unavailable) { abandonQueuedBroadcasts() }
        if let broadcasts = writer.client.broadcasts { writer.broadcasts.adopt(broadcasts) }
        node.setMemoryLimit(context.settings.totalQueueBytes)
    }

    func resumeAfterStall() {
        writer.client.checkTimeouts()
        updateCongestion(state)
    }

    func close() {
        local.take()?.close()
        unroutedRouter = nil
        holds.removeAll()
        completions = []
        writer.broadcasts.queue.removeAll()
        requests.removeAll()
        holder.removeAll()
        // It retains the shard's components, which retain this object.
        (sender, requests, holder, drain, relay, sharedBacklogs, leaderLoss) = (nil, nil, nil, nil, nil, nil, nil)
    }

    // MARK: Waiting for commits

    func refuses(on route: Route?, qos: UInt8, isRetained: Bool, hasPayload: Bool, beginsFlow: Bool) -> Bool {
        let state = state
        guard let route else { return state.refusesWrites }
        // Deleting a retained message makes room.
        if local?.refuses == true, isRetained && hasPayload || route.rules?.isStored == true { return true }
        if route.rules?.refusesMessages == true { return true }
        guard state.refusesWrites else { return false }
        if state.contains(.unverifiable) {
            // A refusal lets the publisher try another node, but it would also stop the rules and live subscribers.
            let matchesNothing = route.rules == nil && !route.hasSubscribers
            if matchesNothing || local?.refuses == true || node.unrouted?.isFull == true { return true }
        }
        let replicatesRetained = isRetained && state.contains(.hasPeers) && (hasPayload || state.contains(.unavailable))
        return beginsFlow || replicatesRetained || state.contains(.lacksFilters)
            || route.isStored(qos: qos, context.settings)
    }

    func hold(_ writer: PacketWriter) {
        // Without a commit nothing has changed that the output could acknowledge.
        if self.writer.isDirty || self.writer.lastBatch > holds.confirmedBatch { writer.hold(forSessionLog: true) }
    }

    func holdBack(_ writer: PacketWriter) -> Bool {
        if writer.isHeld, hasUncommittedWrites {
            // A connection may close in the middle of a tick. A flow must not be recorded in an earlier batch than its rows.
            if core.rules.pending.storesRows { core.rules.storeRows() }
            commitTick()
        }
        return holds.holdBack(
            writer, wal: (local?.sequence ?? 0, local?.store.acknowledgeable ?? 0), batch: self.writer.lastBatch)
    }

    func whenCommitted(_ body: @escaping (Bool) -> Void) { completions.append(body) }

    func afterQueuedBroadcasts(_ task: @escaping () -> Void, ifLost: (() -> Void)?) {
        guard !writer.broadcasts.queue.isEmpty else { return task() }
        let follower = BroadcastQueue.Follower(task, ifLost: ifLost)
        writer.broadcasts.queue.append(.follower(follower))
        if ifLost != nil { whenCommitted { if !$0 { follower.abandon() } } }
    }

    func flushQueuedBroadcasts() { writer.releaseBroadcasts() }

    /// Tells the producers that the outcome is unknown. The commands stay queued, as unconfirmed batches do.
    func abandonQueuedBroadcasts() { for follower in writer.broadcasts.queue.followers { follower.abandon() } }

    var isWritable: Bool {
        let state = state
        return acceptsClients && state.contains(.served) && !state.refusesWrites && !state.contains(.overfull)
            && local?.refuses != true && !writer.broadcasts.queue.isFull && !core.rules.sets.delaysRows
    }

    func store(_ appender: SinkAppender, areAwaited: Bool) {
        if appender.replicate(into: commands, isAwaited: areAwaited) {
            if areAwaited { holds.awaitsSessionLog = true }
        } else if local?.store(appender) == false, areAwaited {
            holds.isTickRefused = true
        }
    }

    func store(_ inputs: InputWriter, areAwaited: Bool) {
        inputs.flush(into: commands, now: context.now)
        if areAwaited { holds.awaitsSessionLog = true }
    }

    func store(_ letters: RuleLetterBatch, areAwaited: Bool) {
        if let sequence = letters.storeLocal() {
            local?.follow(sequence)
        } else if areAwaited {
            holds.isTickRefused = true
        }
        guard !letters.sharedCommands.isEmpty else { return }
        commands.append(letters.sharedCommands)
        if areAwaited { holds.awaitsSessionLog = true }
    }

    func remove(_ results: ResultBatch) {
        results.appendRemoval(to: commands)
        writer.followsWAL = true
    }

    var hasPendingJournalEntries: Bool { local?.journal.hasPendingEntries == true }
    func writeJournal() { local?.writeJournal() }

    func commitRows() {
        commitLocal()
        submit()
    }

    /// Nil while no rule has a sink with a disk buffer.
    private var journal: RowJournal? { core.rules.pending.storesRows ? local?.journal : nil }

    // MARK: Sessions

    var acceptsClients: Bool { node.acceptsClients }
    var hasPeers: Bool { state.contains(.hasPeers) }
    var mayHaveLostSessions: Bool { holder.unverified.isUnverified || hasPeers && context.hasJustResumed }

    func refusal(of packet: ConnectPacket) -> ReasonCode? {
        state.contains(.unavailable) && !requests.isClean(packet) ? .serverUnavailable : nil
    }

    func mayCreateSession(for packet: ConnectPacket) -> Bool {
        requests.isClean(packet)
            && (!state.isSuperset(of: [.served, .hasPeers])
                || !state.isDisjoint(with: [.unavailable, .upgrading, .diskFull]))
    }

    func requestSession(for client: any SessionClient, _ packet: ConnectPacket) {
        guard !state.contains(.diskFull) || hasPeers || context.settings.expiryInterval(of: packet) == 0 else {
            context.counters.storageRefused.add(1)
            return client.refuse(.quotaExceeded, packet)
        }
        requests.add(client, packet)
    }

    func clientEntered(_ session: Session, writer: PacketWriter) -> Bool {
        guard holder.clientEntered(session) else {
            context.counters.storageRefused.add(1)
            return false
        }
        if session.isPersistent { hold(writer) }
        return true
    }

    func clientLeft(_ session: Session) { holder.clientLeft(session) }
    func saveRecord(of session: Session) { holder.save(session) }
    func delete(_ session: Session) { holder.delete(session) }
    func mayBeServedElsewhere(_ session: Session) -> Bool { holder.mayBeServedElsewhere(session) }
    func willLeaveShard(_ session: Session) { holder.willLeaveShard(session) }
    func didEnterShard(_ session: Session) { holder.didEnterShard(session) }

    func ifStillHeld(_ session: Session, run task: @escaping () -> Void) {
        guard let held = HeldSession.of(session), holder.unverified.isUnverified, !context.isDraining else {
            return task()
        }
        holder.unverified.add(epoch: held.epoch, task)
    }

    func save(_ subscription: Subscription, of session: Session) -> Bool {
        guard session.isPersistent else { return true }
        guard !state.refusesWrites else {
            context.counters.storageRefused.add(1)
            return false
        }
        append(for: session) { .subscribe(epoch: $0, StoredSubscription(subscription)) }
        session.writer?.awaitRouting()
        holds.hasSubscribed = true
        return true
    }

    func forget(_ subscription: Subscription, of session: Session) {
        append(for: session) { .unsubscribe(epoch: $0, filter: Array(subscription.filter.utf8)) }
    }

    @inline(__always)
    private func append(for session: Session, _ command: (_ epoch: UInt64) -> Command) {
        if session.isPersistent, let held = HeldSession.of(session) { writer.append(command(held.epoch)) }
    }

    // MARK: Messages of persistent sessions

    func publish(_ message: MessageView, group: SharedGroup?) -> StorageEffect { writer.publish(message, group: group) }

    func routeLater(_ message: MessageView) -> StorageEffect {
        guard let unrouted = node.unrouted else { return [] }
        do throws(StorageError) {
            local?.follow(try unrouted.append(message))
            return .written
        } catch { return writer.refuse(isTemporary: error != .tooLarge) }
    }

    func passOnSharedBacklog(of session: Session) {
        if let held = HeldSession.of(session) { sharedBacklogs.begin(session, held) }
    }

    func sendQueued(of session: Session, to writer: PacketWriter) {
        if let held = HeldSession.of(session) { sender.sendQueued(of: session, held, to: writer) }
    }

    func takeUnsent(_ identifier: UInt16, qos: UInt8, of session: Session) -> UInt64? {
        HeldSession.of(session).flatMap { sender.takeUnsent(identifier, qos: qos, of: $0) }
    }

    func acknowledged(position: UInt64, of session: Session) {
        if let held = HeldSession.of(session) { sender.acknowledged(position, of: held) }
    }

    func received(_ identifier: UInt16, position: UInt64, of session: Session) {
        append(for: session) { .received(epoch: $0, identifier: identifier, position: position) }
    }

    func completed(_ identifier: UInt16, of session: Session) {
        append(for: session) { .completed(epoch: $0, identifier: identifier) }
    }

    func beginInboundFlow(_ identifier: UInt16, for message: inout MessageView, of session: Session) {
        let held = HeldSession.of(session)
        writer.flowEpoch = held?.epoch ?? 0
        let earlier = held?.takeJournaledFlow(identifier, for: message)
        if let earlier {
            message.id = earlier.id
            core.rules.repeats.note(earlier.id, storedIn: earlier.sinks)
        }
        flow = (message, earlier, nil)
        guard core.rules.hasRules else { return }
        var repeated = RepeatedMessages.ExactlyOnce(requiredEpoch: requiredEpoch)
        if let held, !state.contains(.lacksFlowCommands) {
            let number = held.nextFlowNumber(identifier)
            flow?.number = number
            repeated.key = held.key(of: message, flow: number, of: session, cluster: writer.client.cluster)
        }
        core.rules.repeats.note(message.id, as: repeated)
    }

    var requiredEpoch: UInt64 {
        state.intersection([.hasPeers, .lacksFlowCommands]) == .hasPeers ? writer.flowEpoch : 0
    }

    func finishPublish(_ packet: PublishView, _ storage: StorageEffect, of session: Session, writer: PacketWriter)
        -> Bool
    {
        self.writer.flowEpoch = 0
        let flow = flow.take()
        guard packet.qos != .atMostOnce else { return true }
        guard !storage.contains(.refused) else { return false }
        if packet.qos == .exactlyOnce, session.isPersistent {
            if let number = flow?.number { HeldSession.of(session)?.lastFlowNumber = number }
            if storage.contains(.queued) {
                recordFlowLater(packet.packetIdentifier, number: flow?.number, of: session)
            } else if let held = HeldSession.of(session) {
                recordFlow(packet.packetIdentifier, number: flow?.number, epoch: held.epoch)
            }
            if let flow {
                journal?.add(flow.message, earlier: flow.earlier, identifier: packet.packetIdentifier, of: session)
            }
        }
        if !storage.contains(.queued) { writer.hold(forSessionLog: storage.contains(.logged)) }
        return true
    }

    private func recordFlow(_ identifier: UInt16, number: UInt64?, epoch: UInt64) {
        if let number, !state.contains(.lacksFlowCommands) {
            writer.append(.beginNumberedFlow(epoch: epoch, number: number))
        } else {
            writer.append(.beginFlow(epoch: epoch, identifier: identifier))
        }
        writer.followsWAL = true
    }

    /// A recorded flow makes a resent message a duplicate, so the record follows the message's queued broadcasts.
    private func recordFlowLater(_ identifier: UInt16, number: UInt64?, of session: Session) {
        guard let epoch = HeldSession.of(session)?.epoch else { return }
        let pending = Guarded<Int?>(context.index)
        session.pendingFlow = pending
        afterQueuedBroadcasts(
            { [unowned self] in
                // The flow may have timed out. A session that has moved to another shard cannot be asked.
                if session.attachedShard != context.index || session.awaitingRelease.contains(identifier) {
                    recordFlow(identifier, number: number, epoch: epoch)
                }
                whenCommitted { _ in pending.withLock { $0 = nil } }
            }, ifLost: nil)
    }

    func endInboundFlow(_ identifier: UInt16, of session: Session) {
        (writer.flowEpoch, flow) = (0, nil)
        append(for: session) { .endFlow(epoch: $0, identifier: identifier) }
    }

    // MARK: Retained and delayed messages

    func save(retained message: Message, stamp: RetainedStamp) -> StorageEffect {
        local?.changeRetained(message.view.topic) { tables throws(StorageError) in
            try tables.save(message, stamp: stamp)
        } ?? []
    }

    func deleteRetained(_ topic: Bytes, stamp: RetainedStamp?, existed: Bool) -> StorageEffect {
        local?.changeRetained(topic) { tables throws(StorageError) in
            try tables.delete(topic, stamp: stamp, existed: existed)
        } ?? []
    }

    func deleteTombstone(_ topic: Bytes) -> StorageEffect {
        local?.changeRetained(topic) { $0.deleteTombstone(topic) } ?? []
    }

    func replicate(retained message: MessageView?, topic: Bytes, _ stamp: RetainedStamp) -> StorageEffect {
        guard hasPeers else { return [] }
        guard !state.contains(.overfull) else { return writer.refuse(isTemporary: true) }
        let encode = { [wall = context.wall] (buffer: OutputBuffer) in
            RetainedBatch.begin(buffer, wall: wall)
            if let message {
                RetainedBatch.append(message, stamp, to: buffer)
            } else {
                RetainedBatch.append(deleted: topic, stamp, to: buffer)
            }
        }
        writer.append(encoding: encode) { .retain($0) }
        return [.written, .logged]
    }

    func save(delayed: DelayedMessage) -> StorageEffect {
        guard CommandWriter.fits(delayed.message.view) else { return writer.refuse(isTemporary: false) }
        guard !state.refusesWrites else { return writer.refuse(isTemporary: true) }
        let needsGrant = delayed.requiredEpoch != 0
        if needsGrant { writer.append(.ifHeld(epoch: delayed.requiredEpoch)) }
        StoredMessageCodec.key(delayed.message.header.id).withUnsafeBytes { key in
            writer.append(
                encoding: { DelayedRecord.append(delayed, to: $0) },
                { needsGrant ? .importDelayed(key: key, value: $0) : .delay(key: key, value: $0) })
        }
        return [.written, .logged]
    }

    func deleteDelayed(_ id: MessageID) {
        StoredMessageCodec.key(id).withUnsafeBytes { writer.append(.undelay(key: $0)) }
    }

    func takeDelayed(_ id: MessageID, publish: () -> StorageEffect?) -> Bool {
        let earlier = node.journaled.delayed[id]
        core.rules.repeats.note(id, storedIn: earlier?.sinks)
        if core.rules.hasRules { core.rules.repeats.note(id, as: .init(key: DeliveryID(high: id.high, low: id.low))) }
        let effects = publish()
        guard effects?.contains(.noRoom) != true else { return false }
        let delete = { [unowned self] in
            deleteDelayed(id)
            writer.followsWAL = true
        }
        after(effects ?? [], run: delete)
        if effects != nil { journal?.add(delayed: id, earlier: earlier) }
        return true
    }
}
