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

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}
