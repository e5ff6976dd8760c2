import Cluster

/// Makes sure that nothing is under way any more to where a session was: all nodes flush towards the one that waits for it.
extension SessionLinks {
    /// This node subscribes for a session that is to come: the node that has it may send it once all has arrived there that went by the
    /// older routes.
    /// - Parameter hasRoutes: whether the session subscribes to anything.
    func subscribed(for arrival: SessionArrival, hasRoutes: Bool) {
        guard hasRoutes else {
            _ = mesh.post(
                TakeoverMessage.ready(arrival.number, nodes: [], lately: []).batch, to: arrival.source, lane: .sessions)
            return
        }
        state.withLock { state in
            // It may have been abandoned meanwhile: nobody would end the round.
            guard state.arrivals[arrival.number] === arrival else { return }
            state.rounds[arrival.number] = FlushRound(towards: arrival.source)
        }
        askForFlush(arrival.number)
    }

    /// Calls `body` on that shard once all has arrived here that any node had published when it was asked.
    func flushHere(for arrival: SessionArrival, on home: Int, _ body: @escaping @Sendable (PersistentShard) -> Void) {
        let shards = node.shards
        state.withLock { state in
            guard state.arrivals[arrival.number] === arrival else { return }
            state.flushes.expect(FlushMarks.Key(node: NodeName(node.name), number: arrival.number))
            state.rounds[arrival.number] = FlushRound { shards.passThrough(to: home, body) }
        }
        askForFlush(arrival.number)
    }

    /// For the first time, or again.
    private func askForFlush(_ number: UInt64) {
        guard let round = state.withLock({ $0.rounds[number] }), let links = node.links else { return }
        let reached = links.askForFlush(towards: round.target, number)
        let done = state.withLock { state -> (@Sendable () -> Void)? in
            guard let lately = state.rounds[number]?.noteAsked(reached) else { return nil }
            guard let body = round.body else {
                let message = TakeoverMessage.ready(number, nodes: reached, lately: lately)
                _ = round.target.map { mesh.post(message.batch, to: $0, lane: .sessions) }
                return nil
            }
            return awaitMarks(FlushMarks.Key(node: NodeName(node.name), number: number), reached, lately, &state, body)
        }
        done?()
    }

    /// Twice a second.
    func repeatFlushes() {
        let (due, done) = state.withLock { state in
            (Array(state.rounds.keys).filter { state.rounds[$0]?.isDue() ?? false }, state.flushes.tick())
        }
        for body in done { body() }
        for number in due { askForFlush(number) }
    }

    /// The other node subscribes for the session: once what these nodes had published before has come, it goes.
    func ready(_ key: FlushMarks.Key, _ nodes: [NodeName], lately: [NodeName]) {
        let shards = node.shards
        let done = state.withLock { state -> (@Sendable () -> Void)? in
            guard let departure = state.departures[key] else { return nil }
            return awaitMarks(key, nodes, lately, &state) {
                shards.passThrough(to: departure.shard) { $0.send(departure) }
            }
        }
        done?()
    }

    private func awaitMarks(
        _ key: FlushMarks.Key, _ nodes: [NodeName], _ lately: [NodeName], _ state: inout State,
        _ body: @escaping @Sendable () -> Void
    ) -> (@Sendable () -> Void)? {
        let takeovers = state.takeovers
        return state.flushes.await(
            key, nodes, lately, isReachable: { $0.text == node.name || takeovers.isUp($0) }, body)
    }

    /// A node has flushed what it had for this one.
    func flushed(_ key: FlushMarks.Key, by node: NodeName) {
        state.withLock { $0.flushes.arrived(key, from: node) }?()
    }
}

extension [PersistentShard] {
    /// Calls `body` on one of them behind all that they have in their mailboxes for it.
    func passThrough(to home: Int, _ body: @escaping @Sendable (PersistentShard) -> Void) {
        let gate = Gate(count: count) { self[home].execute(body) }
        for shard in self { shard.execute { $0.send(to: home) { _ in gate.pass() } } }
    }
}
