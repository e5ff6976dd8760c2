import Buffers
import MQTTCodec

/// What the events of a disconnection say about the connection. It is stored with the session, so that another node can
/// raise them if this one dies.
struct ConnectionSummary {
    var peerHost: String
    var peerName: String
    var localName: String
    var version: ProtocolVersion
    /// Milliseconds since 1970.
    var connectedAt: Int64
}

extension ConnectionSummary {
    init(_ input: inout StoredReader) {
        self.init(
            peerHost: input.text(), peerName: input.text(), localName: input.text(),
            version: ProtocolVersion(rawValue: input.byte()) ?? .v5, connectedAt: input.integer())
    }

    func append(to buffer: OutputBuffer) {
        for text in [peerHost, peerName, localName] { buffer.append(counted: text) }
        buffer.append(version.rawValue)
        buffer.append(littleEndian: connectedAt)
    }
}
