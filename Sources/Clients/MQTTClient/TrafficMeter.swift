import Glibc
import NIOCore

/// Tells a slow link from a silent peer. It reads the socket's counters, since TLS and WebSocket pass nothing on before a
/// record or a frame is complete. Confined to the channel's event loop.
struct TrafficMeter {
    struct Sample {
        var sent = 0
        var received = 0

        var isReceiving: Bool { received > TrafficMeter.maxPingBytes }
        var isSending: Bool { sent > TrafficMeter.maxPingBytes }
    }

    /// What pings can take between two samples, with their TLS records and WebSocket frames.
    private static let maxPingBytes = 128

    private var total = Sample()

    /// - Returns: the bytes that the peer's host has acknowledged, and that have arrived, since the last call.
    mutating func sample(_ channel: (any Channel)?) -> Sample {
        var current = total
        let counters: EventLoopFuture<TCPCounters>? = (channel as? any SocketOptionProvider)?.unsafeGetSocketOption(
            level: SocketOptionLevel(IPPROTO_TCP), name: TCPCounters.option)
        // On the channel's event loop, the future is complete. It fails once the socket is closed.
        counters?.assumeIsolated().whenSuccess { current = Sample(sent: $0.sentBytes, received: $0.receivedBytes) }
        let previous = exchange(&total, with: current)
        return Sample(sent: current.sent - previous.sent, received: current.received - previous.received)
    }
}
