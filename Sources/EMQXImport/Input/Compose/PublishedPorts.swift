import ConfigSchema

/// The ports of a Compose service that other machines can reach.
struct PublishedPorts {
    private var ranges: [ClosedRange<Int>] = []

    /// - Parameter mapping: `[address:][host ports:]container ports[/protocol]`.
    mutating func add(_ mapping: String) {
        guard !["127.", "[::1]", "::1:"].contains(where: mapping.hasPrefix) else { return }
        let ends = mapping.split(separator: ":").last?.prefix { $0 != "/" }.split(separator: "-").compactMap { Int($0) }
        if let low = ends?.min(), let high = ends?.max() { ranges.append(low...high) }
    }

    /// Whether the container's network hides an address that is open without it.
    func hides(_ address: BindAddress) -> Bool { !address.isLoopback && !ranges.contains { $0.contains(address.port) } }
}
