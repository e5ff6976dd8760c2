import Buffers

/// The topics of the QoS 1 and 2 messages that a node will not get. A value; each entry is encoded as
///
///     receivers (1) · sender's clock at the last message (8) · topic (counted), which is empty for all topics
struct MissedTopics {
    enum Receivers: UInt8 { case subscribers = 1, groups = 2 }

    struct Entry {
        let receivers: Receivers
        var lastAt: Int64
        let topic: [UInt8]
    }

    private static let maxCount = 16_384
    private static let maxBytes = 2 << 20

    /// By a hash of the topic and the receivers.
    private var entries: [UInt64: Entry] = [:]
    private var bytes = 0

    var isFull: Bool { entries.count > Self.maxCount || bytes > Self.maxBytes }
    var all: [Entry] { entries.sorted { $0.key < $1.key }.map(\.value) }

    /// Allocates only for a new topic.
    mutating func add(_ topic: Bytes, for receivers: Receivers, at wall: Int64) {
        let key = topicHash(topic) &+ UInt64(receivers.rawValue)
        guard let index = entries.index(forKey: key) else {
            bytes += topic.count
            return entries[key] = Entry(receivers: receivers, lastAt: wall, topic: Array(topic))
        }
        let lastAt = max(entries.values[index].lastAt, wall)
        entries.values[index].lastAt = lastAt
    }

    static func append(_ entries: [Entry], to batch: OutputBuffer) {
        for entry in entries {
            batch.append(entry.receivers.rawValue)
            batch.append(littleEndian: entry.lastAt)
            batch.append(counted: entry.topic)
        }
    }

    /// - Returns: nil if the bytes are malformed.
    static func decode(_ body: Bytes) -> [Entry]? {
        var reader = StoredReader(body)
        var entries: [Entry] = []
        while !reader.isAtEnd {
            guard let receivers = Receivers(rawValue: reader.byte()) else { return nil }
            entries.append(Entry(receivers: receivers, lastAt: reader.integer(), topic: Array(reader.counted())))
        }
        return reader.hasFailed ? nil : entries
    }
}
