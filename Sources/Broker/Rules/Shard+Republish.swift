import Buffers
import MQTTCodec
import RuleEngine
import Topics

extension Shard {
    /// The message that a republish action made of a row, with an identity and time of its own.
    func makeMessage(_ made: RepublishedMessage, by rule: Publisher, hops: UInt8) -> Message {
        var traits = MessageTraits(
            receivedAt: wall, publisherID: 0, qos: min(made.qos, settings.maxQoS), isRetained: made.retain)
        traits.isDuplicate = made.isDuplicate
        traits.hops = hops
        traits.bypassesHooks = made.directDispatch
        if let expiry = made.messageExpiryInterval { traits.expiresAt = wall + Int64(expiry) * 1000 }
        let properties = OutputBuffer()
        made.properties.appendForwarded(to: properties)
        let publisher =
            made.from.elementsEqual(rule.clientID.utf8)
            ? rule
            : Publisher(
                clientID: String(decoding: made.from, as: UTF8.self), username: nil, peerHost: "", peerName: "",
                ruleID: rule.ruleID)
        return Message.make(
            copying: MessageView(
                topic: made.topic, properties: properties.bytes, payload: made.payload, traits: traits,
                id: nextMessageID(),
                publisher: publisher))
    }
}

extension RepublishedMessage {
    /// Why no client could have sent this message; nil if one could. [MQTT-3.3.2-2]
    func problem(maxTopicLevels: Int) -> String? {
        guard UTF8Text.isValid(topic) else { return "the rendered topic is not UTF-8" }
        guard TopicSyntax.levels(topic) <= maxTopicLevels else { return "the rendered topic has too many levels" }
        return invalidProperty.map { "the rendered \($0) is none" }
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

    fileprivate var properties: Properties {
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
