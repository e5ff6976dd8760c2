import Buffers
import Synchronization

/// The counters of one topic of `topic_metrics` on this node. Any thread. [ADR-0074]
final class TopicCounters: Sendable {
    /// By EMQX's names, in the order of ``counts``.
    static let names = (["in", "out"].flatMap { side in (0..<3).map { "qos\($0).\(side)" } } + ["dropped"])
        .map { "messages." + $0 }

    let topic: [UInt8]
    let hash: UInt64
    private let values = InlineArray<7, Atomic<Int>> { _ in Atomic(0) }

    init(topic: String) {
        self.topic = Array(topic.utf8)
        hash = withBytes(topic, topicHash)
    }

    var counts: [Int] { values.indices.map { values[$0].load(ordering: .relaxed) } }

    func countPublished(qos: UInt8) { values[Int(qos)].wrappingAdd(1, ordering: .relaxed) }
    func countDelivered(qos: UInt8) { values[3 + Int(qos)].wrappingAdd(1, ordering: .relaxed) }
    func countDropped() { values[6].wrappingAdd(1, ordering: .relaxed) }

    func reset() { for index in values.indices { values[index].store(0, ordering: .relaxed) } }
}

/// Finds a topic's counters without a lock or an allocation. Immutable.
final class CountedTopics: Sendable {
    /// Open addressing. The count is a power of two, and at most a quarter of the slots are used.
    private let slots: [TopicCounters?]

    /// Nil without topics.
    init?(_ topics: [TopicCounters]) {
        guard !topics.isEmpty else { return nil }
        var slots = [TopicCounters?](repeating: nil, count: 4 << (Int.bitWidth - topics.count.leadingZeroBitCount))
        for counters in topics {
            var slot = Int(truncatingIfNeeded: counters.hash) & (slots.count - 1)
            while slots[slot] != nil { slot = (slot + 1) & (slots.count - 1) }
            slots[slot] = counters
        }
        self.slots = slots
    }

    @inline(never)
    func find(_ topic: Bytes, hash known: UInt64? = nil) -> TopicCounters? {
        let hash = known ?? topicHash(topic)
        var slot = Int(truncatingIfNeeded: hash) & (slots.count - 1)
        while let counters = slots[slot] {
            if counters.hash == hash, counters.topic.withUnsafeBytes({ compareBytes($0, topic) == 0 }) {
                return counters
            }
            slot = (slot + 1) & (slots.count - 1)
        }
        return nil
    }
}
