import DequeModule

/// A retained message on its way to a new subscription.
struct RetainedDelivery {
    var message: Message
    var qos: UInt8
    var identifier: UInt32
}

/// A message that waits in a session.
struct QueuedMessage {
    var message: Message
    var qos: UInt8
    var isRetained: Bool
    var identifiers: SubscriptionIdentifiers
}

extension QueuedMessage {
    init(_ retained: RetainedDelivery) {
        self.init(
            message: retained.message, qos: retained.qos, isRetained: true, identifiers: SubscriptionIdentifiers())
        identifiers.add(retained.identifier)
    }

    init?(_ entry: InflightEntry) {
        guard let message = entry.message else { return nil }
        self.init(message: message, qos: entry.qos, isRetained: entry.isRetained, identifiers: entry.identifiers)
    }
}

/// A session's queued messages: bounded in messages and bytes, oldest dropped first.
///
/// QoS 0 has its own deque, since it does not wait for the in-flight window and is dropped first. Sequence numbers keep
/// the order across both, so adding and removing one message take constant time.
struct MessageQueue {
    private struct Entry {
        var number: UInt64
        var message: QueuedMessage
    }

    private var acknowledgedEntries: Deque<Entry> = []
    private var unacknowledgedEntries: Deque<Entry> = []
    /// The number that the next message gets.
    private(set) var nextNumber: UInt64 = 0
    private(set) var bytes = 0
    /// Nil while nothing waits.
    private var places: QueuePlaces?

    /// How many of them are QoS 0: these wait for room in the buffer, not in the window.
    @inline(__always)
    var unacknowledged: Int { unacknowledgedEntries.count }
    var count: Int { acknowledgedEntries.count + unacknowledgedEntries.count }
    @inline(__always)
    var isEmpty: Bool { acknowledgedEntries.isEmpty && unacknowledgedEntries.isEmpty }

    mutating func append(_ message: QueuedMessage) {
        let entry = Entry(number: nextNumber, message: message)
        nextNumber += 1
        bytes += message.message.byteCount
        message.message.countAsWaiting()
        if message.qos == 0 { unacknowledgedEntries.append(entry) } else { acknowledgedEntries.append(entry) }
        countPlaces()
    }

    /// A queue that was copied counts its own.
    private mutating func countPlaces() {
        if isEmpty {
            places = nil
        } else if isKnownUniquelyReferenced(&places) {
            places?.count = count
        } else {
            places = QueuePlaces(count)
        }
    }

    /// - Returns: a message that has to go to keep within the bounds: the oldest QoS 0 first, then the oldest; nil when they
    ///   are kept. One large message may push out many small ones.
    mutating func popExcess(_ limits: QueueLimits) -> QueuedMessage? {
        guard count > limits.messages || bytes > limits.bytes else { return nil }
        return popLeast()
    }

    /// The message that is dropped first: the oldest QoS 0, then the oldest.
    mutating func popLeast() -> QueuedMessage? { popFirstUnacknowledged() ?? popFirst() }

    /// Takes time in proportion to the queue's length.
    func contains(_ id: MessageID) -> Bool {
        acknowledgedEntries.contains { $0.message.message.header.id == id }
            || unacknowledgedEntries.contains { $0.message.message.header.id == id }
    }

    /// Oldest first.
    var messages: [QueuedMessage] {
        (unacknowledgedEntries + acknowledgedEntries).sorted { $0.number < $1.number }.map(\.message)
    }

    var firstUnacknowledged: QueuedMessage? { unacknowledgedEntries.first?.message }

    /// The oldest QoS 0 message, wherever it stands.
    mutating func popFirstUnacknowledged() -> QueuedMessage? { taken(Self.pop(&unacknowledgedEntries)) }

    mutating func popFirst() -> QueuedMessage? {
        guard let unacknowledged = unacknowledgedEntries.first else {
            return taken(Self.pop(&acknowledgedEntries))
        }
        if let acknowledged = acknowledgedEntries.first, acknowledged.number < unacknowledged.number {
            return taken(Self.pop(&acknowledgedEntries))
        }
        return taken(Self.pop(&unacknowledgedEntries))
    }

    private mutating func taken(_ entry: Entry?) -> QueuedMessage? {
        guard let entry else { return nil }
        countPlaces()
        bytes -= entry.message.message.byteCount
        return entry.message
    }

    private static func pop(_ entries: inout Deque<Entry>) -> Entry? {
        let entry = entries.popFirst()
        // An empty deque keeps no memory: most sessions never queue again.
        if entries.isEmpty { entries = [] }
        return entry
    }

    /// Takes the oldest messages for which the condition holds, in order. Takes time in proportion to the queue's length.
    mutating func take(_ limit: Int, where isTaken: (QueuedMessage) -> Bool) -> [QueuedMessage] {
        let entries = (unacknowledgedEntries + acknowledgedEntries).filter { isTaken($0.message) }
            .sorted { $0.number < $1.number }.prefix(limit)
        guard let last = entries.last?.number else { return [] }
        unacknowledgedEntries.removeAll { $0.number <= last && isTaken($0.message) }
        acknowledgedEntries.removeAll { $0.number <= last && isTaken($0.message) }
        return entries.compactMap { taken($0) }
    }

    /// Takes all messages out, oldest first.
    mutating func drain(_ body: (QueuedMessage) -> Void) {
        while let message = popFirst() { body(message) }
    }
}
