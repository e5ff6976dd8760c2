import ConfigSchema
import Sinks

/// The sink type that one of EMQX's names for connectors, actions and bridges stands for.
struct IntegrationType {
    /// Sluice's name.
    let name: String
    let connectorFields: FieldSet
    let actionFields: FieldSet
    /// What the name of a bridge says, and a connector has in its `parameters`.
    let selector: (key: String, value: String)?

    /// The names that rule files do not have. MatrixDB speaks PostgreSQL's protocol.
    private static let otherNames: [String: (type: String, selector: (key: String, value: String)?)] = [
        "matrix": ("pgsql", nil),
        "redis_single": ("redis", ("redis_type", "single")),
        "redis_sentinel": ("redis", ("redis_type", "sentinel")),
        "redis_cluster": ("redis", ("redis_type", "cluster")),
        "influxdb_api_v1": ("influxdb", ("influxdb_type", "influxdb_api_v1")),
        "influxdb_api_v2": ("influxdb", ("influxdb_type", "influxdb_api_v2")),
    ]

    init?(_ written: String) {
        let other = Self.otherNames[written]
        guard let type = SinkRegistry.type(named: other?.type ?? written), let fields = type.connectorFields else {
            return nil
        }
        name = type.name
        connectorFields = fields
        actionFields = type.actionFields
        selector = other?.selector
    }

    /// Whether its connector names a server, for which `ssl.enable` decides on TLS, rather than a URL or a file.
    var hasServer: Bool { name != "http" && connectorFields.field(named: "ssl") != nil }

    /// Whether a connector's `parameters` have the key.
    func isConnectorParameter(_ key: String) -> Bool { Self.parameters(of: connectorFields, have: key) }

    /// Whether only an action's `parameters` have the key.
    func isActionParameter(_ key: String) -> Bool {
        Self.parameters(of: actionFields, have: key) && connectorFields.field(named: key) == nil
            && !isConnectorParameter(key)
    }

    private static func parameters(of fields: FieldSet, have key: String) -> Bool {
        fields.field(named: "parameters")?.nested?.field(named: key) != nil
    }
}
