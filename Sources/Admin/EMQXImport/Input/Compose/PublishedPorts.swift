import ConfigSchema

/// The ports of a Compose service that other machines can reach.
struct PublishedPorts {
    /// `host` is nil for ports that are published on all addresses.
    private var mappings: [(ports: ClosedRange<Int>, host: String?)] = []
    private var loopbackPorts: [ClosedRange<Int>] = []

    /// - Parameter mapping: `[address:][host ports:]container ports[/protocol]`.
    mutating func add(_ mapping: String) {
        let ends = mapping.split(separator: ":").last?.prefix { $0 != "/" }.split(separator: "-").compactMap { Int($0) }
        guard let low = ends?.min(), let high = ends?.max() else { return }
        if ["127.", "[::1]", "::1:"].contains(where: mapping.hasPrefix) { return loopbackPorts.append(low...high) }
        let written = mapping.prefixMatch(of: /([0-9]+\.[0-9.]+):|\[([0-9A-Fa-f:]+)\]:/).flatMap { $0.1 ?? $0.2 }
        mappings.append((low...high, written == "0.0.0.0" || written == "::" ? nil : written.map(String.init)))
    }

    func publishesOnLoopback(_ port: Int) -> Bool { loopbackPorts.contains { $0.contains(port) } }

    /// Whether the container's network hides an address that is open without it.
    func hides(_ address: BindAddress) -> Bool {
        !address.isLoopback && !mappings.contains { $0.ports.contains(address.port) }
    }

    /// The address to bind so that a port is no more reachable than in Compose; nil if it is published on all.
    func onlyHost(of port: Int) -> String? {
        let hosts = mappings.filter { $0.ports.contains(port) }.map(\.host)
        return hosts.contains(nil) ? nil : hosts.first ?? "127.0.0.1"
    }
}
