import MQTTCodec

/// The topic aliases that a client has set on one connection. [MQTT-3.3.2-7]
struct InboundAliases {
    /// For all topics together; 65,535 of the longest would take 4 GiB.
    private static let maxBytes = 4 * 1024 * 1024

    private var topics: [UInt16: [UInt8]] = [:]
    private var bytes = 0

    subscript(alias: UInt16) -> [UInt8]? { topics[alias] }

    /// Maps the packet's alias to its topic. [MQTT-3.3.2-12]
    mutating func set(_ packet: PublishView) throws(ProtocolViolation) {
        try packet.validateTopic()
        let previous = topics.updateValue(Array(packet.topic), forKey: packet.topicAlias)
        bytes += packet.topic.count - (previous?.count ?? 0)
        guard bytes <= Self.maxBytes else {
            throw ProtocolViolation(
                .quotaExceeded, clause: "MQTT-4.13.1-1", "The aliased topics exceed \(Self.maxBytes) bytes.")
        }
    }
}
