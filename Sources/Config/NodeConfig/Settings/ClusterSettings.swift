package import ConfigSchema

/// How a node finds others and is found. [EMQX configuration: cluster]
package struct ClusterSettings: Sendable {
    package enum Discovery: String, Sendable, CaseIterable {
        case manual, singleton
        case fromList = "static"
        case dns
    }

    package enum RecordType: String, Sendable, CaseIterable { case a, aaaa, srv }

    /// Where the links' certificates come from, when not from the nodes themselves.
    package struct TLS: Sendable {
        package var authorityFile: String
        package var certificateFile: String
        package var keyFile: String
    }

    package var name: String
    package var discovery: Discovery
    /// Nil: where ``bind(nodeName:)`` says.
    package var listen: BindAddress?
    /// Nil: the host of the node's name.
    package var advertise: String?
    package var seeds: [String]
    package var dnsName: String
    package var recordType: RecordType
    /// Numeric; nil for the system's.
    package var dnsServer: BindAddress?
    /// Infinite for never.
    package var autoclean: Limit<Duration>
    /// Of entries in the replicated log.
    package var snapshotAfter: ByteSize
    package var commitWindow: Duration
    package var failureTimeout: Duration
    /// Nil for the highest that this version can.
    package var featureLevel: Int?
    /// Nil for the strategy's default.
    package var expectedCores: Int?
    package var closesListeners: Bool
    package var tls: TLS?
    /// Whether the configuration says anything about the cluster.
    package var isConfigured: Bool

    init(_ keys: KeySection, isConfigured: Bool) {
        self.isConfigured = isConfigured
        name = keys.declare(
            "name", .nonEmptyString, default: "sluicecl",
            doc: "Nodes join only a cluster of this name. [EMQX: emqxcl by default]")
        discovery = keys.declare(
            "discovery_strategy", FieldType<Discovery>.choice, default: .manual,
            doc:
                "How a standalone node finds others: `manual` and `singleton` (only by `sluice ctl cluster join`), "
                + "`static` (a list), `dns` (the addresses of a name).")
        listen = keys.declare(
            "listen", .bindAddress, emqx: .absent,
            doc:
                "The address for links from other nodes. By default the host of `node.name` (all addresses if that is a DNS name), and port 5370 "
                + "plus the number at the end of the name's first part: 5371 for `n1@…`.")
        advertise = keys.declare(
            "advertise", .nonEmptyString, emqx: .absent,
            doc:
                "The `host:port` at which other nodes reach this node, if it is not the host of `node.name` with the port of `listen`."
        )
        expectedCores = keys.declare(
            "expected_cores", .int(1...64), emqx: .absent,
            doc:
                "With discovery, how many core nodes with empty data directories must see each other before they create a cluster. "
                + "Until then they accept no clients. By default all of `static.seeds` must respond, and `dns` creates no cluster."
        )
        closesListeners = keys.declare(
            "close_listeners", .bool, default: false, emqx: .absent,
            doc:
                "Closes the MQTT listeners while the node is drained, was removed from its cluster, is cut off from it, "
                + "or has not found it yet. Set it behind a load balancer without health checks, such as nginx.")
        autoclean = keys.declare(
            "autoclean", .durationOr("disabled"), default: .at(.seconds(24 * 3600)),
            doc:
                "A replicant that is down for this long is removed from the cluster; one that shuts down cleanly leaves at once. A core node is never removed, because its vote counts."
        )
        snapshotAfter = keys.declare(
            "snapshot_after", .byteSize(.kilobytes(4)...(.megabytes(256))), default: .megabytes(8), emqx: .absent,
            doc:
                "After this many bytes of changes, a snapshot replaces them in the Raft log, unless the snapshot is larger. Four times as much, "
                + "up to 32MB, is kept for nodes that restart; a node that is further behind receives the snapshot.")
        commitWindow = keys.declare(
            "commit_window", .duration(.zero ... .milliseconds(100)), default: .milliseconds(3), emqx: .absent,
            doc:
                "Under steady load, messages that arrive within this window share one replicated commit, which saves CPU time. "
                + "An acknowledgement is delayed by up to two windows. Rounded down to milliseconds; `0` commits at once."
        )
        failureTimeout = keys.declare(
            "failure_timeout", .duration(.seconds(3) ... .seconds(30)), default: .seconds(3), emqx: .absent,
            doc:
                "A node that is silent for this long is declared down. The timeouts of elections, stalled disks and senders grow in proportion. "
                + "Raise it on all nodes if machines pause or disks are slow; a failover then takes longer."
        )
        featureLevel = keys.declare(
            "feature_level", .int(1...Int(Int32.max)), emqx: .absent,
            doc:
                "Holds this node, and so the cluster, at an older feature level. "
                + "The default is this version's level; `sluice ctl cluster status --json` shows the cluster's, which never decreases. "
                + "A value below 9 counts as 9 and logs a warning."
        )

        let list = keys.group("static", doc: "For `discovery_strategy: static`.")
        let texts: [String] = list.declare(
            "seeds", .list(.nonEmptyString), default: [],
            doc: "Nodes, as `name@host` or `name@host:port`; a list or a comma-separated string.")
        seeds = texts.flatMap { text in text.split { $0 == "," || $0 == " " }.map(String.init) }

        let dns = keys.group("dns", doc: "For `discovery_strategy: dns`.")
        dnsName = dns.declare("name", .nonEmptyString, default: "localhost", doc: "The DNS name of the nodes.")
        recordType = dns.declare(
            "record_type", FieldType<RecordType>.choice, default: .a,
            doc: "`a` and `aaaa`: addresses, with the port of this node's `listen`; `srv`: hosts and ports.")
        dnsServer = dns.declare(
            "server",
            FieldType<BindAddress>.scalar(
                "an IPv4 address such as 127.0.0.1 or 127.0.0.1:8600", show: { "\($0)" }
            ) { text, _ in
                guard let address = BindAddress(text.contains(":") ? text : text + ":53"), address.path == nil,
                    (1...65_535).contains(address.port), NetworkAddress(address.host)?.isV4 ?? false,
                    !address.isIPv6
                else { return nil }
                return address
            }, emqx: .absent, doc: "Used instead of the system's name servers.")

        tls = Self.declareTLS(
            keys.group(
                "tls",
                doc:
                    "Your own certificate authority for the links between nodes, in addition to the cookie. Without it, each node generates a self-signed certificate."
            ))
        keys.accept(UnsupportedField("autoheal", accepts: "true"), UnsupportedField("proto_dist", accepts: "inet_tcp"))
        for name in ["etcd", "k8s", "core_nodes", "links"] { keys.accept(UnsupportedField(name)) }
    }

    /// All three files or none.
    private static func declareTLS(_ keys: KeySection) -> TLS? {
        let ca = Field("cacertfile", .nonEmptyString, doc: "PEM: the CA that signs the nodes' certificates.")
        let certificate = Field(
            "certfile", .nonEmptyString, doc: "PEM: this node's certificate and its chain, for client and server.")
        let key = Field("keyfile", .nonEmptyString, doc: "PEM: its private key.")
        keys.check { values, context in
            let fields = [ca, certificate, key]
            guard let given = fields.first(where: { values.isSet($0) }) else { return }
            for field in fields where !values.isSet(field) {
                context.report(
                    values.problem(
                        .missingKey,
                        "cluster.tls also needs \"\(field.name)\": set cacertfile, certfile and keyfile together",
                        at: given))
            }
        }
        let (authorityFile, certificateFile, keyFile) = (
            keys.file(ca, emqx: .absent), keys.file(certificate, emqx: .absent), keys.file(key, emqx: .absent)
        )
        guard let authorityFile, let certificateFile, let keyFile else { return nil }
        return TLS(authorityFile: authorityFile, certificateFile: certificateFile, keyFile: keyFile)
    }

    /// Where the node of that name waits for others.
    package func bind(nodeName: String) -> BindAddress {
        if let listen { return listen }
        let parts = nodeName.split(separator: "@", maxSplits: 1)
        let host = parts.count == 2 ? String(parts[1]) : ""
        return BindAddress(
            host: NetworkAddress(host) == nil ? BindAddress.everywhere : host, port: Self.port(nodeName: nodeName))
    }

    /// 5370 and the number at the end of the part before the `@`. [EMQX: rpc ports]
    package static func port(nodeName: String) -> Int {
        let head = nodeName.split(separator: "@", omittingEmptySubsequences: false).first ?? ""
        let digits = String(head.reversed().prefix { $0.isASCII && $0.isNumber }.reversed())
        let port = 5370 + (Int(digits) ?? 0)
        return port <= 65_535 ? port : 5370
    }

    /// By which others reach that node: `host:port`.
    package func address(nodeName: String) -> String {
        if let advertise { return advertise }
        let host = nodeName.split(separator: "@", maxSplits: 1).last.map(String.init) ?? nodeName
        let port = bind(nodeName: nodeName).port
        return host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}
