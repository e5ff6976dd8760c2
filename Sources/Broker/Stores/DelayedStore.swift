import HeapModule

/// A message that is published later, under the topic that stood behind `$delayed/seconds/`.
struct DelayedMessage {
    let message: Message
    /// Milliseconds since 1970.
    let dueAt: Int64
    /// Unless 0, it belongs to a QoS 2 flow of the session with this epoch. It is not due before the session log has granted it,
    /// because the log skips it if the session has gone to another node.
    var requiredEpoch: UInt64 = 0
}

/// The node's delayed messages by their time, in memory, bounded in number and bytes; ``DelayedRecording`` keeps them
/// in the session log besides. [EMQX: delayed publish]
final class DelayedStore: Sendable {
    private struct Due: Comparable {
        var at: Int64
        /// Messages of one time keep their order.
        var number: UInt64
        var id: MessageID

        static func < (a: Due, b: Due) -> Bool { (a.at, a.number) < (b.at, b.number) }
        static func == (a: Due, b: Due) -> Bool { a.at == b.at && a.number == b.number }
    }

    private struct State {
        var order = Heap<Due>()
        var messages: [MessageID: DelayedMessage] = [:]
        /// Those that wait for their grants, with their ``DelayedMessage/requiredEpoch``.
        var ungranted: [MessageID: UInt64] = [:]
        var bytes = 0
        var lastNumber: UInt64 = 0
        /// The messages that are about to be added, and count towards the bounds.
        var reserved: Set<MessageID> = []
        var reservedBytes = 0

        mutating func take(_ id: MessageID) -> DelayedMessage? {
            guard let delayed = messages.removeValue(forKey: id) else { return nil }
            bytes -= delayed.message.byteCount
            ungranted[id] = nil
            return delayed
        }

        mutating func schedule(_ id: MessageID, at dueAt: Int64) {
            lastNumber += 1
            order.insert(Due(at: dueAt, number: lastNumber, id: id))
        }
    }

    private let state = Guarded(State())
    private let limit: Int
    private let byteLimit: Int

    init(limit: Int, byteLimit: Int) {
        self.limit = limit
        self.byteLimit = byteLimit
    }

    var count: Int { state.withLock { $0.messages.count } }
    var byteCount: Int { state.withLock { $0.bytes } }

    /// All that wait, soonest first. Copies references; for administration.
    var all: [DelayedMessage] {
        state.withLock { Array($0.messages.values) }.sorted { $0.dueAt < $1.dueAt }
    }

    /// - Returns: false when there are as many as may be.
    func add(_ delayed: DelayedMessage) -> Bool { insert(delayed, isBounded: true) }

    /// Keeps room for a message, so that ``add(_:)`` takes it.
    /// - Returns: false if there is none.
    func reserve(for message: Message) -> Bool {
        let (id, size) = (message.header.id, message.byteCount)
        return state.withLock { state in
            guard hasRoom(for: size, in: state) else { return false }
            state.reserved.insert(id)
            state.reservedBytes += size
            return true
        }
    }

    func endReservation(of message: Message) {
        let (id, size) = (message.header.id, message.byteCount)
        state.withLock { if $0.reserved.remove(id) != nil { $0.reservedBytes -= size } }
    }

    private func hasRoom(for size: Int, in state: State) -> Bool {
        (limit <= 0 || state.messages.count + state.reserved.count < limit)
            && (byteLimit <= 0 || state.bytes + state.reservedBytes + size <= byteLimit)
    }

    func removeAll() { state.withLock { $0 = State() } }

    /// The node has lost that session. A message that the log has taken nevertheless returns with its grant.
    func removeUngranted(of epoch: UInt64) {
        state.withLock { state in
            for (id, required) in state.ungranted where required == epoch { _ = state.take(id) }
        }
    }

    /// Takes what the session log has granted, whatever the bounds say now.
    func restore(_ messages: [DelayedMessage]) {
        for delayed in messages { _ = insert(delayed, isBounded: false) }
    }

    private func insert(_ delayed: DelayedMessage, isBounded: Bool) -> Bool {
        let size = delayed.message.byteCount
        return state.withLock { state in
            let id = delayed.message.header.id
            guard !isBounded || state.reserved.contains(id) || hasRoom(for: size, in: state) else { return false }
            if state.ungranted.removeValue(forKey: id) != nil {
                state.schedule(id, at: delayed.dueAt)
                return true
            }
            guard state.messages.updateValue(delayed, forKey: id) == nil else { return true }
            state.bytes += size
            if delayed.requiredEpoch == 0 {
                state.schedule(id, at: delayed.dueAt)
            } else {
                state.ungranted[id] = delayed.requiredEpoch
            }
            return true
        }
    }

    func message(_ id: MessageID) -> DelayedMessage? { state.withLock { $0.messages[id] } }

    /// Undoes the removal of a due message. ``takeDue(now:most:bytes:)`` does not return it again.
    func putBack(_ delayed: DelayedMessage) {
        state.withLock { state in
            guard state.messages.updateValue(delayed, forKey: delayed.message.header.id) == nil else { return }
            state.bytes += delayed.message.byteCount
        }
    }

    /// Returns each due message once, in order. It stays in the store until it is removed.
    /// - Parameters:
    ///   - most: bounds the work and the time under the lock.
    ///   - bytes: no more are taken behind so many.
    func takeDue(now: Int64, most: Int, bytes: Int = .max) -> [DelayedMessage] {
        state.withLock { state in
            var due: [DelayedMessage] = []
            var taken = 0
            while due.count < most, taken < bytes, let first = state.order.min, first.at <= now {
                state.order.removeMin()
                guard let delayed = state.messages[first.id] else { continue }
                due.append(delayed)
                taken += delayed.message.byteCount
            }
            return due
        }
    }

    /// - Returns: nil when there is no such message any more.
    func remove(_ id: MessageID) -> DelayedMessage? {
        state.withLock { state in
            guard let removed = state.take(id) else { return nil }
            // What was deleted leaves its place in the order behind; these are not to become many.
            if state.order.count > 2 * state.messages.count + 1024 {
                state.order = Heap(state.order.unordered.filter { state.messages[$0.id] != nil })
            }
            return removed
        }
    }

    /// - Returns: the messages of that topic, which are deleted.
    func remove(topic: String) -> [DelayedMessage] {
        let ids = all.filter { $0.message.view.topic.elementsEqual(topic.utf8) }.map(\.message.header.id)
        return ids.compactMap { remove($0) }
    }
}
