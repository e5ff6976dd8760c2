import Buffers
import ConfigSchema
import JSONTree

/// Tells a client about the state of its subscription to a stream.
enum StreamNotice {
    private static let topic = "$stream"

    /// For a client that has asked for notices; nil for an event that it is not told of.
    static func message(for event: StreamEvent, of subscription: Subscription, _ context: ShardContext) -> Message? {
        var members: [String: JSONValue]
        switch event {
        case .caughtUp(let cursor): members = ["event": "caught_up", "cursor": .string(cursor)]
        case .paused: members = ["event": "paused"]
        case .gap(let gap):
            members = [
                "event": "gap", "cause": .string(gap.cause), "since": .string(text(gap.since)),
                "until": JSONValue(text: gap.until.map(text)),
            ]
        case .message, .progress, .closed: return nil
        }
        members["filter"] = .string(subscription.filter)
        return JSONValue.object(members).encoded().withUnsafeBytes { context.makeMessage(topic: topic, payload: $0) }
    }

    /// For any other client: a copy of its next message, with a user property for each gap.
    static func message(_ message: StreamMessage, with gaps: [StreamGap], _ context: ShardContext) -> Message {
        let properties = context.buffers.take()
        defer { context.buffers.giveBack(properties) }
        return withExtendedLifetime(message) {
            var view = message.content.view
            properties.append(view.properties)
            for gap in gaps {
                StreamMessage.appendProperty("stream-gap", to: properties) {
                    $0.append("\(text(gap.since))/\(gap.until.map(text) ?? "..") \(gap.cause)")
                }
            }
            view.properties = properties.bytes
            return Message.make(copying: view)
        }
    }

    private static func text(_ milliseconds: Int64) -> String {
        Timestamp.rfc3339(milliseconds: min(max(0, milliseconds), 253_402_300_799_000))
    }
}
