import Topics

/// Client identifier → session, for the whole node. A cold lock: CONNECT, the end of a session, a move between shards.
final class ClientRegistry: Sendable {
    enum Claim {
        case new(Session)
        case here(Session)
        case elsewhere(Session, owner: Int)
        /// There is none, but messages about the end of the last one may still be on their way from that shard.
        case departed(from: Int)
        /// There is none, and none was made.
        case missing
    }

    private struct Entry {
        var session: Session
        var owner: Int
    }

    private struct State {
        var entries: [ByteString: Entry] = [:]
        /// The shards of the recent departures, in two generations.
        var departures: (current: [ByteString: Int], previous: [ByteString: Int]) = ([:], [:])
    }

    private let state = Guarded(State())

    /// Finds the session of that client, or makes it here. One of two that claim at once makes it.
    func claim(_ clientID: String, shard: Int, make: () -> Session?) -> Claim {
        let key = ByteString(clientID)
        return state.withLock { state in
            if let entry = state.entries[key] {
                return entry.owner == shard ? .here(entry.session) : .elsewhere(entry.session, owner: entry.owner)
            }
            if let last = state.departures.current[key] ?? state.departures.previous[key], last != shard {
                return .departed(from: last)
            }
            guard let session = make() else { return .missing }
            state.entries[key] = Entry(session: session, owner: shard)
            return .new(session)
        }
    }

    func move(_ session: Session, to shard: Int) {
        let key = ByteString(session.clientID)
        state.withLock { state in
            if state.entries[key]?.session === session { state.entries[key]?.owner = shard }
        }
    }

    /// Removes this session, not one that has taken its name.
    /// - Parameter isDeparture: other shards get ``Claim/departed(from:)`` for a while.
    func remove(_ session: Session, isDeparture: Bool) {
        let key = ByteString(session.clientID)
        state.withLock { state in
            guard let entry = state.entries[key], entry.session === session else { return }
            state.entries[key] = nil
            if isDeparture { state.departures.current[key] = entry.owner }
        }
    }

    func endDeparture(of clientID: String, from shard: Int) {
        let key = ByteString(clientID)
        state.withLock { state in
            if state.departures.current[key] == shard { state.departures.current[key] = nil }
            if state.departures.previous[key] == shard { state.departures.previous[key] = nil }
        }
    }

    /// Ends the departures that preceded the last call.
    func endOldDepartures() { state.withLock { $0.departures = ([:], $0.departures.current) } }

    func find(_ clientID: String) -> (session: Session, owner: Int)? {
        let key = ByteString(clientID)
        return state.withLock { $0.entries[key].map { ($0.session, $0.owner) } }
    }

    var clientIDs: [String] { state.withLock { $0.entries }.keys.map(\.text) }

    var count: Int { state.withLock { $0.entries.count } }
}
