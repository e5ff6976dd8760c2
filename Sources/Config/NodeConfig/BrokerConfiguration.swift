package import Access
package import ConfigSchema

/// A node's configuration as plain values. Each key is declared in the initializer of the type that holds it: see
/// ``KeySection``. [EMQX configuration]
package struct BrokerConfiguration: Sendable {
    package var node: NodeSettings
    package var cluster: ClusterSettings
    package var listeners: [ListenerOptions]
    package var mqtt: MQTTZone
    package var sysTopics: SysTopicSettings
    package var alarm: AlarmOptions
    package var durability: DurabilityMode
    package var queues: QueueSettings
    package var rules: RuleFileSettings
    package var log: LogSettings
    /// How long queued work may go on after SIGTERM.
    package var drainTimeout: Duration
    /// Nil: no health endpoint.
    package var healthListen: BindAddress?
    /// Nil: no metrics endpoint of its own.
    package var prometheusListen: BindAddress?
    /// Whether the metrics need a credential on the API's port.
    package var prometheusNeedsKey: Bool
    package var api: APISettings
    package var access: AccessSettings
    /// The part that is set for all nodes of the cluster.
    package var shared = SharedSettings()
    /// Whether the file begins with ``setupMark``.
    package var isFromInit = false
    /// Every key with its value and origin, without secrets.
    package let report: ConfigReport
    /// A closure, so that printing a configuration does not print the secrets among its raw values.
    private let values: @Sendable () -> ConfigValues

    /// Whether the node waits for others: a configuration without a cluster has no port for them.
    package var isClustered: Bool { cluster.isConfigured || node.role == .replicant || rules.source == .cluster }

    /// How `sluice init` begins a configuration file.
    package static let setupMark = "# Written by sluice init"

    /// Every key at its default, and no listener.
    package static let defaults = BrokerConfiguration(KeySection(), catalogue: .builtIn)

    /// Every key.
    static func fields(_ catalogue: AccessCatalogue) -> FieldSet {
        KeySection.fields("the configuration") { BrokerConfiguration($0, catalogue: catalogue) }
    }

    init(_ keys: KeySection, catalogue: AccessCatalogue) {
        let values = keys.values ?? .defaults
        self.values = { values }
        report = ConfigReport(values)
        node = NodeSettings(keys.group("node", doc: "This node."))
        cluster = ClusterSettings(
            keys.group(
                "cluster",
                doc: "Cluster membership. A node that sets any of these keys accepts other nodes."),
            isConfigured: keys.isSet("cluster"))
        listeners = ListenerOptions.all(keys.group("listeners", doc: "Where clients connect."), catalogue: catalogue)
        mqtt = MQTTZone(root: keys, catalogue: catalogue)
        let system = keys.group("sys_topics", doc: "The `$SYS` topics.")
        sysTopics = SysTopicSettings(system)
        mqtt.topics.events = SystemEventOptions(
            system.group("sys_event_messages", doc: "Which events are published on `$SYS/brokers/<node>/clients/…`."))
        alarm = AlarmOptions(keys.group("alarm", doc: "Alarm actions and history."))
        durability = keys.declare(
            "durability", FieldType<DurabilityMode>.choice, default: .fsync, emqx: .other("durable_sessions.enable"),
            doc:
                "When a message is acknowledged: `fsync` (synced to the disk), `process` (written to the kernel, and "
                + "synced within a second: a power loss takes that second), `none` (memory only: a restart loses all "
                + "sessions, their queues, retained and delayed messages). Several core nodes always sync the session log."
        )
        queues = QueueSettings(
            keys.group("queues", doc: "The budget that the queues of actions and persistent sessions share."))
        rules = RuleFileSettings(root: keys)
        log = LogSettings(keys.group("log", doc: "Log output."))

        let shutdown = keys.group("shutdown", doc: "Graceful shutdown.")
        drainTimeout = shutdown.declare(
            "drain_timeout", .duration, default: .seconds(10), emqx: .absent,
            doc:
                "How long clients and sessions may take to migrate after SIGTERM, and then sinks to drain their queues."
        )

        let health = keys.group("health", doc: "Health checks for load balancers and supervisors.")
        healthListen = health.declare(
            "listen", .bindAddress, emqx: .absent,
            doc:
                "The HTTP address for `/healthz` (the process responds) and `/readyz` (503 when clients should use another node), "
                + "without authentication; disabled by default.")

        let prometheus = keys.group("prometheus", doc: "Prometheus metrics.")
        prometheusListen = prometheus.declare(
            "listen", .bindAddress, emqx: .absent,
            doc:
                "The HTTP address for `/metrics`, without authentication; disabled by default. It may be the same as `health.listen`."
        )
        prometheusNeedsKey = prometheus.declare(
            "enable_basic_auth", .bool, default: true,
            doc: "Whether `/api/v5/prometheus/…` needs an API key on the API's port. `prometheus.listen` never does.")
        prometheus.accept(UnsupportedField("push_gateway", instead: "have Prometheus scrape `prometheus.listen`"))

        api = APISettings(root: keys)
        access = AccessSettings(root: keys, catalogue: catalogue)
        access.listeners = listeners.map { [access] listener in
            let list = keys.values?.node.at("listeners", listener.kind.rawValue, listener.name, "authentication")
            return ListenerAccess(
                id: listener.id, asksAuthenticators: listener.authentication != .off,
                isLoopback: listener.bind.isLoopback,
                allowsAnonymous: listener.allowsAnonymous ?? access.allowsAnonymous,
                expectsCertificate: listener.tls?.expectsPeerCertificate == true,
                usesTLS: listener.tls != nil, authenticators: listener.authenticators,
                listsAuthenticators: list?.items?.isEmpty == false, mountpoint: listener.mountpoint)
        }
        mqtt.flapping = access.flapping
        access.names.usesUsernameAsClientID = mqtt.useUsernameAsClientID
        access.names.usesCertificateAsClientID = mqtt.certificateAsClientID != .disabled
        access.names.usesCertificateAsUsername = mqtt.certificateAsUsername != .disabled
        access.names.attributeInitializers = mqtt.attributeInitializers
        for name in Self.unsupportedRoots { keys.accept(UnsupportedField(name)) }
    }

    /// EMQX's other roots, which are reported as "not supported yet" rather than "unknown".
    private static let unsupportedRoots = [
        "rpc", "opentelemetry", "exhook", "durable_sessions", "slow_subs", "force_shutdown", "force_gc",
        "conn_congestion", "overload_protection", "sysmon", "broker", "zones", "connectors", "actions",
    ]

    // MARK: Changes at run time

    /// The dotted keys that are declared `live`. No authenticator or source has one.
    package static let liveKeys = Set(fields(.builtIn).livePaths)

    /// This configuration with the ``liveKeys`` of another.
    package func adoptingLiveKeys(of other: BrokerConfiguration) -> BrokerConfiguration {
        var adopted = BrokerConfiguration(
            KeySection(values().adoptingLiveKeys(of: other.values())), catalogue: access.catalogue)
        adopted.shared = other.shared
        adopted.isFromInit = isFromInit
        return adopted
    }
}

/// What must have happened before a message is acknowledged.
package enum DurabilityMode: String, Sendable, CaseIterable { case none, process, fsync }
