internal import Buffers
internal import DequeModule
internal import Logging
internal import Synchronization

/// One round of the worker's loop, on its thread alone.
extension SinkWorker {
    /// Takes what was handed over and drops what must go.
    func beginRound(_ now: Int64) {
        // Before onlookers see it counted.
        removeSettled()
        let round = inbox.beginRound(scheduler, connection)
        stored.remove(round.settled)
        tests += round.tests
        let isActive = isActive.load(ordering: .acquiring)
        let isFirstOffer = isActive && knownOffers == 0 && records.offers != 0
        let wasPaused = isFirstOffer && records.isPaused(id)
        if wasPaused {
            inbox.command { $0.isPaused = true }
            logger.warning("The sink is paused; `sluice ctl sinks resume` continues it.")
        }
        if isActive { takeLeftovers(isRunning: round.phase == .running) }
        if round.heldUntil == 0 { admit(round.chunks) }
        let hasAdopted = isActive && takeReplicated()
        scheduler.isPaused =
            (round.isPaused || wasPaused || isPausedInCluster) && (round.phase == .running || keepsUndelivered)
        if round.dropBytes > 0 { scheduler.dropOldest(bytes: round.dropBytes) }
        // What is read back may be too old.
        readBack(now)
        if hasAdopted { applyLimit() }
        scheduler.expire(now)
        removeSettled()
        refusals.tellRest(now, logger)
        (droppedFull, congestedSince) = (round.droppedFull, round.congestedSince)
        lookForTrouble(now)
        // One that waits for an earlier sink's records has not begun.
        if phase == .running || round.heldUntil != 0 { (heardAt, drainBegan) = (now, now) }
        phase = round.phase
        heldUntil = round.heldUntil
        guard case .draining = phase else { return }
        scheduler.flush(now)
        publish()
    }

    /// - Returns: whether the scheduler may have got rows.
    private func takeReplicated() -> Bool {
        guard let backlog else { return false }
        removeSettled()
        let hasAdopted = backlog.update()
        if backlog.isPaused != isPausedInCluster {
            isPausedInCluster = backlog.isPaused
            inbox.state.withLock { [isPausedInCluster] in $0.isPausedInCluster = isPausedInCluster }
        }
        return hasAdopted
    }

    /// Applies `buffer.max_bytes` to rows that did not pass the inbox.
    private func applyLimit() {
        let excess = scheduler.heldBytes - settings.maxBytes
        guard excess > 0 else { return }
        if settings.onFull == .dropOldest { scheduler.dropOldest(bytes: excess) }
        publish()
        inbox.congestIfFull()
    }

    /// Until when a removed sink waits for the last rows of nodes that install the change later.
    private var lingersUntil: Int64 {
        guard mayReplicate, backlog?.isServing == true, !keepsUndelivered else { return 0 }
        return drainBegan + Int64(ReplicatedRows.installDelay) * 1_000_000_000
    }

    /// Whether rows outlive this worker. If they do not, a paused worker delivers them when it drains.
    private var keepsUndelivered: Bool { hasSuccessor || settings.isStored && keepsStored.load(ordering: .relaxed) }

    /// The next batch to write, which is in flight until ``complete(_:_:now:)`` reports its outcome.
    func nextBatch(_ now: Int64) -> SinkBatch? {
        if let test = tests.popLast() { return test.batch }
        scheduler.sinkLimit = sink.maxInflight
        if let batch = backlog?.commits.next(now) { return batch }
        while let batch = scheduler.nextBatch(now) {
            guard batch.attempt == 1, settings.batchesAreRequests, settings.batch.isJoined else { return batch }
            guard let backlog, batch.isReplicated else {
                stored.save(batch)
                return batch
            }
            backlog.save(batch)
        }
        return nil
    }

    /// What an earlier sink had comes before what has been handed over since.
    func admit(_ chunks: Deque<RecordChunk>) {
        var runs = inherited.withLock { inherited in
            defer { if !inherited.isEmpty { inherited = [] } }
            return inherited
        }
        for chunk in chunks {
            if !runs.isEmpty, !chunk.isInherited {
                for run in runs { scheduler.inherit(run) }
                runs = []
            }
            scheduler.admit(chunk)
        }
        for run in runs { scheduler.inherit(run) }
    }

    /// There are some from the moment on at which the store is open, which is before the first record comes. More come from a sink of this
    /// name that was ending when this one began, too far gone to be succeeded: they are not for one that ends itself, and might drop them.
    private func takeLeftovers(isRunning: Bool) {
        let offers = records.offers
        guard offers != knownOffers, isRunning || knownOffers == 0 else { return }
        knownOffers = offers
        var count = 0
        for run in stored.takeLeftovers(of: id) {
            count += run.places.count
            scheduler.inherit(run)
        }
        if count > 0 {
            logger.notice(
                "Records of the node's earlier life are delivered.", metadata: ["sink.records": "\(count)"])
        }
    }

    /// A bounded share at a time: other sinks may wait for this thread.
    private func readBack(_ now: Int64) {
        for _ in 0..<16 where scheduler.readsBack && now >= scheduler.readsAgainAt {
            guard let run = scheduler.firstOverflow else { return }
            guard let chunk = run.places.isReplicated ? backlog?.read(run) : stored.read(run) else {
                scheduler.readsAgainAt = now + 2_000_000
                return
            }
            scheduler.readBack(chunk)
        }
    }

    var dropped: SinkTrouble.Loss {
        var dropped = scheduler.dropped
        dropped.queueFull += droppedFull
        return dropped
    }

    private func lookForTrouble(_ now: Int64) {
        guard
            trouble.look(
                dropped: dropped, heldSince: congestedSince, reason: scheduler.lastFailure, now: now, logger)
        else { return }
        inbox.tell(trouble.trouble)
        troubleObserver?(trouble.trouble)
    }

    func removeSettled() {
        let failed = scheduler.takeFailed()
        remove(scheduler.takeSettled(), letters: failed.isEmpty ? [] : deadLetters.route(failed))
    }

    /// - Parameter letters: of replicated rows among them.
    func remove(_ places: StoredRanges, letters: [DeadLetter] = []) {
        var places = places
        if !places.isEmpty { backlog?.remove(places.takeReplicated(), letters: letters) }
        stored.remove(places)
    }

    /// - Parameter outcome: ``WriteOutcome/started`` if the target has answered for a part of the batch.
    func complete(_ batch: SinkBatch, _ outcome: WriteOutcome, now: Int64) {
        heardAt = now
        guard case .finished(let verdict, let delivered, let except, let refusal) = outcome else {
            return scheduler.countFollowUpRequest(now)
        }
        if let testCompletion = batch.testCompletion { return testCompletion() }
        guard !batch.isWithdrawn else {
            return scheduler.complete(batch, verdict, areRefused: refusal != nil, now: now)
        }
        let count = batch.count - delivered + (refusal == nil ? except.count : 0)
        scheduler.complete(
            batch, verdict, delivered: delivered, except: except, areRefused: refusal != nil, now: now)
        if let refusal, !except.isEmpty {
            refusals.add(except.count, refusal, now, logger)
            trouble.refused(except.count, refusal, now)
        }
        let givenUp = scheduler.takeGivenUp()
        if givenUp > 0 {
            refusals.addGivenUp(givenUp, scheduler.lastFailure ?? "it failed", now, logger)
            trouble.refused(givenUp, scheduler.lastFailure ?? "it failed", now)
        }
        switch verdict {
        case .delivered:
            refusals.end(now, logger)
            note(.connected)
        case .obstructed: note(.connected)
        case .permanent(let reason):
            refusals.add(count, reason, now, logger)
            trouble.refused(count, reason, now)
            note(refusals.isLasting ? .disconnected(reason: reason) : .connected)
        case .retryable(let reason, _):
            if scheduler.breaker.failures >= 3 || !scheduler.breaker.isClosed { note(.disconnected(reason: reason)) }
        case .paused(let reason): if !scheduler.breaker.isClosed { note(.disconnected(reason: reason)) }
        }
    }

    func note(_ state: SinkStatus.State) {
        guard state != connection else { return }
        switch (connection, state) {
        case (.disconnected, .disconnected): break
        case (_, .disconnected(let reason)):
            guard !refusals.isLasting else { break }
            logger.warning("The sink is not reachable; its records wait.", metadata: ["sink.reason": "\(reason)"])
        case (.disconnected, .connected): logger.notice("The sink is reachable again.")
        default: break
        }
        connection = state
        stateObserver?(state)
    }

    func publish() {
        inbox.publish(scheduler, connection)
        // Who takes this one's place counts what is left here.
        successor?.inbox.nowExpect(bytes: inbox.heldBytes)
    }

    /// Whether it waits for the records of an earlier sink.
    var isHeld: Bool { heldUntil != 0 }

    /// Whether the worker has nothing more to do for ever. Not while an earlier sink's records are still to come.
    func isFinished(_ now: Int64) -> Bool {
        switch phase {
        case .running: false
        case .draining where isHeld: false
        case .draining(let deadline):
            scheduler.isEmpty && backlog?.hasMore != true && now >= lingersUntil || now >= deadline
                || hasSuccessor && (isStuck || now >= heardAt + silence)
                || settings.isStored && keepsStored.load(ordering: .relaxed) && isStuck
        case .stopped: true
        }
    }

    /// - Parameter other: when the sink itself wants to be called.
    /// - Returns: until when the loop may sleep; nil when there is something to do.
    func sleepDeadline(_ now: Int64, other: Int64?) -> Int64? {
        removeSettled()
        var deadline = min(scheduler.nextWake(now), other ?? .max)
        if heldUntil != 0 { deadline = min(deadline, heldUntil) }
        if let backlog { deadline = min(deadline, backlog.commits.retryAt, backlog.hasMore ? now + 1_000_000 : .max) }
        if case .draining = phase, lingersUntil > now { deadline = min(deadline, lingersUntil) }
        if let due = refusals.due { deadline = min(deadline, due) }
        if let due = trouble.due { deadline = min(deadline, due) }
        if case .draining(let until) = phase, !isHeld {
            deadline = min(deadline, hasSuccessor ? min(until, heardAt + silence) : until)
        }
        guard deadline > now else { return nil }
        // With nothing here it has no time to wake at: what comes next is to wake it.
        let sleep: SinkInbox.Sleep =
            scheduler.isEmpty
            ? .idle : scheduler.isBlocked(now) ? .blocked : scheduler.isFilling(now) ? .filling : .idle
        return inbox.prepareToSleep(scheduler, connection, as: sleep, knownPhase: phase) ? deadline : nil
    }

    /// Gets what this one can't deliver before it ends.
    var successor: SinkWorker? { succession.withLock { $0.successor } }

    private var hasSuccessor: Bool { successor != nil }

    private var isStuck: Bool {
        guard scheduler.outstandingBytes == 0 else { return false }
        if case .disconnected = connection { return true }
        return scheduler.isPaused || scheduler.isStuck
    }
}
