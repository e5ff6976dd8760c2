import JSONTree
import MQTTCodec

/// `client.connected` or `client.disconnected`, as a webhook or a `$SYS` subscriber gets it.
struct ConnectionEvent {
    /// Its rows have the members of the `$SYS` messages.
    static let sql = """
        SELECT clientid, username, reason, connected_at FROM "$events/client_connected", "$events/client_disconnected"
        """

    let clientID: String
    let username: String?
    /// Nil for `client.connected`.
    let reason: String?
    let connectedAt: Int?

    init?(json: [UInt8]) {
        guard let members = JSONValue(json)?.members, let clientID = members["clientid"]?.string else { return nil }
        func text(_ key: String) -> String? { members[key]?.string.flatMap { $0 == "undefined" ? nil : $0 } }
        self.clientID = clientID
        username = text("username")
        reason = text("reason")
        connectedAt = members["connected_at"]?.integer
    }

    init?(_ message: PublishPacket) {
        guard message.topic.hasPrefix("$SYS/"), message.topic.hasSuffix("connected") else { return nil }
        self.init(json: message.payload)
    }

    var isTakeover: Bool { reason == "takenover" || reason == "discarded" }

    /// `connected` or the reason, with `:USERNAME` if there is one.
    var word: String { (reason ?? "connected") + (username.map { ":" + $0 } ?? "") }

    /// The words of each client's events, by client id.
    static func byClient(_ events: [ConnectionEvent]) -> JSONValue {
        .object(Dictionary(grouping: events, by: \.clientID).mapValues { .array($0.map { .string($0.word) }) })
    }
}
