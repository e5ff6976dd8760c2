/// The nearest thing that Sluice has, for the report.
enum Alternatives {
    private static let rates = "Use a listener's max_conn_rate, messages_rate and bytes_rate."
    private static let hooks = "Use HTTP authentication and authorization, and rules on $events/…."
    private static let certificates = "Use TLS client certificates, with the authenticator client_certificate."

    private static let roots = [
        "exhook": hooks, "plugins": hooks,
        "psk_authentication": certificates,
        "gateway": "Sluice speaks only MQTT. Run a protocol adapter as an MQTT client.",
        "opentelemetry": "Read metrics from prometheus.listen.",
        "slow_subs": "Watch client queues with `sluice ctl clients list`.",
        "broker": "Sluice has one strategy for all shared subscriptions, mqtt.shared_subscription_strategy.",
        "rules": "EMQX reads rules from rule_engine.rules; move them there and import again.",
    ]

    private static let keys = [
        "access_rules": "Filter addresses in a firewall, or with `sluice ctl banned add`.",
        "ssl_options.enable_crl_check": "Use ssl_options.crlfile.",
        "ssl_options.ciphers":
            "Sluice uses OpenSSL's default ciphers; to accept them, remove the key and import again.",
        "ssl_options.managed_certs": "Name the bundle's files in ssl_options.certfile and keyfile, and import again.",
        "ignore_backend_failures": "A source that fails denies the request.",
        "ssl.password": "Use a key without a password.",
        "max_conn_burst": rates, "messages_burst": rates, "bytes_burst": rates,
        "clientid_override": "Use mqtt.use_username_as_clientid or mqtt.peer_cert_as_clientid.",
    ]

    static func knows(root name: String) -> Bool { roots[name] != nil }

    static func forRoot(_ name: String) -> String {
        roots[name] ?? "Sluice has no such setting; `sluice config reference` lists its keys."
    }

    static func forKey(_ path: String) -> String? { keys[path] }

    static func forSink(type: String) -> String {
        "Sluice has no integration of the type \(type). "
            + "Use an http action to send rows to a service that writes them, or use a file action."
    }

    static func forSchema(type: String) -> String {
        "Sluice has no schemas of the type \"\(type)\". Use protobuf or JSON Schema, or decode payloads in a webhook's receiver."
    }

    static func forArchiveMember(_ name: String) -> String {
        let tables = [
            ("scram", "Add users with `sluice ctl users add`."), ("retain", "Publish retained messages again."),
        ]
        guard name.hasPrefix("mnesia/") else {
            return "Only the archive's cluster.hocon and its tables of access control are read."
        }
        return "This table is not read." + (tables.first { name.contains($0.0) }.map { " \($0.1)" } ?? "")
    }
}
