import Broker
import Control
import FoundationEssentials
import JSONTree
import MQTTCodec
import Streams

/// A row of the archive, decoded.
struct ArchivedMessage: Decodable {
    let timestamp: Int64
    let id: String
    let event: String
    let clientid: String
    let username: String
    let peerhost: String
    let topic: String
    let qos: Int
    let retain: Bool
    let payload: String
    let payloadEncoding: String
    let reason: String
    let detail: String
    let node: String

    /// The message as it was published; nil if its payload is damaged.
    var original: MessageReplayer.Original? {
        guard
            let bytes = payloadEncoding == "base64" ? Data(base64Encoded: payload).map(Array.init) : Array(payload.utf8)
        else { return nil }
        var original = MessageReplayer.Original(MessageInjector.Draft(topic: topic, payload: bytes))
        (original.draft.qos, original.draft.isRetained, original.draft.properties) = (
            UInt8(clamping: min(qos, 2)), retain, Properties(archived: Array(detail.utf8))
        )
        (original.id, original.receivedAt, original.clientID, original.peerHost) = (id, timestamp, clientid, peerhost)
        original.username = username.isEmpty ? nil : username
        original.detail = detail
        return original
    }

    var isRedacted: Bool { detail.hasSuffix(#""redacted":true}"#) }

    /// The failure code with which a subscriber has refused the delivery.
    var refusal: ReasonCode? {
        guard event == "delivery.dropped", reason == "refused" else { return nil }
        return JSONValue(Array(detail.utf8))?["puback_code"]?.integer.map { ReasonCode(rawValue: UInt8(clamping: $0)) }
    }
}

extension ArchivedMessage {
    init(json: String) throws(ControlError) { self = try ControlJSON.decode(Self.self, from: Array(json.utf8)) }
}
