import Glibc

/// Where a listener waits.
package struct BindAddress: Sendable, Hashable, CustomStringConvertible {
    /// An address without brackets; ``everywhere`` when only a port was given.
    package var host: String
    /// 0 lets the system choose.
    package var port: Int
    /// Of a unix socket, which has neither host nor port; nil for TCP.
    package var path: String?

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// - Parameter path: absolute, and no longer than the system's addresses are.
    package init?(path: String) {
        guard path.hasPrefix("/"), (2...107).contains(path.utf8.count), !path.utf8.contains(0) else { return nil }
        self.init(host: "", port: 0)
        self.path = path
    }

    /// All addresses of this machine: `::`, which has those of IPv4 as well, or `0.0.0.0` where the system knows no IPv6 or keeps the two apart.
    package static let everywhere: String = {
        let probe = socket(AF_INET6, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard probe >= 0 else { return "0.0.0.0" }
        defer { close(probe) }
        var isApart: Int32 = 1
        var length = socklen_t(MemoryLayout<Int32>.size)
        let isKnown = getsockopt(probe, Int32(IPPROTO_IPV6), IPV6_V6ONLY, &isApart, &length) == 0
        return isKnown && isApart == 0 ? "::" : "0.0.0.0"
    }()

    package var isIPv6: Bool { host.contains(":") }

    /// All addresses of this machine, or all of IPv4.
    package var isEverywhere: Bool { path == nil && (host == "::" || host == "0.0.0.0") }

    /// Whether only one of them can be listened at.
    package func overlaps(_ other: BindAddress) -> Bool {
        guard path == nil, other.path == nil else { return path == other.path }
        guard port == other.port, port != 0 else { return false }
        return host == other.host || host == "::" || other.host == "::"
            || (isEverywhere || other.isEverywhere) && !isIPv6 && !other.isIPv6
    }

    /// Only this machine reaches it.
    package var isLoopback: Bool {
        path != nil || host == "::1" || host == "localhost" || host.hasPrefix("127.")
    }

    package var description: String {
        if let path { return "unix:\(path)" }
        return isIPv6 ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    /// `1883`, `:1883`, `127.0.0.1:1883`, `[::1]:1883`, `unix:/run/sluice.sock`; nil for anything else.
    package init?(_ text: String) {
        if text.hasPrefix("unix:") {
            self.init(path: String(text.dropFirst(5)))
            return
        }
        let host: Substring
        let port: Substring
        if text.hasPrefix("[") {
            guard let close = text.firstIndex(of: "]"), text[text.index(after: close)...].hasPrefix(":") else {
                return nil
            }
            host = text[text.index(after: text.startIndex)..<close]
            port = text[text.index(close, offsetBy: 2)...]
            guard host.contains(":"), host.allSatisfy({ $0.isHexDigit || ":.%".contains($0) }) else { return nil }
        } else if let colon = text.lastIndex(of: ":") {
            host = text[..<colon]
            port = text[text.index(after: colon)...]
            guard !host.contains(":"),
                host.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-._".contains($0)) })
            else { return nil }
        } else {
            host = ""
            port = Substring(text)
        }
        guard !port.isEmpty, port.allSatisfy({ $0.isASCII && $0.isNumber }), let number = Int(port), number <= 65535
        else { return nil }
        self.init(host: host.isEmpty ? Self.everywhere : String(host), port: number)
    }
}

extension FieldType where Value == BindAddress {
    package static var bindAddress: FieldType {
        .scalar("a port or an address such as 1883, \"127.0.0.1:1883\", \"[::1]:1883\" or \"unix:/run/sluice.sock\"") {
            text, _ in
            BindAddress(text)
        }
    }
}
