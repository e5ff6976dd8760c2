import Buffers
import CKafka
import RowQueue

/// Assigns a transfer's rows to topics and partitions. Confined to the sink's thread.
struct KafkaRouter {
    private let settings: KafkaSettings
    private(set) var topics: [[UInt8]: KafkaTopic] = [:]

    init(_ settings: KafkaSettings) { self.settings = settings }

    /// Adds each row to its topic's `rows`.
    /// - Returns: the topics that have got rows.
    mutating func assignTopics(_ positions: [Int], of rows: [RowFrame]) -> [KafkaTopic] {
        var used: [KafkaTopic] = []
        var rest = positions[...]
        while let first = rest.first {
            let name = rows[first].target
            let run = rest.prefix { compareBytes(rows[$0].target, name) == 0 }
            let topic = topic(name)
            if topic.rows.isEmpty { used.append(topic) }
            topic.rows += run
            rest = rest.dropFirst(run.count)
        }
        return used
    }

    private mutating func topic(_ name: Bytes) -> KafkaTopic {
        let key = Array(name)
        if let known = topics[key] { return known }
        let topic = KafkaTopic(String(decoding: name, as: UTF8.self), maxBatchBytes: settings.maxBatchBytes)
        topics[key] = topic
        return topic
    }

    /// Moves the topic's `rows` to those of its partitions.
    /// - Returns: the partitions that have got rows.
    func assignPartitions(of topic: KafkaTopic, _ rows: [RowFrame], now: Int64) -> [KafkaPartition] {
        let count = topic.partitions.count
        assert(count > 0, "A lookup that succeeds has partitions.")
        // Rows that may go anywhere avoid the partitions that fail.
        let isFixed = settings.dispatchesByKey && settings.isOrdered
        let working = isFixed ? [] : (0..<count).filter { !topic.partitions[$0].isFailing(at: now) }
        let choices = working.isEmpty ? Array(0..<count) : working
        let start = Int.random(in: choices.indices)
        var assigned = [[Int]](repeating: [], count: count)
        for (index, position) in exchange(&topic.rows, with: []).enumerated() {
            let row = rows[position]
            let number =
                if !settings.dispatchesByKey {
                    choices[(start + index) % choices.count]
                } else if let key = KafkaRecord(row.headers).key {
                    // As Java clients choose it.
                    Int(rd_kafka_msg_partitioner_murmur2(nil, key.baseAddress, key.count, Int32(count), nil, nil))
                } else if settings.isOrdered {
                    Int(UInt32(truncatingIfNeeded: row.header.orderKey)) % count
                } else {
                    choices[start]
                }
            assigned[number].append(position)
        }
        return zip(topic.partitions, assigned).filter { !$1.isEmpty }.map { partition, positions in
            partition.rows = positions[...]
            return partition
        }
    }

    /// The action's topic, if that is not a template and has partitions.
    var onlyTopic: KafkaTopic? {
        settings.hasOneTopic ? topics.values.first { !$0.partitions.isEmpty } : nil
    }
}
