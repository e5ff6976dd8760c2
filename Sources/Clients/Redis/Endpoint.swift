import ConfigSchema
import Glibc

/// One address of a server's host.
struct Endpoint: Sendable, Equatable {
    let server: ServerAddress
    let family: Int32
    /// The bytes of a `sockaddr`.
    let address: [UInt8]

    /// Blocks while the host's name is looked up.
    static func all(of server: ServerAddress) throws(RedisError) -> [Endpoint] {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        hints.ai_flags = AI_NUMERICSERV
        var list: UnsafeMutablePointer<addrinfo>?
        let status = getaddrinfo(server.host, "\(server.port)", &hints, &list)
        guard status == 0, let list else {
            throw RedisError(.connection, "cannot resolve \(server.host): \(String(cString: gai_strerror(status)))")
        }
        defer { freeaddrinfo(list) }
        var found: [Endpoint] = []
        for entry in sequence(first: list.pointee, next: { $0.ai_next?.pointee }) {
            let address = Array(UnsafeRawBufferPointer(start: entry.ai_addr, count: Int(entry.ai_addrlen)))
            let endpoint = Endpoint(server: server, family: entry.ai_family, address: address)
            if !found.contains(endpoint) { found.append(endpoint) }
        }
        return found
    }
}
