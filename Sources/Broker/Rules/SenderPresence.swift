import Buffers

/// Tells `on_change` since when a sender's events have come to this node only. A value that the node has seen earlier may
/// have changed elsewhere. Confined to its shard.
final class SenderPresence {
    /// Whether a rule asks.
    var isTracked = false
    /// What a republished message has of the event that caused it.
    private var inherited: [MessageID: Int64] = [:]

    /// The leader makes all results of stateful rules, so they are present for as long as it leads.
    private var leadership: (number: Int?, since: Int64) = (nil, .max)
    private var isInResults = false

    func beginResults(of number: Int?, now: Int64) {
        if number != leadership.number { leadership = (number, number == nil ? .max : now) }
        isInResults = true
    }

    func endResults() { isInResults = false }

    /// - Returns: uptime in nanoseconds; `max` if it is unknown.
    func since(of message: MessageView?, clientID: Bytes) -> Int64 {
        if isInResults { return leadership.since }
        // An event without a client is this node's own.
        guard let message else { return clientID.isEmpty ? .min : .max }
        return message.traits.ruleCount > 0 ? inherited[message.id] ?? .max : message.publisher?.presentSince ?? .max
    }

    func note(republished id: MessageID, of message: MessageView?, clientID: Bytes) {
        if isTracked { inherited[id] = since(of: message, clientID: clientID) }
    }

    /// All republished messages have been evaluated.
    func forget() { if !inherited.isEmpty { inherited.removeAll(keepingCapacity: true) } }
}
