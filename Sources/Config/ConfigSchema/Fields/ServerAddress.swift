import Glibc

/// A server's host and port.
package struct ServerAddress: Sendable, Hashable, CustomStringConvertible {
    /// Without brackets.
    package let host: String
    package let port: Int

    /// `db`, `db:5433` or `[::1]:5433`.
    package init?(_ text: String, defaultPort: Int) {
        guard !text.contains(where: { $0 == "," || $0 == "/" || $0 == "@" || $0.isWhitespace }) else { return nil }
        let hasPort = text.contains(":") && !text.hasSuffix("]")
        guard !text.isEmpty, !text.hasPrefix(":"), let address = BindAddress(hasPort ? text : "\(text):\(defaultPort)"),
            address.path == nil, address.port != 0
        else { return nil }
        (host, port) = (address.host, address.port)
    }

    /// Reads addresses that are separated by commas. Returns nil if one of them is invalid.
    package static func list(_ text: String, defaultPort: Int) -> [ServerAddress]? {
        let parts = text.split(separator: #/\s*,\s*/#, omittingEmptySubsequences: false)
        let hosts = parts.compactMap { ServerAddress(String($0), defaultPort: defaultPort) }
        return hosts.count == parts.count ? hosts : nil
    }

    /// Looks up the host's IP addresses, of which it returns at least one. The call blocks.
    /// - Parameter failure: makes the error from a message.
    package func resolve<Failure>(failure: (String) -> Failure) throws(Failure) -> [String] {
        func check(_ status: Int32) throws(Failure) {
            if status != 0 { throw failure("cannot resolve \(host): \(String(cString: gai_strerror(status)))") }
        }
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        try check(getaddrinfo(host, nil, &hints, &list))
        defer { freeaddrinfo(list) }
        var found: [String] = []
        var next = list
        while let entry = next?.pointee {
            var text = [UInt8](repeating: 0, count: Int(NI_MAXHOST))
            try check(
                getnameinfo(entry.ai_addr, entry.ai_addrlen, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST))
            let address = String(decoding: text.prefix { $0 != 0 }, as: UTF8.self)
            if !found.contains(address) { found.append(address) }
            next = entry.ai_next
        }
        return found
    }

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

extension FieldType where Value == String {
    /// Accepts server addresses in a list or separated by commas. The value has the second form.
    package static func hosts(_ expectation: String, defaultPort: Int) -> FieldType {
        let line = scalar(expectation) { text, _ in
            ServerAddress.list(text, defaultPort: defaultPort) == nil ? nil : text
        }
        let lines = FieldType<[String]>.list(line).limited("at least one host") { !$0.isEmpty }
        return FieldType(line.expectation) { node, context in lines.read(node, &context)?.joined(separator: ",") }
            .shaped(lines.shape)
    }
}
