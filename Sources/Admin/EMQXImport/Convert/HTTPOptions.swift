import Access
import ConfigSchema
import EMQXSyntax

/// The keys that webhooks, HTTP authenticators and HTTP authorization sources share.
enum HTTPOptions {
    /// EMQX adds these to every request, and its dashboard writes them out. Sluice sets `accept` and `content-type`
    /// itself and keeps connections open.
    private static let defaultHeaders = [
        "accept": "application/json", "content-type": "application/json", "cache-control": "no-cache",
        "connection": "keep-alive", "keep-alive": "timeout=",
    ]

    /// `allowed_hosts` restricts only hosts with placeholders, which Sluice refuses.
    static let inertKeys = ["allowed_hosts"]

    /// Client TLS options without which the server is still verified.
    static let optionalKeys = ["ciphers", "depth", "partial_chain", "server_name_indication", "versions"].map {
        "ssl.\($0)"
    }

    /// Removes default headers. Of names that differ only in case, the last one stays.
    ///
    /// - Parameter inherited: the connector's headers, which a default header of the action overrides.
    static func headers(_ headers: Setting?, over inherited: Setting? = nil) -> Setting? {
        guard let written = headers, written.kind == .map else { return headers }
        let last = Dictionary(written.keys.map { ($0.lowercased(), $0) }) { $1 }
        var headers = Setting(.map, at: written.place)
        for (key, value) in written.entries where last[key.lowercased()] == key { headers[key] = value }
        let overridden = inherited?.keys.map { $0.lowercased() } ?? []
        for (key, value) in headers.entries where !overridden.contains(key.lowercased()) {
            guard let usual = defaultHeaders[key.lowercased()] else { continue }
            if value.text == usual || usual.hasSuffix("=") && value.text.hasPrefix(usual) { headers[key] = nil }
        }
        return headers
    }

    /// Removes default headers, and TLS options that do not apply to the URL.
    static func simplify(_ source: inout Setting, _ draft: Draft) {
        if let own = source["headers"] { source["headers"] = headers(own) }
        let url = source["url"] ?? source["endpoint"]
        guard url?.text.lowercased().hasPrefix("https://") == true else {
            guard url != nil else { return source["ssl"] = nil }
            return turnOffTLS(&source, remedy: "write https:// in the input's URL, and import again", draft)
        }
        source["ssl"]?["enable"] = nil
        simplifyVerification(&source, draft)
    }

    /// Prepares an authenticator or an authorization source that may ask a service or a database.
    static func simplify(_ source: inout Setting, by fields: FieldSet, of kind: ChainKind, _ draft: Draft) {
        let type = (source["backend"] ?? source["type"])?.text ?? ""
        guard !DatabaseOptions.isDatabase(entry: fields) else {
            Version4Query.check(source, isSource: kind == .authorization, draft)
            return DatabaseOptions.simplify(entry: &source, by: fields, type: type, draft)
        }
        for key in ["url", "headers", "body"] where type == "http" {
            source[key] = source[key].map { escapingPlaceholders($0, kind, draft) }
        }
        simplify(&source, draft)
    }

    /// EMQX sends a placeholder that it does not know as it is written.
    private static func escapingPlaceholders(_ value: Setting, _ kind: ChainKind, _ draft: Draft) -> Setting {
        var result = value
        for (key, member) in value.entries { result[key] = escapingPlaceholders(member, kind, draft) }
        result.text = value.text.replacing(/\$\{([A-Za-z0-9_.]+)\}/) { match in
            let name = String(match.1)
            // EMQX fills these in.
            guard !kind.takes(placeholder: name), !["cert_pem", "zone"].contains(name) else { return match.0 }
            draft.changes.append("${\(name)} is not a placeholder. It is sent literally, as in EMQX.")
            return "${$}{\(name)}"
        }
        return result
    }

    /// For a server whose `ssl.enable` decides.
    static func simplifyOptionalTLS(_ source: inout Setting, _ draft: Draft) {
        if source["ssl"]?["enable"]?.isTrue == true {
            simplifyVerification(&source, draft)
        } else {
            turnOffTLS(&source, remedy: "set ssl.enable = true in the input, and import again", draft)
        }
    }

    /// In Sluice, any key of `ssl` would turn on the TLS that EMQX does not use.
    private static func turnOffTLS(_ source: inout Setting, remedy: String, _ draft: Draft) {
        guard let options = source.take("ssl"), !options.isBlank, options.isEnabled else { return }
        source["ssl"] = .map(["enable": .flag(false)])
        draft.risks.append(.unusedTLS(remedy: remedy))
    }

    private static func simplifyVerification(_ source: inout Setting, _ draft: Draft) {
        // EMQX ignores these on a client, and its dashboard writes them out.
        for key in ["cacerts", "user_lookup_fun"] { source["ssl"]?[key] = nil }
        switch source["ssl"]?["verify"]?.text {
        case "verify_none":
            source["ssl"]?["cacertfile"] = nil
            draft.risks.append(.unverifiedServer)
        case nil:
            draft.changes.append("Sluice verifies the server's certificate. For a private CA, set ssl.cacertfile.")
        default: break
        }
    }
}
