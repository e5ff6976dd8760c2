package import ConfigSchema

/// Reads X-Forwarded-For.
package enum ForwardedFor {
    /// The client: the last entry that no trusted proxy has written about another one. Each proxy appends whom it was
    /// connected to, so what stands in front of an address that isn't trusted may be anybody's invention.
    ///
    /// - Parameter peer: who is connected; its own entry counts only when it is trusted.
    /// - Returns: nil when the header says nothing that counts.
    package static func client(
        _ entries: [String], peer: NetworkAddress, isTrusted: (NetworkAddress) -> Bool
    ) -> (address: NetworkAddress, port: UInt16?)? {
        guard isTrusted(peer) else { return nil }
        var found: (address: NetworkAddress, port: UInt16?)?
        for entry in entries.reversed() {
            guard let next = parse(entry) else { return found }
            found = next
            if !isTrusted(next.address) { return found }
        }
        return found
    }

    /// `1.2.3.4`, `1.2.3.4:567`, `2001:db8::1`, `[2001:db8::1]`, `[2001:db8::1]:567`.
    private static func parse(_ text: String) -> (address: NetworkAddress, port: UInt16?)? {
        if let address = NetworkAddress(text) { return (address, nil) }
        if text.hasPrefix("["), let end = text.firstIndex(of: "]") {
            let rest = text[text.index(after: end)...]
            guard let address = NetworkAddress(String(text[..<end].dropFirst())) else { return nil }
            if rest.isEmpty { return (address, nil) }
            guard rest.first == ":", let port = UInt16(rest.dropFirst()) else { return nil }
            return (address, port)
        }
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, let address = NetworkAddress(String(parts[0])), let port = UInt16(parts[1]) else {
            return nil
        }
        return (address, port)
    }
}
