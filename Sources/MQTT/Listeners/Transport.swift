public import Buffers

/// Carries a connection's bytes, in order and without loss. [MQTT-4.2.0-1] [MQTT3-7.1.1-1]
///
/// Confined to the shard's thread. Open, so that tests can supply a transport without a socket.
open class Transport {
    public init() {}

    /// Consumes as much as can be written without blocking. If bytes remain, the delegate is told when there is room.
    /// - Returns: false when the connection is gone.
    open func write(_ out: OutputBuffer) -> Bool { preconditionFailure("Subclasses implement write.") }
    /// Whether bytes that `write` had consumed and buffered were sent since the last call.
    open func hasSentMore() -> Bool { false }
    /// Whether the peer has closed the connection. While reading is paused, the delegate is not told.
    open func hasPeerEnded() -> Bool { false }
    /// Whether the peer has closed the connection and nothing is left to read.
    open func isExhausted() -> Bool { false }
    /// Whether bytes have arrived that the delegate has not received yet.
    open func hasUnreadInput() -> Bool { false }
    /// What was wrong with the peer's TLS records or WebSocket frames, if that has ended the connection.
    open func failure() -> String? { nil }
    /// Appends the unread bytes of a connection that has ended.
    open func readRest(into buffer: OutputBuffer) {}
    open func pauseReading() {}
    open func resumeReading() {}
    /// Half-closes the connection and keeps reading.
    /// - Returns: false when the caller should close at once instead of waiting for the peer.
    open func endWriting() -> Bool { false }
    /// Closes once the bytes that `write` consumed are sent. The delegate is not called again.
    open func close() {}
}

/// Receives a transport's bytes and events on the shard's thread. The transport retains it until it is closed.
package protocol TransportDelegate: AnyObject {
    /// The bytes are valid during the call only. The delegate takes all of them, even if it has paused reading.
    func receive(_ bytes: Bytes)
    func transportWritable()
    /// The peer closed the connection, or it broke. The delegate may read the rest, and must close the transport.
    func peerEnded(_ reason: String)
    /// The connection must end without reading further. The delegate must close the transport.
    func transportClosed(_ reason: String)
    /// Whether the broker has stopped reading, so that the client's silence is not its fault.
    var isKeptWaiting: Bool { get }
}
