import ConfigSchema
import MQTTClient

/// The keys of an MQTT connector that say how the broker is reached.
enum MQTTTransportFields {
    static let server = Field(
        "server",
        url(
            "a host or host:port, optionally after mqtt:// or mqtts://, or a ws:// or wss:// URL",
            hint: "credentials go into username and password", BrokerURL.init), .required, hotReload: true,
        doc: "`host`, `host:port`, or a URL with `mqtt://`, `mqtts://`, `ws://` or `wss://`."
    ).with(.plain, .destination)
    static let proxy = Field(
        "proxy",
        url(
            "a URL such as http://proxy:3128",
            hint: "only HTTP proxies are supported; percent-encode / ? and # in a password"
        ) {
            text -> Endpoint.Proxy?? in text.isEmpty ? .some(nil) : Endpoint.Proxy(url: text).map { $0 }
        }, hotReload: true, doc: "An HTTP proxy: `http://host:port`, optionally with `user:password@`."
    ).with(.url, .destination)
    private static let serverName = Field(
        "server_name_indication",
        FieldType.string.limited("auto, disable or a host name") {
            $0.isEmpty || $0.wholeMatch(of: /[A-Za-z0-9_.-]{1,253}|[0-9A-Fa-f.]*(?::[0-9A-Fa-f.]*){2,7}/) != nil
        }, default: "auto", doc: "The name that is sent and verified. `auto` is the host; `disable` sends none.")
    private static let alpn = Field(
        "alpn", .list(FieldType.nonEmptyString.limited("a name of at most 255 bytes") { $0.utf8.count <= 255 }),
        default: [], aliases: ["alpn_protocols"], doc: "The ALPN protocol names to offer."
    ).with(.plain)
    static let tls = Field(
        group: "ssl", ConnectorFields.TLS.fields(with: [serverName, alpn]), hotReload: true,
        doc: ConnectorFields.tls.doc)

    static func endpoint(_ values: ConfigValues) -> Endpoint {
        let settings = ClientTLSSettings(connector: values)
        var endpoint = values[server].endpoint(isSecure: settings.isEnabled)
        endpoint.caFile = settings.caCertificateFile
        endpoint.certificateFile = settings.certificateFile
        endpoint.keyFile = settings.keyFile
        endpoint.verifiesServer = settings.verifies
        let name = values[tls][serverName].lowercased()
        endpoint.serverName = ["", "auto", "disable"].contains(name) ? nil : name
        endpoint.sendsServerName = name != "disable"
        endpoint.applicationProtocols = values[tls][alpn]
        endpoint.proxy = values[proxy] ?? nil
        return endpoint
    }

    /// The scheme and the address. A path or a query may hold a token.
    static func shownURL(_ values: ConfigValues) -> String {
        let address = values.shown(server).replacing(/^\w+:\/\//, with: "").prefix { $0 != "/" && $0 != "?" }
        return "\(endpoint(values).scheme)://\(address)"
    }

    static func check(_ values: ConfigValues, _ context: inout ReadContext) {
        let usesTLS = endpoint(values).scheme.usesTLS
        ConnectorFields.checkVerification(values, isSecure: usesTLS, &context)
        guard !usesTLS, !values[tls][alpn].isEmpty else { return }
        context.report(
            values[tls].problem(
                .conflict, "alpn needs TLS", hint: "remove \"ssl.enable: false\", or use mqtts:// or wss://", at: alpn))
    }

    /// A password in a malformed URL cannot be recognised, so the problem quotes no text that may have one.
    private static func url<Value: Sendable>(
        _ expectation: String, hint: String, _ parse: @escaping @Sendable (String) -> Value?
    ) -> FieldType<Value> {
        FieldType(expectation) { node, context in
            guard let text = FieldType.url(.string).read(node, &context) else { return nil }
            if let value = parse(text) { return value }
            let isPlain = !text.contains { $0 == "@" || $0 == "?" }
            context.report(
                node.problem(
                    .badValue, "\(context.pathText) takes \(expectation)\(isPlain ? ", not \(node.kindInWords)" : "")",
                    hint: hint, showsSource: isPlain))
            return nil
        }.shaped(.scalar)
    }
}
