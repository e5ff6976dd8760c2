import Buffers
import Cluster
import Topics

/// Sessions that move from one node to another: the offer, the flush of what is under way to it, the parts, the receipt.
extension SessionLinks {
    /// Has another node ask for a session that is here. Any thread.
    /// - Returns: false when that node can't be reached.
    func invite(_ clientID: String, to name: NodeName) -> Bool {
        guard let peer = mesh.peers.first(where: { $0.name == name }) else { return false }
        return mesh.post(TakeoverMessage.invite(client: ByteString(clientID)).batch, to: peer.slot, lane: .sessions)
            != 0
    }

    // MARK: Sessions that leave

    func release(_ request: TakeoverRequest) {
        guard let (session, owner) = node.registry.find(request.client.text) else {
            released(request, .absent)
            return
        }
        node.shards[owner].execute { shard in
            if !shard.release(session, request) { shard.links?.later { _ in self.release(request) } }
        }
    }

    /// What became of a request; a departure belongs to an offer.
    func released(
        _ request: TakeoverRequest, _ release: TakeoverStateMachine.Release, _ departure: SessionDeparture? = nil
    ) {
        decide { state in
            let actions = state.takeovers.released(request, release)
            for case .send(.offer, let slot) in actions {
                guard let node = state.takeovers.name(of: slot) else { continue }
                departure?.slot = slot
                let key = FlushMarks.Key(node: node, number: request.number)
                state.departures[key] = departure
                state.flushes.expect(key)
            }
            return actions
        }
    }

    /// The other node has it, or does not take it.
    func ended(_ key: FlushMarks.Key) {
        state.withLock { state in
            state.departures[key] = nil
            state.flushes.forget(key)
        }
    }

    // MARK: Sessions that come

    func receive(_ client: ByteString, _ number: UInt64, offer: [UInt8], for ticket: UInt64, from slot: Int) {
        let home = state.withLock { $0.waiting[ticket]?.shard }
        let arrival = SessionArrival(
            number: number, client: client.text, source: slot,
            shard: home ?? Int(ClientDirectory.hash(client.text) % UInt64(node.shards.count)))
        state.withLock { $0.arrivals[number] = arrival }
        again(arrival, offer: offer)
    }

    /// Begins with a session that comes: on the shard that has one of this client already, if there is one. Not when it has been abandoned
    /// meanwhile; under the lock, so that this is told to the same shard, and later.
    func again(_ arrival: SessionArrival, offer: [UInt8]) {
        let owner = node.registry.find(arrival.client)?.owner
        state.withLock { state in
            guard state.arrivals[arrival.number] === arrival else { return }
            if let owner { arrival.shard = owner }
            node.shards[arrival.shard].execute { $0.beginArrival(arrival, offer: offer) }
        }
    }

    func receivedPart(
        _ number: UInt64, _ end: TakeoverMessage.PartEnd, _ bytes: [UInt8], _ message: TakeoverMessage, _ peer: MeshPeer
    ) {
        let found = state.withLock { state -> (SessionArrival, shard: Int)? in
            guard let arrival = state.arrivals[number], arrival.source == peer.slot else { return nil }
            state.rounds[number] = nil
            return (arrival, arrival.shard)
        }
        guard let (arrival, home) = found else { return }
        decide { $0.takeovers.received(message, from: peer.slot) }
        node.shards[home].execute { shard in
            arrival.parts.append(bytes)
            if end != .more { shard.completeArrival(arrival, end) }
        }
    }

    func stored(_ arrival: SessionArrival) {
        decide { state in
            forget(arrival.number, &state)
            return state.takeovers.stored(arrival.number)
        }
    }

    func failed(_ arrival: SessionArrival) {
        decide { state in
            forget(arrival.number, &state)
            return state.takeovers.failed(arrival.number)
        }
    }

    func abandon(_ number: UInt64) {
        state.withLock { state in
            guard let arrival = state.arrivals[number] else { return }
            forget(number, &state)
            node.shards[arrival.shard].execute { $0.abandon(arrival) }
        }
    }

    private func forget(_ number: UInt64, _ state: inout State) {
        state.arrivals[number] = nil
        state.rounds[number] = nil
        state.flushes.forget(FlushMarks.Key(node: NodeName(node.name), number: number))
    }
}
