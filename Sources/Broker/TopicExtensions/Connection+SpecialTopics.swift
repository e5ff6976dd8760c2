import Access
import Buffers
import MQTTCodec
import Topics

extension Connection {
    /// As ``Shard/withSpecialTopic(_:publisher:isRewritable:_:)``, for a PUBLISH.
    /// - Parameter body: gets the topic, too, that the client needs the right for: before rewriting, without `$delayed/seconds/`.
    func withSpecialTopic(
        _ topic: Bytes, session: Session,
        _ body: (SpecialTopic, _ authorizing: Bytes) throws(ProtocolViolation) -> Void
    ) throws(ProtocolViolation) {
        try PublishView.validate(topic: topic)
        let authorizing = shard.topicBehindDelay(topic)
        guard shard.mayPublish(toSystem: authorizing) else {
            return try body(.refused, authorizing)
        }
        try shard.withSpecialTopic(topic, publisher: session.publisher, isRewritable: shard.rewritesPublishes) {
            special throws(ProtocolViolation) in try body(special, authorizing)
        }
    }
}

extension Shard {
    /// Where somebody says who may what, that is asked afterwards.
    func mayPublish(toSystem topic: Bytes) -> Bool {
        node.access?.authorizes == true || AuthorizationChain.isOpenWithoutRules(topic)
    }

    /// The topic that access lists speak of: without `$delayed/seconds/`, which must not hide it.
    func topicBehindDelay(_ topic: Bytes) -> Bytes {
        guard settings.topics.delayedEnabled, case .delayed(let inner, _) = DelayedTopic(topic, now: wall) else {
            return topic
        }
        return inner
    }
}
