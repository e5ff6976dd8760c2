package import ConfigSchema
package import RuleEngine

/// `sources.<type>.<name>`: messages from another system, which rules select with `FROM "$bridges/<type>:<name>"`.
package protocol MessageSource: Sendable {
    /// Also the type of its connector, as in EMQX.
    static var typeName: String { get }
    /// What messages and documents call the type.
    static var title: String { get }
    /// Includes ``DeliveryFields/enable`` and ``DeliveryFields/connector``.
    static var fields: FieldSet { get }
    /// What its messages are to a rule.
    static var event: EventName { get }

    init(name: String, _ values: ConfigValues, connector: ConfigValues)

    var name: String { get }
    /// False also if its connector is disabled.
    var isEnabled: Bool { get }
    /// What is legal but probably not meant.
    var warnings: [ConfigProblem] { get }
    var clientCertificateFile: String? { get }
}

extension MessageSource {
    package var id: String { "\(Self.typeName):\(name)" }

    /// Nil if the source, as it is written, names none.
    package static func connectorReference(in source: YAMLNode) -> ConnectorReference? {
        source[DeliveryFields.connector.name].map { ConnectorReference(type: typeName, node: $0, isEssential: true) }
    }
}
