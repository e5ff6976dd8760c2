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

/// A session's queued messages: bounded by the user's limits and by its share of ``WaitingMemory``, oldest dropped first.
///
/// QoS 0 has its own deque, since it does not wait for the in-flight window and is dropped first. Sequence numbers keep
/// the order across both, so adding and removing one message take constant time.
struct MessageQueue {
    struct Entry {
        var number: UInt64
        var message: QueuedMessage
        var weight: Int
    }

    private var acknowledgedEntries: Deque<Entry> = []
    private var unacknowledgedEntries: Deque<Entry> = []
    /// The number that the next message gets.
    private(set) var nextNumber: UInt64 = 0
    private(set) var bytes = 0
    /// The memory that its messages take, with their places in all other queues. The subscribers of one topic thus count
    /// as one queue, and have one share together.
    private(set) var weight = 0
    /// Nil while nothing waits.
    private var places: QueuePlaces?

    /// How many of them are QoS 0: these wait for room in the buffer, not in the window.
    @inline(__always)
    var unacknowledged: Int { unacknowledgedEntries.count }
    var count: Int { acknowledgedEntries.count + unacknowledgedEntries.count }
    @inline(__always)
    var isEmpty: Bool { acknowledgedEntries.isEmpty && unacknowledgedEntries.isEmpty }

    /// - Parameter shards: how many the node has.
    mutating func append(_ message: QueuedMessage, shards: Int) {
        let entry = Entry(number: nextNumber, message: message, weight: message.message.heapBytes + QueuePlaces.size)
        nextNumber += 1
        bytes += message.message.byteCount
        message.message.countAsWaiting()
        weight +=
            message.qos == 0
            ? Self.append(entry, to: &unacknowledgedEntries, shards)
            : Self.append(entry, to: &acknowledgedEntries, shards)
        countPlaces()
    }

    /// Weighs the previous message again, since its other subscribers have queued it by now.
    /// - Returns: the added weight.
    private static func append(_ entry: Entry, to entries: inout Deque<Entry>, _ shards: Int) -> Int {
        defer { entries.append(entry) }
        guard let message = entries.last?.message.message, case let queues = message.timesQueued, queues > 1 else {
            return entry.weight
        }
        // Each shard has its own copy of a message, and about as many subscribers.
        let weight = (message.heapBytes + queues * QueuePlaces.size) * min(queues, shards)
        return entry.weight + weight - exchange(&entries[entries.count - 1].weight, with: weight)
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

    /// - Parameter floor: the weight that it may keep above its share, unless the whole budget is exceeded.
    /// - Returns: a message that has to go because the queue is above its share of the budget.
    mutating func popAboveShare(of budget: Int, floor: Int = 0) -> QueuedMessage? {
        guard WaitingMemory.exceedsShare(weight, of: budget), weight > floor || WaitingMemory.bytes > budget else {
            return nil
        }
        return popLeast()
    }

    /// The message that is dropped first: the oldest QoS 0, then the oldest.
    private mutating func popLeast() -> QueuedMessage? { popFirstUnacknowledged() ?? popFirst() }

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
        weight -= entry.weight
        return entry.message
    }

    private static func pop(_ entries: inout Deque<Entry>) -> Entry? {
        let entry = entries.popFirst()
        // An empty deque keeps no memory: most sessions never queue again.
        if entries.isEmpty { entries = [] }
        return entry
    }

    /// Takes the oldest messages for which the condition holds, in order.
    /// - Parameter next: the number at which the search begins. It is advanced, so that a long queue is searched once.
    mutating func take(_ limit: Int, from next: inout UInt64, where isTaken: (QueuedMessage) -> Bool) -> [QueuedMessage]
    {
        let found = [unacknowledgedEntries, acknowledgedEntries].flatMap { entries in
            var found: [Entry] = []
            for entry in entries[Self.index(of: next, in: entries)...] where isTaken(entry.message) {
                guard found.count < limit else { break }
                found.append(entry)
            }
            return found
        }.sorted { $0.number < $1.number }.prefix(limit)
        next = found.count < limit ? nextNumber : found[limit - 1].number + 1
        guard let first = found.first?.number else { return [] }
        Self.remove(first..<next, from: &unacknowledgedEntries, where: isTaken)
        Self.remove(first..<next, from: &acknowledgedEntries, where: isTaken)
        return found.compactMap { taken($0) }
    }

    private static func remove(
        _ numbers: Range<UInt64>, from entries: inout Deque<Entry>, where isTaken: (QueuedMessage) -> Bool
    ) {
        let range = index(of: numbers.lowerBound, in: entries)..<index(of: numbers.upperBound, in: entries)
        let others: [Entry] = entries[range].filter { !isTaken($0.message) }
        entries.replaceSubrange(range, with: others)
        if entries.isEmpty { entries = [] }
    }

    /// The index of the first entry with that number or a higher one.
    private static func index(of number: UInt64, in entries: Deque<Entry>) -> Int {
        var (low, high) = (0, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].number < number { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Takes all messages out, oldest first.
    mutating func drain(_ body: (QueuedMessage) -> Void) {
        while let message = popFirst() { body(message) }
    }
}
