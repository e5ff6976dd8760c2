import Storage

/// Commits, and how shards learn from each other up to where the log must have come.
///
/// A hold waits for the log and for answers of other shards, never for another hold. A shard answers in the tick in which
/// it is asked; only when a session is on its way to it, it waits for that session, which waits for nobody's hold; and
/// where it has sent mail on behind a session that moved, for the answer from there.
extension DurableStage {
    /// What other shards were sent to store in this tick by clients of this one.
    @inline(__always)
    func await(shards: UInt64) {
        awaited |= shards
        shard.note(.written)
    }

    /// The same for another node.
    @inline(__always)
    func await(node slot: Int) {
        awaitedNodes |= 1 << UInt64(slot)
        shard.note(.written)
    }

    /// Something waits here for its session to arrive.
    func awaitArrival() {
        hasParked = true
        shard.note(.written)
    }

    /// Mail for a session was sent on: who asks for it waits for that shard, too.
    func relay(to target: Int) { relay(shards: 1 << UInt64(target)) }
    func relay(shards: UInt64) { relayed |= shards }
    func relay(node slot: Int) { relayedNodes |= 1 << UInt64(slot) }

    /// Another shard has sent messages that it waits for.
    func request(from asker: HoldRequest.Asker, token: UInt64) {
        requests.append(HoldRequest(asker: asker, token: token, lastArrival: shard.core.moves.lastTurn))
    }

    /// These holds and relays waited for a node that is lost. What it was to store has been sent elsewhere, or is in the
    /// batch: they wait for that.
    /// - Parameter hasUnclaimed: some of it belongs to the hold that is made next.
    func waitAgain(_ tokens: [UInt64], hasUnclaimed: Bool) {
        dependents += tokens
        if hasUnclaimed, refusedTick { refusesHold = true }
    }

    /// What may not leave before all that has been committed so far is in the log.
    func requireCommitted() { required = max(required, store.log.committed) }

    /// Runs `body` once all shards have answered for what was sent to them in this tick; what it encodes is committed then.
    /// - Parameter body: told whether all of that is stored.
    func whenStored(_ body: @escaping (_ isStored: Bool) -> Void) { completions.append(body) }

    /// For what ``whenStored(_:)`` runs: these exchanges are over once what it encodes is committed.
    func end(_ exchanges: [UInt64]) { ended += exchanges }

    /// Runs `body` once all that this shard has sent on in this tick, or stored itself, is in the store, or some of it is refused. No client
    /// waits for it.
    func whenRelayed(_ body: @escaping (_ isStored: Bool) -> Void) { request(from: .here(body), token: 0) }

    /// Commits, and runs `body` once the log has all of it; never when the disk fails.
    func whenLogged(_ body: @escaping () -> Void) {
        commit()
        logged.append((max(required, current.sequence), body))
        shard.wake()
    }

    var isUnsettled: Bool {
        !batch.isEmpty || open != nil || awaited | awaitedNodes != 0 || hasParked || !exchanges.isEmpty
            || !completions.isEmpty || !dependents.isEmpty || seenRequests < requests.count
            || (!requests.isEmpty && canAnswer(requests[0]))
    }

    /// Commits what has gathered; what connections have written since belongs to the hold that comes of it.
    func settle() {
        guard isUnsettled || refusesHold || required > current.sequence else { return }
        let sequence = commit()
        lastToken += 1
        let hold = TickHold(
            token: lastToken, sequence: max(sequence, required, current.sequence), awaited: awaited.nonzeroBitCount)
        hold.shards = awaited
        if awaitedNodes != 0 { awaitNodes(hold) }
        if !dependents.isEmpty { swap(&hold.dependents, &dependents) }
        hold.refusesDependents = refusedTick
        hold.isRefused = refusesHold
        refusesHold = false
        hold.exchanges = exchanges
        hold.completions = completions
        exchanges = []
        completions = []
        current = hold
        ask(awaited, hold.token)
        awaited = 0
        awaitParked(hold)
        answerRequests(hold.sequence)
        refusedTick = false
        if hold.awaited > 0 { enqueue(hold) } else { finishAwaiting(hold) }
    }

    /// Commits at once, for what must be in the log's order before something else happens.
    /// - Returns: the sequence to wait for.
    @discardableResult
    func commit(writesNow: Bool = true) -> UInt64 {
        closeOpen()
        guard !batch.isEmpty else { return 0 }
        do throws(StorageError) {
            let sequence = try store.commit(
                batch, writingNow: writesNow && self.writesNow && batch.byteCount < 256 * 1024)
            required = max(required, sequence)
            for hold in committing {
                hold.sequence = max(hold.sequence, sequence)
                hold.awaitsCommit = false
                forget(hold)
            }
            committing.removeAll(keepingCapacity: true)
            return sequence
        } catch {
            // Nothing of it will ever be acknowledgeable.
            required = .max
            return .max
        }
    }

    private func forget(_ hold: TickHold) {
        guard !hold.settled.isEmpty else { return }
        let keys = hold.settled
        hold.settled = []
        let home = shard.index
        for target in 0..<shard.context.shardCount where target == home || hold.shards & 1 << UInt64(target) != 0 {
            shard.send(to: target) { $0.durable?.forget(keys) }
        }
    }

    // MARK: Questions and answers

    private func awaitNodes(_ hold: TickHold) {
        hold.awaited += shard.links?.claim(awaitedNodes, for: hold.token, isRelay: false) ?? 0
        awaitedNodes = 0
    }

    private func ask(_ shards: UInt64, _ token: UInt64) {
        let home = shard.index
        var mask = shards
        while mask != 0 {
            let target = mask.trailingZeroBitCount
            mask &= mask &- 1
            shard.send(to: target) { $0.durable?.request(from: .shard(home), token: token) }
        }
    }

    /// What clients have sent to sessions on their way here: stored already when the sessions have come in this very tick;
    /// otherwise the shard asks itself, and answers in a later tick.
    private func awaitParked(_ hold: TickHold) {
        guard hasParked else { return }
        hasParked = false
        if !shard.core.moves.hasParkedMessages {
            if refusedTick { hold.isRefused = true }
        } else {
            hold.awaited += 1
            request(from: .shard(shard.index), token: hold.token)
        }
    }

    private func canAnswer(_ request: HoldRequest) -> Bool { shard.core.moves.firstTurn > request.lastArrival }

    /// Tells shards that have asked. They stand in the order in which they came, and so do the sessions that they wait for.
    private func answerRequests(_ sequence: UInt64) {
        guard !requests.isEmpty else { return }
        beginRelay()
        let count = requests.prefix(while: canAnswer).count
        for index in requests.indices where index < count || index >= seenRequests {
            requests[index].wait(for: newRelays, home: shard.index)
            requests[index].note(sequence, isRefused: refusedTick)
        }
        let due = Array(requests[..<count])
        requests.removeFirst(count)
        seenRequests = requests.count
        for request in due { if request.relays.isEmpty { answer(request) } else { relayedRequests.append(request) } }
    }

    /// A session is here, or will not come: who waits for it also waits for what becomes of its messages.
    func ended(arrival turn: UInt64) {
        guard let first = requests.firstIndex(where: { $0.lastArrival >= turn }) else { return }
        seenRequests = min(seenRequests, first)
    }

    /// Asks for the mail that was sent on in this tick.
    private func beginRelay() {
        guard relayed | relayedNodes != 0 else { return }
        lastToken += 1
        let questions = shard.links?.claim(relayedNodes, for: lastToken, isRelay: true) ?? 0
        if relayed != 0 || questions > 0 {
            relays.append(HoldRelay(token: lastToken, awaited: relayed.nonzeroBitCount + questions))
            newRelays.append(lastToken)
            ask(relayed, lastToken)
        }
        (relayed, relayedNodes) = (0, 0)
    }

    /// The last thing in a tick. Who asks for what was sent on has done so by now: a question comes with what it is about.
    func endRelays() {
        if relayedNodes != 0 { shard.links?.disclaim(relayedNodes) }
        (relayed, relayedNodes) = (0, 0)
        if !newRelays.isEmpty { newRelays = [] }
    }

    private func end(_ relay: HoldRelay) {
        func update(_ request: inout HoldRequest) {
            guard let place = request.relays.firstIndex(of: relay.token) else { return }
            request.relays.remove(at: place)
            request.note(relay.sequence, isRefused: relay.isRefused)
        }
        newRelays.removeAll { $0 == relay.token }
        for index in requests.indices { update(&requests[index]) }
        for index in relayedRequests.indices { update(&relayedRequests[index]) }
        let due = relayedRequests.filter(\.relays.isEmpty)
        relayedRequests.removeAll(where: \.relays.isEmpty)
        for request in due { answer(request) }
    }

    private func answer(_ request: HoldRequest) {
        let (token, sequence, isRefused) = (request.token, request.sequence, request.isRefused)
        switch request.asker {
        case .here(let body): body(!isRefused)
        case .shard(let home):
            shard.send(to: home) { $0.durable?.confirmed(token, sequence: sequence, isRefused: isRefused) }
        case .node(let slot, let asker):
            // A sequence of this log says nothing to another node: it is told when the log has come so far.
            if isRefused || sequence <= store.acknowledgeable {
                shard.links?.answer(token, of: asker, on: slot, isRefused: isRefused)
            } else {
                nodeAnswers.append(NodeAnswer(slot: slot, shard: asker, number: token, sequence: sequence))
            }
        }
    }

    /// Tells other nodes what the log has by now.
    func answerNodes() {
        let (reached, hasFailed) = (store.acknowledgeable, store.log.admission.contains(.failed))
        nodeAnswers.removeAll { answer in
            guard answer.sequence <= reached || hasFailed else { return false }
            shard.links?.answer(
                answer.number, of: answer.shard, on: answer.slot, isRefused: answer.sequence > reached)
            return true
        }
    }

    /// A shard, or another node, has committed what this shard sent it.
    func confirmed(_ token: UInt64, sequence: UInt64, isRefused: Bool) {
        if let hold = holds.first(where: { $0.token == token }) {
            hold.awaited -= 1
            hold.sequence = max(hold.sequence, sequence)
            hold.isRefused = hold.isRefused || isRefused
            if hold.awaited == 0 { finishAwaiting(hold) }
        } else if let index = relays.firstIndex(where: { $0.token == token }) {
            relays[index].awaited -= 1
            relays[index].sequence = max(relays[index].sequence, sequence)
            relays[index].isRefused = relays[index].isRefused || isRefused
            guard relays[index].awaited == 0 else { return }
            end(relays.remove(at: index))
        }
    }

    private func finishAwaiting(_ hold: TickHold) {
        if !hold.dependents.isEmpty {
            let dependents = hold.dependents
            hold.dependents = []
            let isRefused = hold.isRefused || hold.refusesDependents
            for token in dependents { confirmed(token, sequence: hold.sequence, isRefused: isRefused) }
        }
        let (exchanges, completions) = (hold.exchanges, hold.completions)
        hold.exchanges = []
        hold.completions = []
        guard !hold.isRefused else {
            for exchange in exchanges { giveUp(exchange) }
            for completion in completions { completion(false) }
            enqueue(hold)
            return
        }
        for exchange in exchanges {
            take(exchange, from: hold.shards)
            hold.settled.append(exchange.key)
        }
        for completion in completions { completion(!hold.refusesDependents) }
        if !ended.isEmpty {
            hold.settled += ended
            ended = []
            // Mail may have followed sessions to any of them.
            hold.shards |= shard.otherShards
        }
        if !batch.isEmpty || open != nil {
            hold.awaitsCommit = true
            committing.append(hold)
            enqueue(hold)
        } else {
            forget(hold)
        }
    }
}
