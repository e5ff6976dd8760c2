import RuleEngine

internal import Buffers

/// The keys of an alarm without `key`: a client and a topic. A gateway has one client id for many devices, and many
/// devices may share one topic.
///
/// An input's key is only the client, and the operator adds the topic from the input's source. The first topic of a client
/// is stored under the client alone. Inputs and alarms therefore stay valid whether or not their reader separates topics.
struct DeviceKeys: Sendable {
    /// How many levels of a topic name the device: 2 for `FROM "plant/+/temp", "plant/+/humidity"`.
    private let levels: Int

    /// Nil if the alarm has other keys, or if FROM has an event that is not about a message.
    init?(_ alarm: StateSettings.Alarm?, from topics: [RuleTopic]) {
        guard let alarm, alarm.key == nil, alarm.table == nil,
            topics.allSatisfy({ $0.event.columns.contains("publish_received_at") || $0.event == .bridgeMessage })
        else { return nil }
        let stems = Set(topics.map(Self.stem))
        levels = stems.count == 1 ? stems.first.flatMap { $0?.count } ?? .max : .max
    }

    /// The levels of a filter up to its last wildcard, if that is a `+`.
    private static func stem(of entry: RuleTopic) -> [Substring]? {
        guard case .filter(let filter) = entry else { return nil }
        let parts = filter.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.last != "#", let last = parts.lastIndex(of: "+") else { return nil }
        return Array(parts[...last])
    }

    /// The part of a topic that names its device.
    func device(in topic: Bytes) -> Bytes {
        var remaining = levels
        for index in topic.indices where topic[index] == UInt8(ascii: "/") {
            remaining -= 1
            if remaining == 0 { return Bytes(rebasing: topic[..<index]) }
        }
        return topic
    }

    /// Whether the state that is stored under a client alone belongs to the device of another message of that client.
    func isSameDevice(stored: Bytes, _ source: Bytes) -> Bool {
        let topic = InputSource(stored).topic
        return topic.isEmpty || compareBytes(device(in: topic), device(in: InputSource(source).topic)) == 0
    }

    /// The client of a key and the topic of a source, as two values. They replace the buffer's contents.
    func pair(_ key: Bytes, _ source: Bytes, in buffer: OutputBuffer) -> Bytes {
        buffer.removeAll()
        buffer.append(Self.client(of: key))
        ValueCodec.append(.string(device(in: InputSource(source).topic)), to: buffer)
        return buffer.bytes
    }

    /// The first value of a key.
    static func client(of key: Bytes) -> Bytes {
        var input = StoredReader(key)
        return ValueCodec.skip(&input)
    }

    static func isPair(_ key: Bytes) -> Bool { client(of: key).count < key.count }
}
