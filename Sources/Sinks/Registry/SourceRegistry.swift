/// The source types that rule files can name. The connector of each is one of ``SinkRegistry/connectors``.
package enum SourceRegistry {
    package static let all: [any MessageSource.Type] = [MQTTSource.self]

    package static func type(named name: String) -> (any MessageSource.Type)? { all.first { $0.typeName == name } }
}
