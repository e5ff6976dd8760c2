import Glibc

/// Linux's `struct tcp_info` up to `tcpi_bytes_received`, which glibc's declaration lacks.
package struct TCPCounters: BitwiseCopyable, Sendable {
    /// For `getsockopt`, at the level `IPPROTO_TCP`.
    static let option = TCP_INFO

    private var words = SIMD16<UInt64>()
    private var received: UInt64 = 0

    /// The bytes that the peer's host has acknowledged.
    package var sentBytes: Int { Int(truncatingIfNeeded: words[15]) }
    package var receivedBytes: Int { Int(truncatingIfNeeded: received) }

    /// Nil unless it is a TCP socket.
    package init?(_ descriptor: Int32) {
        var length = socklen_t(MemoryLayout<Self>.size)
        guard getsockopt(descriptor, Int32(IPPROTO_TCP), Self.option, &self, &length) == 0 else { return nil }
    }
}
