/// How a shared group chooses the member that gets a message. Names as in EMQX's `mqtt.shared_subscription_strategy`.
package enum SharedStrategy: String, Sendable, CaseIterable {
    case random
    case roundRobin = "round_robin"
    case roundRobinPerGroup = "round_robin_per_group"
    case sticky
    case local
    case hashTopic = "hash_topic"
    case hashClientID = "hash_clientid"
}
