import Glibc

/// For a connection to a server that may stay idle for long.
package enum TCPKeepAlive {
    /// A probe after 30 idle seconds keeps a firewall from forgetting the connection. Without an answer, it ends a minute later.
    /// The connection also works if the system refuses the options.
    package static func enable(on socket: Int32) {
        let tcp = Int32(IPPROTO_TCP)
        let options: [(level: Int32, name: Int32, value: Int32)] = [
            (tcp, TCP_KEEPIDLE, 30), (tcp, TCP_KEEPINTVL, 10), (tcp, TCP_KEEPCNT, 6), (SOL_SOCKET, SO_KEEPALIVE, 1),
        ]
        for var option in options { setsockopt(socket, option.level, option.name, &option.value, 4) }
    }
}
