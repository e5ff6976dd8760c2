import ConfigSchema
import Glibc

/// Tries the addresses of a stopped node. It binds without listening, so it connects to nothing, accepts nobody, and does
/// not keep a node from starting meanwhile.
enum AddressProbe {
    /// - Parameter addresses: by configuration key. Unix sockets are left out, since binding creates a file.
    static func blocked(among addresses: [String: String], for service: SystemdUnit?) -> [Evidence.BlockedAddress] {
        let firstPort = service?.mayBindPrivilegedPorts == false ? firstUnprivilegedPort : 0
        return addresses.sorted { $0.key < $1.key }.compactMap { key, text in
            guard let address = BindAddress(text), address.path == nil else { return nil }
            let cause = address.port > 0 && address.port < firstPort ? .forbidden : obstacle(to: address)
            return cause.map { .init(key: key, address: text, cause: $0) }
        }
    }

    private static var firstUnprivilegedPort: Int {
        let bytes = FileReading.bytes(ofFile: "/proc/sys/net/ipv4/ip_unprivileged_port_start") ?? []
        return Int(String(decoding: bytes.dropLast(), as: UTF8.self)) ?? 1024
    }

    private static func obstacle(to address: BindAddress) -> Evidence.BlockedAddress.Cause? {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(address.host, "\(address.port)", &hints, &list) == 0, let first = list?.pointee else {
            return .unavailable
        }
        defer { freeaddrinfo(list) }
        let descriptor = socket(first.ai_family, first.ai_socktype, 0)
        guard descriptor >= 0 else { return .unavailable }
        defer { close(descriptor) }
        var yes: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
        guard bind(descriptor, first.ai_addr, first.ai_addrlen) != 0 else { return nil }
        return errno == EADDRINUSE ? .inUse : errno == EACCES ? .privileged : .unavailable
    }
}
