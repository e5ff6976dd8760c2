import Access
import Buffers

/// What carries a connection's bytes, in order and without loss: the operations that the protocol and session code
/// sees. [MQTT-4.2.0-1] [MQTT3-7.1.1-1]
///
/// A class and not a protocol: one virtual call, no existential. Confined to the shard's thread. The transport in turn
/// calls ``Connection/receive(_:)``, ``Connection/transportWritable()`` and ``Connection/peerEnded(_:)``.
class Transport {
    /// Writes as much as goes without waiting and consumes it; the rest stays and the connection hears of room later.
    /// - Returns: false when the connection is gone.
    func write(_ out: OutputBuffer) -> Bool { preconditionFailure("each kind of transport writes in its own way") }
    /// Whether something of what `write` has taken has left since the last call, where that is not at once.
    func hasSentMore() -> Bool { false }
    /// Whether the other end has closed the connection, where ``Connection/peerEnded(_:)`` waits until it is read from.
    func hasPeerEnded() -> Bool { false }
    /// The same, and nothing is left to be read.
    func isExhausted() -> Bool { false }
    /// Appends what has come and was not read, of a connection that has ended.
    func readRest(into buffer: OutputBuffer) {}
    func pauseReading() {}
    func resumeReading() {}
    /// Says that nothing more comes from here, and takes what still comes from there.
    /// - Returns: false where it is not to be waited for.
    func endWriting() -> Bool { false }
    /// Closes after what `write` has taken has left; the connection is not called again.
    func close() {}
}

/// The two ends of a connection as text, and who the client has proved to be.
struct Endpoints: Sendable {
    /// From 1, in the order in which the node has accepted its connections. Shards may see them in another one.
    let number: UInt64
    var peerHost: String
    var peerPort: Int
    var localName: String
    /// Nil where the client showed none, or none was asked for.
    var certificate: PeerCertificate?
    /// Whether a trusted proxy took the client's bytes by TLS.
    var isBehindTLS = false

    var peerName: String { Self.name(peerHost, peerPort) }

    static func name(_ host: String, _ port: Int) -> String {
        // By bytes: the string's own search goes through Foundation, for each connection.
        host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}

extension Endpoints {
    /// What a trusted proxy says instead of what the socket does.
    mutating func replace(by header: ProxyHeader) {
        if let source = header.source {
            peerHost = source.address.text
            peerPort = Int(source.port)
        }
        if let destination = header.destination {
            localName = Self.name(destination.address.text, Int(destination.port))
        }
        isBehindTLS = header.usesTLS
        if let name = header.commonName { certificate = PeerCertificate(commonName: name) }
    }
}
