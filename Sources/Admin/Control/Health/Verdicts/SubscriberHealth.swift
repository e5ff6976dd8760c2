import Access
package import Broker
import Buffers

extension Health {
    /// A session is on one node, so that node's facts are all there are.
    package static func ofSubscriber(_ facts: SubscriberFacts) -> Health {
        let reason = Self.reason(ofSubscriber: facts)
        if let denial = facts.denial {
            return Health(
                reason, "Its messages are all denied, the last to \(denial.topic ?? ""): \(denial.detail ?? "").",
                next: "Correct the topic in the device, or add an access rule that allows it.")
        }
        if let loss = facts.loss {
            let what = reason == .droppingMessages ? "It is dropping messages" : "It has recently dropped messages"
            return Health(reason, "\(what): \(loss.explanation).", next: loss.remedy.asSentence)
        }
        switch reason {
        case .queueNearlyFull:
            let client = facts.isConnected ? "Make the client read and acknowledge faster" : "Reconnect the client"
            let cause: LossCause = facts.isNearMemoryShare ? .memoryFull : .queueFull
            return Health(
                .queueNearlyFull, "Its queue is at 80% or more of its limit, with \(facts.queued.counting("message")).",
                next: "\(client), or \(cause.remedy).")
        case .inflightFull:
            return Health(
                .inflightFull,
                "Its in-flight window of \(facts.maxInflight) is full, and further messages wait for acknowledgements.",
                next: "Make the client acknowledge sooner, or raise both its Receive Maximum and mqtt.max_inflight.")
        case .offline: return Health(.offline, "The client is offline.")
        case .working: return Health(.working, "It receives its messages.")
        default:
            let what = facts.hasSubscriptions ? "has received no message on this connection" : "has no subscription"
            return Health(reason, "The client \(what).")
        }
    }

    /// The decision without its text, for counting many sessions.
    static func reason(ofSubscriber facts: SubscriberFacts) -> HealthReason {
        if facts.denial != nil { return .publishesDenied }
        let limits = facts.limits
        let isNearlyFull =
            facts.queued > 0
            && (facts.isNearMemoryShare || facts.queued >= limits.messages - limits.messages / 5
                || facts.queuedBytes >= limits.bytes - limits.bytes / 5)
        if facts.loss != nil { return isNearlyFull ? .droppingMessages : .messagesDropped }
        if isNearlyFull { return .queueNearlyFull }
        guard facts.isConnected else { return .offline }
        if facts.queued > 0, facts.inflight >= facts.maxInflight { return .inflightFull }
        return facts.hasSubscriptions && facts.sent > facts.inflight ? .working : .noTraffic
    }
}
