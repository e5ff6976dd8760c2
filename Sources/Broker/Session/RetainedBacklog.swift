import Buffers
import DequeModule

/// Retained messages that a SUBSCRIBE asked for and that have not been sent yet; references, no copies.
struct RetainedBacklog {
    /// Of QoS 0, which need no place in the client's window. [MQTT-3.3.4-10]
    private var unacknowledged: Deque<RetainedDelivery> = []
    /// Nil where one was taken out before its turn.
    private var others: Deque<RetainedDelivery?> = []
    /// How many of the others have gone from the front so far.
    private var passed = 0
    /// By topic, their places, counted with those that have gone. Made when it is needed, and again when too much of it is out of date.
    private var places: [UInt64: [Int]]?
    /// How many have gone since it was made.
    private var outdated = 0
    private(set) var count = 0
    /// Whether there are any of QoS 0. Stored, for the message path.
    private(set) var hasUnacknowledged = false

    var isEmpty: Bool { count == 0 }
    /// Whether there are any of QoS 1 or 2.
    var hasOthers: Bool { count > unacknowledged.count }

    mutating func append(_ delivery: RetainedDelivery) {
        count += 1
        guard delivery.qos > 0 else {
            unacknowledged.append(delivery)
            hasUnacknowledged = true
            return
        }
        if places != nil { places?[Self.hash(delivery), default: []].append(passed + others.count) }
        others.append(delivery)
    }

    /// The next one of QoS 0.
    mutating func popUnacknowledged() -> RetainedDelivery? {
        guard let first = unacknowledged.popFirst() else { return nil }
        count -= 1
        hasUnacknowledged = !unacknowledged.isEmpty
        return first
    }

    /// The next one of QoS 1 or 2.
    mutating func popOther() -> RetainedDelivery? {
        while let first = others.popFirst() {
            passed += 1
            guard let delivery = first else { continue }
            count -= 1
            outdated += 1
            tidy()
            return delivery
        }
        return nil
    }

    /// Takes out what there is of a topic in QoS 1 or 2: a later message is about to go, which must not overtake it.
    /// [MQTT-4.6.0-5]
    mutating func take(_ topic: Bytes) -> [RetainedDelivery] {
        guard hasOthers else { return [] }
        if places == nil {
            var known: [UInt64: [Int]] = [:]
            for (index, delivery) in others.enumerated() {
                if let delivery { known[Self.hash(delivery), default: []].append(passed + index) }
            }
            places = known
        }
        guard let found = places?.removeValue(forKey: topicHash(topic)) else { return [] }
        var taken: [RetainedDelivery] = []
        for place in found where place >= passed {
            guard let delivery = others[place - passed] else { continue }
            taken.append(delivery)
            others[place - passed] = nil
            count -= 1
            outdated += 1
        }
        tidy()
        return taken
    }

    /// Keeps what is left of others in proportion to those that are there.
    private mutating func tidy() {
        guard outdated > 16 + count - unacknowledged.count || !hasOthers else { return }
        others.removeAll { $0 == nil }
        (passed, outdated, places) = (0, 0, nil)
    }

    private static func hash(_ delivery: RetainedDelivery) -> UInt64 {
        withExtendedLifetime(delivery.message) { topicHash(delivery.message.view.topic) }
    }
}
