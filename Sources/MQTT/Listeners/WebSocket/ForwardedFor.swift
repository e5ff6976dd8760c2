package import ConfigSchema

/// Reads X-Forwarded-For and its relatives.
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

    /// Whether a header of a proxy names a hop that is not a loopback address. Such a claim only ever takes rights away, so
    /// it counts whoever has written it, and so does an entry that cannot be read, such as `unknown`.
    /// - Parameter values: returns the comma-separated values of a header.
    package static func namesRemoteHop(addressHeader: String, values: (String) -> [Substring]) -> Bool {
        // An element of `Forwarded` is a list of pairs, such as `for="[::1]:80";proto=https`. [RFC 7239 §4]
        let pairs = values("forwarded").flatMap { $0.lowercased().split { $0 == ";" || $0 == " " } }
        let standard: [String] = pairs.filter { $0.hasPrefix("for=") }.map { String($0.dropFirst(4)) }
        let others: [String] = [addressHeader, "x-forwarded-for", "x-real-ip"].flatMap(values).map { String($0) }
        return (standard + others).contains { hop in parse(hop.filter { $0 != "\"" })?.address.isLoopback != true }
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
