/// Tells which configuration keys decide who may connect or what clients may do.
///
/// It goes by words instead of the schema, because it has to recognize keys that Sluice lacks: those of other backends,
/// of EMQX 4, and misspelled ones.
enum AccessKeys {
    private static let roots = ["auth", "authn", "authz", "acl", "allow_anonymous", "flapping_detect", "exhook"]
    private static let rootPrefixes = ["authent", "authori", "acl_", "psk_"]
    /// Parts of key names in listeners, zones and `mqtt`.
    private static let words = [
        "auth", "acl", "access", "anonymous", "mountpoint", "origin", "cert", "verify", "crl", "ssl_options",
        "as_clientid", "clientid_override", "trusted", "client_attrs",
    ]
    /// The keys of `ssl_options` that have no say in which clients are accepted.
    private static let tlsTuning = [
        "ciphers", "client_renegotiation", "handshake_timeout", "honor_cipher_order", "ocsp", "reuse_sessions",
    ]

    static func contains(_ path: [String]) -> Bool {
        let path = path.map { $0.lowercased() }
        guard let root = path.first else { return false }
        switch root {
        // A QUIC listener is never opened.
        case "listeners", "listener": return path.dropFirst().first != "quic" && contains(below: path.dropFirst(3))
        case "zones", "zone": return contains(below: path.dropFirst(2))
        case "mqtt": return contains(below: path.dropFirst())
        default: return roots.contains(root) || rootPrefixes.contains { root.hasPrefix($0) }
        }
    }

    /// Whether a value that cannot be parsed seems to set such a key.
    static func areMentioned(in text: String) -> Bool {
        let text = text.lowercased()
        return words.contains { text.contains($0) }
    }

    private static func contains(below keys: ArraySlice<String>) -> Bool {
        !keys.contains { tlsTuning.contains($0) } && keys.contains { areMentioned(in: $0) }
    }
}
