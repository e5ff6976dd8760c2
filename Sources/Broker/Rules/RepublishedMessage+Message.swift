import Buffers
import MQTTCodec
import RuleEngine
import Topics

extension RepublishedMessage {
    /// The message that a republish action made of a row, with an identity and time of its own.
    func message(
        by rule: Publisher, hops: UInt8, isUnacknowledged: Bool, isReplyAuthorized: Bool = false, on shard: ShardContext
    ) -> Message {
        var traits = MessageTraits(
            receivedAt: shard.wall, publisherID: 0, qos: min(qos, shard.settings.maxQoS), isRetained: retain)
        traits.isDuplicate = isDuplicate
        traits.hops = hops
        traits.isUnacknowledged = isUnacknowledged
        traits.isReplyAuthorized = isReplyAuthorized
        traits.bypassesHooks = directDispatch
        if let expiry = messageExpiryInterval { traits.expiresAt = shard.wall + Int64(expiry) * 1000 }
        let encoded = OutputBuffer()
        properties.appendForwarded(to: encoded)
        let publisher =
            from.elementsEqual(rule.clientID.utf8)
            ? rule
            : Publisher(
                clientID: String(decoding: from, as: UTF8.self), username: nil, peerHost: "", peerName: "",
                ruleID: rule.ruleID)
        return Message.make(
            copying: MessageView(
                topic: topic, properties: encoded.bytes, payload: payload, traits: traits,
                id: shard.nextMessageID(),
                publisher: publisher))
    }

    /// Why no client could have sent this message; nil if one could. [MQTT-3.3.2-2]
    func problem(maxTopicLevels: Int) -> String? {
        guard UTF8Text.isValid(topic) else { return "the rendered topic is not UTF-8" }
        guard PayloadEncoding.isUTF8(from) else { return "the rendered from is not UTF-8" }
        guard TopicSyntax.levels(topic) <= maxTopicLevels else { return "the rendered topic has too many levels" }
        return invalidProperty.map { "the rendered \($0) is invalid" }
    }

    /// The name of a property that no client could have sent; nil when all are right. [MQTT-3.3.2-14] [MQTT-1.5.4-1]
    private var invalidProperty: String? {
        if let contentType, !UTF8Text.isValid(contentType) { return "Content-Type" }
        if let responseTopic, !UTF8Text.isValid(responseTopic) || !TopicSyntax.isName(responseTopic) {
            return "Response-Topic"
        }
        let areTexts = userProperties.allSatisfy { UTF8Text.isValid($0.name) && UTF8Text.isValid($0.value) }
        return areTexts ? nil : "User-Property"
    }

    private var properties: Properties {
        var properties = Properties()
        properties.payloadFormatIndicator = payloadFormatIndicator
        properties.contentType = contentType.map { String(decoding: $0, as: UTF8.self) }
        properties.responseTopic = responseTopic.map { String(decoding: $0, as: UTF8.self) }
        properties.correlationData = correlationData.map { Array($0) }
        properties.userProperties = userProperties.map { pair in
            Properties.UserProperty(
                name: String(decoding: pair.name, as: UTF8.self), value: String(decoding: pair.value, as: UTF8.self))
        }
        return properties
    }
}
