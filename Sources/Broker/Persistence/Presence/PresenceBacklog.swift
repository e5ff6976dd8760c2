import Synchronization
import Topics

/// The events of a node's connections that cannot be raised yet, by client id. Thread-safe, since a client's next
/// connection may be on another shard. [ADR-0067]
final class PresenceBacklog: Sendable {
    struct Entry {
        /// The end of the connection that the session's record has under this epoch. If the node loses the session, the next
        /// holder raises an end instead.
        var recorded: (end: PresenceEvent, epoch: UInt64)?
        /// The later events, of which the session log knows nothing.
        var events: [PresenceEvent] = []
        /// The authenticated user of the last connection.
        var owner: String?
        /// Asks for the session while the node has none.
        var shard = 0

        var count: Int { events.count + (recorded == nil ? 0 : 1) }
    }

    /// From this many events on, a connection that ends takes its start with it. So the rest is bounded by the sessions.
    static let maxEvents = 100_000

    private let entries = Guarded<[ByteString: Entry]>([:])
    private let count = Atomic(0)

    var isEmpty: Bool { count.load(ordering: .acquiring) == 0 }
    var clientIDs: [String] { entries.withLock { Array($0.keys) }.map(\.text) }

    subscript(clientID: String) -> Entry? { isEmpty ? nil : entries.withLock { $0[ByteString(clientID)] } }

    /// - Parameter epoch: under which the node holds the session; nil if it does not.
    /// - Returns: false if the backlog is full, and has dropped the connection's events.
    @discardableResult
    func append(_ event: PresenceEvent, epoch: UInt64?, owner: String?, shard: Int) -> Bool {
        change(event.clientID) { entry in
            (entry.owner, entry.shard) = (owner, shard)
            if event.start == nil, let start = entry.events.last?.start,
                start.isRepeated || count.load(ordering: .relaxed) >= Self.maxEvents
            {
                // The receivers have heard of its end already, or of neither event.
                entry.events.removeLast()
                return start.isRepeated
            }
            if event.start == nil, entry.count == 0, let epoch {
                entry.recorded = (event, epoch)
            } else {
                entry.events.append(event)
            }
            return true
        }
    }

    /// Adds the end of the connection in a record that the node has just been granted.
    func prepend(_ end: PresenceEvent, epoch: UInt64) { change(end.clientID) { $0.recorded = (end, epoch) } }

    /// Removes the client's events, in order.
    /// - Parameter includesOpen: false leaves the start of a connection that has not ended.
    func take(of clientID: String, includesOpen: Bool) -> [PresenceEvent] {
        change(clientID) { entry in
            let taken = entry.events.count - (!includesOpen && entry.events.last?.start != nil ? 1 : 0)
            defer { entry.events.removeFirst(taken) }
            return (entry.recorded.take().map { [$0.end] } ?? []) + entry.events.prefix(taken)
        }
    }

    /// The node has lost the session.
    func removeRecorded(of clientID: String, epoch: UInt64) {
        change(clientID) { if $0.recorded?.epoch == epoch { $0.recorded = nil } }
    }

    /// The node has lost the session, which has no next holder, so its end waits like the later events.
    func keepRecorded(of clientID: String, epoch: UInt64) {
        change(clientID) { entry in
            guard let recorded = entry.recorded, recorded.epoch == epoch else { return }
            entry.recorded = nil
            entry.events.insert(recorded.end, at: 0)
        }
    }

    /// The connection has ended with a session that the node has lost.
    func removeStart(of clientID: String) {
        change(clientID) { if $0.events.last?.start != nil { $0.events.removeLast() } }
    }

    /// Removes the events of connections that a later one on another node has overtaken.
    /// - Returns: whether there were any.
    func removeEvents(of clientID: String, connectedThrough time: Int64) -> Bool {
        change(clientID) { entry in
            let before = entry.count
            entry.events.removeAll { $0.connection.connectedAt <= time }
            return entry.count < before
        }
    }

    private func change<Result: Sendable>(_ clientID: String, _ body: (inout Entry) -> Result) -> Result {
        let key = ByteString(clientID)
        return entries.withLock { entries in
            var entry = entries.removeValue(forKey: key) ?? Entry()
            let before = entry.count
            let result = body(&entry)
            count.add(entry.count - before, ordering: .releasing)
            if entry.count > 0 { entries[key] = entry }
            return result
        }
    }
}
