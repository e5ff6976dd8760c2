package import Mesh

/// Where a node is: `name@host`, `name@host:port` or `host:port`; without a port, that of the name's number.
package struct ClusterAddress: Sendable, Equatable {
    package let name: String?
    package let host: String
    package let port: Int

    package init?(_ text: String) {
        let parts = text.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
        var rest = String(parts.last ?? "")
        let prefix = parts.count == 2 ? String(parts[0]) : nil
        guard !rest.isEmpty, prefix?.isEmpty != true else { return nil }
        var port: Int?
        if rest.hasPrefix("[") {
            guard let end = rest.firstIndex(of: "]") else { return nil }
            let tail = rest[rest.index(after: end)...]
            guard tail.isEmpty || tail.hasPrefix(":") else { return nil }
            if tail.hasPrefix(":") {
                guard let number = Int(tail.dropFirst()) else { return nil }
                port = number
            }
            rest = String(rest[rest.index(after: rest.startIndex)..<end])
        } else if let colon = rest.lastIndex(of: ":"), rest.firstIndex(of: ":") == colon {
            guard let number = Int(rest[rest.index(after: colon)...]) else { return nil }
            port = number
            rest = String(rest[..<colon])
        }
        guard !rest.isEmpty, port.map({ (1...65_535).contains($0) }) ?? true else { return nil }
        host = rest
        name = prefix.map { "\($0)@\(rest)" }
        self.port = port ?? Self.defaultPort(nodeName: prefix ?? "")
    }

    /// Where a node may be, of places that somebody has written down: one that moves keeps its name, which tells where it was once.
    /// - Parameter own: where this node is itself.
    package static func places(of name: String, in all: [ClusterAddress], except own: String) -> [MeshAddress] {
        func head(_ name: String) -> Substring { name.prefix { $0 != "@" } }
        let isNamed = all.contains { $0.name == name }
        return all.filter { place in
            guard place.text != own, let other = place.name else { return place.text != own }
            return other == name || !isNamed && head(other) == head(name)
        }.map { MeshAddress(host: $0.host, port: $0.port) }
    }

    /// 5370 and the number at the end of the part before the `@`. [EMQX: rpc ports]
    package static func defaultPort(nodeName: String) -> Int {
        let head = nodeName.split(separator: "@", omittingEmptySubsequences: false).first ?? ""
        let digits = String(head.reversed().prefix { $0.isASCII && $0.isNumber }.reversed())
        let port = 5370 + (Int(digits) ?? 0)
        return port <= 65_535 ? port : 5370
    }

    package var text: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}
