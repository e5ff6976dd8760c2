import EMQXSyntax

/// The keys that webhooks, HTTP authenticators and HTTP authorization sources share.
enum HTTPOptions {
    /// EMQX adds these to every request, and its dashboard writes them out. Sluice sets `accept` and `content-type`
    /// itself and keeps connections open.
    private static let defaultHeaders = [
        "accept": "application/json", "content-type": "application/json", "cache-control": "no-cache",
        "connection": "keep-alive", "keep-alive": "timeout=",
    ]

    /// Client TLS options without which the server is still verified.
    static let optionalKeys = ["ciphers", "depth", "partial_chain", "server_name_indication", "versions"].map {
        "ssl.\($0)"
    }

    /// - Parameter inherited: the connector's headers, which a default header of the action overrides.
    static func headers(_ headers: Setting?, over inherited: Setting? = nil) -> Setting? {
        guard var headers, headers.kind == .map else { return headers }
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
        guard url?.text.lowercased().hasPrefix("https://") == true else { return source["ssl"] = nil }
        source["ssl"]?["enable"] = nil
        switch source["ssl"]?["verify"]?.text {
        case "verify_none": source["ssl"]?["cacertfile"] = nil
        case nil:
            draft.changes.append("Sluice verifies the server's certificate. For a private CA, set ssl.cacertfile.")
        default: break
        }
    }
}
