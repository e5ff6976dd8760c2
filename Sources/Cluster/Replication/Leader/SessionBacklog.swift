package import Buffers
package import RowQueue
import Sessions
import Storage

/// The persistent sessions' queued messages, as one core's store has them. Messages in flight do not count.
package struct SessionBacklog: Sendable {
    package struct Queue: Sendable {
        /// A client id, or the filter of a broadcast.
        package let name: String
        package let isBroadcast: Bool
        /// A broadcast has the entries of all its sessions, and the bytes of the largest, since they share their messages.
        package let size: Room
        package let capacity: Int
        /// When its first message was received, in milliseconds since 1970; nil if that cannot be read.
        package var oldest: Int64?
        fileprivate let stored: StoredQueue?

        fileprivate var fill: Double { Double(size.bytes) / Double(max(1, capacity)) }
    }

    /// The number of listed sessions, and that of listed broadcasts.
    private static let maxListed = 10
    /// The log's thread visits this many sessions in one turn, so that a large fleet delays no commit.
    private static let sliceLength = 4096

    /// The fullest sessions and broadcasts.
    package private(set) var queues: [Queue] = []
    /// The sessions that have queued messages.
    package private(set) var sessions = 0
    package private(set) var messages = 0
    /// The number of all sessions, from which the cost of the count follows.
    package private(set) var visited = 0

    /// `@unchecked Sendable`: the log's thread has it during a turn, and the caller between the turns.
    private final class Scan: @unchecked Sendable {
        let store: DurableStore
        let capacity: @Sendable (_ size: Room, _ entries: Int) -> Int
        var remaining: ArraySlice<SessionState>
        var backlog = SessionBacklog()
        var indexes: [[UInt8]: Int] = [:]
        var broadcasts: [(filter: String, entries: Int, largest: Room, stored: StoredQueue?)] = []

        init(_ machine: SessionMachine, capacity: @escaping @Sendable (Room, Int) -> Int) {
            store = machine.store
            self.capacity = capacity
            remaining = Array(machine.sessions)[...]
            backlog.visited = remaining.count
            for broadcast in machine.broadcasts {
                indexes[Array(broadcast.filter.utf8)] = broadcasts.count
                broadcasts.append((broadcast.filter, 0, Room(bytes: 0, entries: 0), nil))
            }
        }

        func step() {
            for session in remaining.prefix(sliceLength) where session.epoch != 0 && session.endReason == nil {
                guard case let size = session.backlog, size.entries > 0 else { continue }
                backlog.sessions += 1
                backlog.messages += size.entries
                list(session, size)
                guard !indexes.isEmpty else { continue }
                for case let index? in session.queueingFilters.lazy.map({ self.indexes[$0] }) {
                    broadcasts[index].entries += size.entries
                    guard size.bytes > broadcasts[index].largest.bytes else { continue }
                    (broadcasts[index].largest, broadcasts[index].stored) = (size, session.stored)
                }
            }
            remaining = remaining.dropFirst(sliceLength)
        }

        /// Ties are broken by the client id, so that consecutive counts list the same sessions.
        private func list(_ session: SessionState, _ size: Room) {
            let capacity = capacity(size, size.entries)
            let fill = Double(size.bytes) / Double(max(1, capacity))
            func precedes(_ other: Queue) -> Bool {
                fill == other.fill ? session.client.lexicographicallyPrecedes(other.name.utf8) : fill > other.fill
            }
            guard backlog.queues.count < maxListed || precedes(backlog.queues[maxListed - 1]) else { return }
            let queue = Queue(
                name: String(decoding: session.client, as: UTF8.self), isBroadcast: false, size: size,
                capacity: capacity, stored: session.stored)
            backlog.queues.insert(queue, at: backlog.queues.firstIndex(where: precedes) ?? backlog.queues.count)
            if backlog.queues.count > maxListed { backlog.queues.removeLast() }
        }
    }

    /// This call blocks. It returns nil if this node has no current store, or the log's thread does not answer.
    /// - Parameters:
    ///   - limit: the user's limits for one session.
    ///   - receivedAt: decodes the time of a queued message.
    package init?(of service: SessionService, room: Room, limit: Room, receivedAt: (Bytes) -> Int64?) {
        @Sendable func capacity(of size: Room, sharingWith entries: Int) -> Int {
            let byCount = Double(size.bytes) * Double(limit.entries) / Double(size.entries)
            let share = min(room.capacity(of: Room(bytes: size.bytes, entries: entries)), limit.bytes)
            return byCount < Double(share) ? Int(byCount) : share
        }
        let started = service.ask { $0.replica.flatMap { $0.isCurrent ? Scan($0.machine, capacity: capacity) : nil } }
        guard let scan = started ?? nil else { return nil }
        while !scan.remaining.isEmpty {
            guard service.ask({ _ in scan.step() }) != nil else { return nil }
        }
        self = scan.backlog
        queues += scan.broadcasts.filter { $0.entries > 0 }.map {
            Queue(
                name: $0.filter, isBroadcast: true, size: Room(bytes: $0.largest.bytes, entries: $0.entries),
                capacity: capacity(of: $0.largest, sharingWith: $0.entries), stored: $0.stored)
        }.sorted { ($1.fill, $0.name) < ($0.fill, $1.name) }.prefix(Self.maxListed)
        guard !queues.isEmpty else { return }
        let reader = StoreReader(scan.store)
        for (index, queue) in queues.enumerated() {
            guard let stored = queue.stored else { continue }
            // A failed read leaves the age unknown, and the store raises its own alarm.
            _ = reader.read(stored, from: 0, limit: 1) { message in
                var input = StoredReader(message.body)
                if QueueNote(rawValue: message.note).isExtended { _ = QueueTarget(&input) }
                queues[index].oldest = receivedAt(input.rest)
                return false
            }
        }
    }

    package init() {}
}

extension SessionState {
    /// The queued messages that are not in flight.
    fileprivate var backlog: Room {
        let inflight = status.isOnline ? min(Int(status.maxInflight), queue.count) : 0
        guard queue.count > inflight else { return Room(bytes: 0, entries: 0) }
        return Room(bytes: queue.bytes - queue.bytes(ofFirst: inflight), entries: queue.count - inflight)
    }
}
