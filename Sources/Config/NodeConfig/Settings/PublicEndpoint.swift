import ConfigSchema

/// What clients see of a listener, as through a proxy. It is shown and monitored, and changes no connection.
package struct PublicEndpoint: Sendable {
    private static let schemes = ["mqtt://", "mqtts://", "ws://", "wss://"]

    package let urls: [String]
    /// A copy of the proxy's certificate. A node starts without it.
    package let certificateFile: String?

    init(_ keys: KeySection) {
        urls = keys.declare(
            "public_urls", .list(FieldType.string.limited("a URL such as mqtts://mqtt.example.com:8883", Self.isURL)),
            default: [], emqx: .absent,
            doc: "Where clients connect, as through a proxy. The dashboard and `sluice ctl listeners` show them.")
        certificateFile = keys.declare(
            "public_certfile", .nonEmptyString, emqx: .absent,
            doc: "PEM: a copy, without the key, of the certificate that a proxy presents to clients. "
                + "The node shows its expiry, and raises the alarms for it.")
    }

    /// A scheme of MQTT, a host, a port, and perhaps a path.
    @Sendable private static func isURL(_ text: String) -> Bool {
        guard let scheme = schemes.first(where: text.hasPrefix), text.utf8.count <= 1024,
            text.utf8.allSatisfy({ (0x21...0x7E).contains($0) })
        else { return false }
        let authority = text.dropFirst(scheme.count).prefix { $0 != "/" }
        guard let colon = authority.lastIndex(of: ":"), let port = UInt16(authority[colon...].dropFirst()) else {
            return false
        }
        let host = authority[..<colon]
        return port > 0 && !host.isEmpty && host.allSatisfy { $0.isLetter || $0.isNumber || "-_.:[]".contains($0) }
    }
}
