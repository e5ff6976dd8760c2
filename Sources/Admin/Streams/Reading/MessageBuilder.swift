import Archive
import Broker
import Buffers
import MQTTCodec
import Topics

/// Turns rows into the messages that readers get. It holds one row at a time. Confined to one thread.
final class MessageBuilder {
    enum Outcome {
        case ready
        /// It has expired, or is a rule's own row without a valid topic.
        case skipped
        case unavailable(StreamGap)
    }

    let topic = OutputBuffer()
    let clientID = OutputBuffer()
    /// Milliseconds since 1970.
    private(set) var time: Int64 = 0
    private var expiresAt = Int64.max
    private let payload = OutputBuffer()
    /// All but those that differ between readers.
    private let sharedProperties = OutputBuffer()
    private let properties = OutputBuffer()
    private let scratch = OutputBuffer()

    /// Reads the row's topic and client id, which decide who gets it.
    func begin(_ line: Bytes) -> ArchiveRow? {
        guard let row = ArchiveRow(line) else { return nil }
        time = row.timestamp
        topic.removeAll()
        JSONEscapes.appendUnescaped(row.topic, to: topic)
        clientID.removeAll()
        JSONEscapes.appendUnescaped(row.clientID, to: clientID)
        return TopicSyntax.isName(topic.bytes) && UTF8Text.isValid(topic.bytes) ? row : nil
    }

    /// Reads the rest of the row from ``begin(_:)``.
    func load(_ row: ArchiveRow, now: Int64) -> Outcome {
        let original = originalProperties(of: row)
        expiresAt = original?.messageExpiryInterval.map { time + Int64($0) * 1000 } ?? .max
        guard expiresAt > now else { return .skipped }
        payload.removeAll()
        guard row.appendOriginalPayload(to: payload) else { return unavailable("damaged") }
        let isRedacted = row.isRedacted
        guard !isRedacted || !payload.isEmpty else { return unavailable("withheld") }
        sharedProperties.removeAll()
        StreamMessage.appendProperty("ts", to: sharedProperties) { $0.append(decimal: Int(time &* 1000)) }
        if UTF8Text.isValid(clientID.bytes) {
            StreamMessage.appendProperty("key", to: sharedProperties) { $0.append(clientID.bytes) }
        }
        StreamMessage.appendProperty("stream-message-id", to: sharedProperties) { $0.append(row.id) }
        if isRedacted { appendFlag("stream-redacted", to: sharedProperties) }
        original?.appendForwarded(to: sharedProperties)
        return .ready
    }

    /// The loaded row, for the readers at this cursor.
    func message(at cursor: StreamCursor, isLive: Bool) -> StreamMessage {
        properties.removeAll()
        StreamMessage.appendProperty(StreamMessage.cursorProperty, to: properties) {
            cursor.appendText(to: $0, scratch: scratch)
        }
        if isLive { appendFlag("stream-live", to: properties) }
        properties.append(sharedProperties.bytes)
        return StreamMessage(
            topic: topic.bytes, properties: properties.bytes, payload: payload.bytes, time: time, expiresAt: expiresAt)
    }

    private func appendFlag(_ name: StaticString, to output: OutputBuffer) {
        StreamMessage.appendProperty(name, to: output) { $0.append("true" as StaticString) }
    }

    private func unavailable(_ cause: String) -> Outcome {
        .unavailable(StreamGap(cause, since: time, until: time + 1))
    }

    private func originalProperties(of row: ArchiveRow) -> Properties? {
        guard !row.detail.isEmpty else { return nil }
        scratch.removeAll()
        JSONEscapes.appendUnescaped(row.detail, to: scratch)
        var properties = Properties(archived: Array(scratch.bytes))
        // A publisher must not forge what the broker says about a stream.
        properties.userProperties.removeAll { $0.name.utf8.starts(with: "stream-".utf8) }
        return properties
    }
}
