import ConfigSchema
import EMQXSyntax

/// The connection keys that a database's connectors, authenticators and authorization sources share.
enum DatabaseOptions {
    /// They tune EMQX's clients, and only some versions have them.
    static let inertKeys = ["auto_reconnect", "disable_prepared_statements", "prepare_statement"]

    /// Whether an authenticator or an authorization source with these keys asks a database.
    static func isDatabase(entry fields: FieldSet) -> Bool { fields.field(named: "server") != nil }

    static func simplify(entry: inout Setting, by fields: FieldSet, type: String, _ draft: Draft) {
        simplify(connection: &entry, type: type, draft)
        HTTPOptions.simplifyOptionalTLS(&entry, draft)
        if entry.at("ssl.server_name_indication")?.text == "disable", entry.at("ssl.verify")?.text == "verify_peer" {
            draft.changes.append("The certificate must name the host. If it has another name, use that in server.")
        }
        if fields.field(named: "exact_names") != nil {
            draft.changes.append(
                "A row grants access only if the client's name matches it byte for byte. "
                    + "For the column's collation, which in EMQX may take Alice for alice, set exact_names to false.")
        }
    }

    /// - Parameter keys: of a connector, of its `parameters`, or of an entry, which has the keys of both.
    static func simplify(connection keys: inout Setting, type: String, _ draft: Draft) {
        for name in ["server", "servers"] { keys[name] = keys[name].map(addressList) }
        switch type {
        // Without the key, the user would be root.
        case "mysql" where keys["username"]?.isBlank == true:
            draft.blockers.append("Its username is empty. Name a MySQL account, and import again.")
        case "redis" where isRedisCluster(keys):
            draft.blockers.append(
                "Redis Cluster is not supported. Use a single server or Sentinel, or reach it through an HTTP service.")
        case "influxdb":
            keys["server"] = keys["server"].map(withoutScheme)
            keys["ping_with_auth"] = nil
        default: break
        }
    }

    private static func isRedisCluster(_ keys: Setting) -> Bool {
        keys["redis_type"].map { $0.text == "cluster" } ?? (keys["servers"] != nil && keys["sentinel"] == nil)
    }

    /// EMQX also takes a list, spaces around the commas, and a comma at the end.
    private static func addressList(_ value: Setting) -> Setting {
        guard value.kind != .map else { return value }
        let addresses = value.elements.flatMap { $0.text.split { $0 == "," || $0.isWhitespace } }
        return Setting(.text, text: addresses.joined(separator: ","), at: value.place)
    }

    /// EMQX ignores it: `ssl.enable` decides on TLS, and the default port is 8086 with `https://` too.
    private static func withoutScheme(_ url: Setting) -> Setting {
        var server = url
        server.text = String(server.text.trimmingPrefix("http://").trimmingPrefix("https://"))
        while server.text.hasSuffix("/") { server.text.removeLast() }
        return server
    }
}
