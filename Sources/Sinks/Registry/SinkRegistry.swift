/// The sink types that rule files can name. A new type is a folder with a ``SinkType`` and one line here.
package enum SinkRegistry {
    package static let all: [any SinkType] = [
        WebhookSinkType(),
        PostgreSQLSinkType(),
        MySQLSinkType(),
        RedisSinkType(),
        InfluxDBSinkType(),
        KafkaSinkType(),
        MQTTSinkType(),
        FileSinkType(),
        DiskLogSinkType(),
        ArchiveSinkType(),
    ]

    package static let names = all.map(\.name)

    package static let connectors =
        all.compactMap { type in
            type.connectorFields.map { ConnectorType(name: type.name, aliases: type.aliases, fields: $0) }
        }
        + [ConnectorType(name: S3Fields.typeName, aliases: [], fields: S3Fields.connector)]

    package static func connector(named name: String) -> ConnectorType? {
        connectors.first { $0.name == name || $0.aliases.contains(name) }
    }

    package static func type(named name: String) -> (any SinkType)? {
        all.first { $0.name == name || $0.aliases.contains(name) }
    }
}
