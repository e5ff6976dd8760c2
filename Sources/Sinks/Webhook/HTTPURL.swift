import Buffers
import ConfigSchema

/// An absolute `http` or `https` URL, taken apart.
package struct HTTPURL: Sendable, Hashable, CustomStringConvertible {
    package var isSecure: Bool
    /// With the port when one was written, with brackets for IPv6.
    package var authority: String
    /// Empty or beginning with `/`; may hold a query.
    package var path: String

    package var origin: String { "\(isSecure ? "https" : "http")://\(authority)" }
    package var description: String { origin + path }

    /// Nil unless it has a scheme and a host, and neither credentials nor a fragment.
    package init?(_ text: String) {
        let lower = text.lowercased()
        isSecure = lower.hasPrefix("https://")
        guard isSecure || lower.hasPrefix("http://") else { return nil }
        let rest = text.dropFirst(isSecure ? 8 : 7)
        let end = rest.firstIndex { $0 == "/" || $0 == "?" || $0 == "#" } ?? rest.endIndex
        authority = String(rest[..<end])
        path = String(rest[end...])
        if path.hasPrefix("?") { path = "/" + path }
        guard !path.hasSubstring("#"), Self.isAuthority(authority) else { return nil }
    }

    private static func isAuthority(_ text: String) -> Bool {
        guard !text.isEmpty, !text.hasSubstring("@"), !text.hasSubstring("${"),
            text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F })
        else { return false }
        let host: Substring
        var port: Substring = "0"
        if text.hasPrefix("[") {
            guard let close = text.firstIndex(of: "]") else { return false }
            host = text[...close]
            let tail = text[text.index(after: close)...]
            guard tail.isEmpty || tail.hasPrefix(":") else { return false }
            if !tail.isEmpty { port = tail.dropFirst() }
        } else {
            let colon = text.firstIndex(of: ":") ?? text.endIndex
            host = text[..<colon]
            if colon < text.endIndex { port = text[text.index(after: colon)...] }
        }
        return !host.isEmpty && (Int(port).map { (0...65535).contains($0) } ?? false)
    }
}

extension FieldType where Value == HTTPURL {
    static var httpURL: FieldType {
        .scalar(
            "a URL such as https://host:8443/base, without credentials (they go in auth) or placeholders in its host"
        ) { text, _ in
            HTTPURL(text)
        }
    }
}
