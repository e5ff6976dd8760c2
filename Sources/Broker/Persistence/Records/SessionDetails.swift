import Access
import Buffers
import JSONTree
import MQTTCodec
import Sessions

/// The optional part of a ``SessionRecord``: the client's current or last connection, its attributes, its mountpoint and its
/// subscriptions to streams.
struct SessionDetails {
    private(set) var lastConnect: ConnectSummary
    let peerName: String
    let attributes: ClientAttributes
    let mountpoint: String
    private(set) var streams: [StoredStream] = []

    /// Nil if the client last connected to a version that did not store them.
    init?(_ session: Session) {
        guard let lastConnect = session.lastConnect else { return nil }
        self.lastConnect = lastConnect
        peerName = session.publisher.peerName
        attributes = session.access?.attributes ?? ClientAttributes()
        mountpoint = session.access?.mountpoint ?? ""
        if session.isPersistent, session.streamCount > 0 {
            streams = session.subscriptions.values.compactMap(StoredStream.init)
        }
    }

    init?(_ bytes: Bytes) {
        var reader = StoredReader(bytes)
        lastConnect = ConnectSummary(
            version: ProtocolVersion(rawValue: reader.byte()) ?? .v5, keepAlive: reader.integer())
        (peerName, mountpoint) = (reader.text(), reader.text())
        let json = reader.text()
        attributes = ClientAttributes(json.isEmpty ? nil : JSONValue(Array(json.utf8)))
        lastConnect.isBridge = !reader.isAtEnd && reader.flag()
        if !reader.isAtEnd { streams = reader.list { StoredStream(&$0) } }
        guard !reader.hasFailed else { return nil }
    }

    func append(to buffer: OutputBuffer) {
        buffer.append(lastConnect.version.rawValue)
        buffer.append(littleEndian: lastConnect.keepAlive)
        for text in [peerName, mountpoint, attributes.isEmpty ? "" : attributes.json.text] {
            buffer.append(counted: text)
        }
        // Earlier versions ignore the rest.
        if lastConnect.isBridge || !streams.isEmpty { buffer.append(flag: lastConnect.isBridge) }
        if !streams.isEmpty { buffer.append(list: streams) { $0.append(to: buffer) } }
    }
}
