import Access
import Buffers
import JSONTree
import Sessions

/// A delayed message in the session log. The value is the due time (8), then the message.
///
/// The message's filter field, which versions up to 0.5.0 leave empty and ignore, holds the client that sent it and the
/// request that it had the right for:
///
///     has owner · owner · ``StoredAccess`` · address with port · mountpoint · attributes · expiry, or -1 (8) · QoS · retain · topic
enum DelayedRecord {
    static func append(_ delayed: DelayedMessage, to buffer: OutputBuffer) {
        buffer.append(littleEndian: delayed.dueAt)
        withExtendedLifetime(delayed.message) {
            let view = delayed.message.view
            StoredMessageCodec.append(view, targetBytes: encode(view.publisher), to: buffer)
        }
    }

    static func decode(_ value: Bytes) -> DelayedMessage? {
        var reader = StoredReader(value)
        let dueAt = reader.integer(Int64.self)
        guard !reader.hasFailed, let decoded = StoredMessageCodec.decode(reader.rest) else { return nil }
        guard let details = decoded.target?.sharedFilter, !details.isEmpty, let named = decoded.makePublisher() else {
            return DelayedMessage(message: decoded.makeMessage(), dueAt: dueAt)
        }
        guard let sender = details.withUnsafeBytes({ decodeSender($0, named: named) }) else { return nil }
        return DelayedMessage(message: Message.make(copying: decoded.view, publisher: sender), dueAt: dueAt)
    }

    /// Empty for a message of a rule or of the API.
    private static func encode(_ sender: Publisher?) -> [UInt8] {
        guard let sender, let client = sender.access, let claim = sender.claim else { return [] }
        return OutputBuffer.encode { buffer in
            buffer.append(flag: client.owner != nil)
            buffer.append(counted: client.owner ?? "")
            StoredAccess.append(client, to: buffer)
            buffer.append(counted: sender.peerName)
            buffer.append(counted: client.mountpoint)
            buffer.append(counted: client.attributes.json.text)
            buffer.append(littleEndian: client.expiry?.seconds ?? -1)
            buffer.append(claim.qos)
            buffer.append(flag: claim.isRetained)
            claim.topic.withUnsafeBytes { buffer.append($0) }
        }
    }

    private static func decodeSender(_ bytes: Bytes, named: Publisher) -> Publisher? {
        var reader = StoredReader(bytes)
        let (hasOwner, owner) = (reader.flag(), reader.text())
        let stored = StoredAccess.read(
            &reader, clientID: named.clientID, username: named.username, owner: hasOwner ? owner : nil)
        let (peerName, mountpoint) = (reader.text(), reader.text())
        let attributes = ClientAttributes(JSONValue(Array(reader.text().utf8)))
        let expiry = try? Expiry("expiry", seconds: reader.integer(Int64.self), disconnects: false)
        let (qos, isRetained) = (reader.byte(), reader.flag())
        guard let stored, !reader.hasFailed else { return nil }
        return Publisher(
            clientID: named.clientID, username: named.username, peerHost: stored.peerHost, peerName: peerName,
            access: stored.with(mountpoint: mountpoint, attributes: attributes, expiry: expiry),
            claim: .init(topic: Array(reader.rest), qos: qos, isRetained: isRetained))
    }
}
