package import Buffers

/// The format of some topics' payloads: an entry of `payloads` in a rule file.
package final class PayloadDeclaration: Sendable {
    package enum Format: String, Sendable, CaseIterable {
        case json, protobuf, sparkplug, cbor, msgpack
    }

    /// What becomes of a message that is malformed or breaks the schema.
    package enum InvalidAction: String, Sendable, CaseIterable {
        case pass, reject, disconnect
    }

    package let name: String
    /// Valid topic filters.
    package let topics: [String]
    package let format: Format
    package let schemaName: String?
    /// The full name of the protobuf message.
    package let messageName: String?
    /// Nil for JSON.
    package let codec: (any PayloadCodec)?
    /// The JSON Schema of a JSON, CBOR or MessagePack payload.
    package let validator: JSONSchemaValidator?
    package let onInvalid: InvalidAction
    /// Changes with the declaration and with its schema.
    package let contentHash: String

    /// - Parameter message: for protobuf, and for no other format.
    package init(
        name: String, topics: [String], format: Format, schemaName: String? = nil, message: ProtobufCodec? = nil,
        validator: JSONSchemaValidator? = nil, onInvalid: InvalidAction = .pass, contentHash: String = ""
    ) {
        precondition((message != nil) == (format == .protobuf), "Protobuf, and only protobuf, has a message type.")
        self.name = name
        self.topics = topics
        self.format = format
        self.schemaName = schemaName
        self.validator = validator
        self.onInvalid = onInvalid
        self.contentHash = contentHash
        messageName = message?.name
        codec =
            switch format {
            case .json: nil
            case .protobuf: message
            case .sparkplug: SparkplugCodec.shared
            case .cbor: CBORCodec.shared
            case .msgpack: MessagePackCodec.shared
            }
    }

    /// Whether it applies to a topic that matches its filters. Sparkplug's STATE messages are JSON or text.
    package func covers(_ topic: Bytes) -> Bool { format != .sparkplug || !SparkplugTopic.isState(topic) }

    /// The type of its payloads.
    package var type: PayloadType { validator?.type ?? codec?.type ?? .any }
}
