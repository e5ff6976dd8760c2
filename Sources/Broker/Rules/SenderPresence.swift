import Buffers

/// Tells `on_change` since when a sender's events have come to this node only. A value that the node has seen earlier may
/// have changed elsewhere. Confined to its shard.
struct SenderPresence {
    /// Whether a rule asks.
    var isTracked = false
    /// What a republished message has of the event that caused it.
    private var inherited: [MessageID: Int64] = [:]

    /// - Returns: uptime in nanoseconds; `max` if it is unknown.
    func since(of message: MessageView?, clientID: Bytes) -> Int64 {
        // An event without a client is this node's own.
        guard let message else { return clientID.isEmpty ? .min : .max }
        return message.traits.hops > 0 ? inherited[message.id] ?? .max : message.publisher?.presentSince ?? .max
    }

    mutating func note(republished id: MessageID, of message: MessageView?, clientID: Bytes) {
        if isTracked { inherited[id] = since(of: message, clientID: clientID) }
    }

    /// All republished messages have been evaluated.
    mutating func forget() { if !inherited.isEmpty { inherited.removeAll(keepingCapacity: true) } }
}
